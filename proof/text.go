package proof

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"grapevine/block"
)

const (
	beginMark       = "-----BEGIN GRAPEVINE PROOF-----"
	endMark         = "-----END GRAPEVINE PROOF-----"
	beginResultMark = "-----BEGIN GRAPEVINE RESULT PROOF-----"
	endResultMark   = "-----END GRAPEVINE RESULT PROOF-----"
	lineLength      = 64
)

// Text returns the content of a proof's file. It can be sent by e-mail.
func (p *Proof) Text() []byte {
	return toText("that a transaction is in a block of a network", beginMark, endMark, p.Encode())
}

// Text returns the content of a result proof's file. It can be sent by e-mail.
func (p *Result) Text() []byte {
	return toText("a result of a network's application", beginResultMark, endResultMark, p.Encode())
}

func toText(subject, begin, end string, raw []byte) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "This file proves %s. The command that verifies it\nis peer proof verify FILE --genesis genesis.json\n", subject)
	fmt.Fprintln(&b, begin)
	for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, raw), lineLength) {
		fmt.Fprintf(&b, "%s\n", line)
	}
	fmt.Fprintln(&b, end)
	return b.Bytes()
}

// ParseText returns the proof in a text, which is what Proof.Text returns, or the API's answer in JSON. It refuses an answer whose
// other fields contradict the proof. It does not verify the proof.
func ParseText(text []byte) (*Proof, error) {
	if isAnswer(text) {
		return parseAnswer(text, txField, Decode, (*Proof).facts)
	}
	return parseBetween(text, beginMark, endMark, Decode)
}

// ParseResultText is like ParseText, for what Result.Text returns, and for the API's result proofs and certificates.
func ParseResultText(text []byte) (*Result, error) {
	if isAnswer(text) {
		return parseAnswer(text, resultField, DecodeResult, (*Result).facts)
	}
	return parseBetween(text, beginResultMark, endResultMark, DecodeResult)
}

// parseBetween decodes what a text has between two marks.
func parseBetween[P any](text []byte, begin, end string, decode func([]byte) (*P, error)) (*P, error) {
	_, rest, _ := bytes.Cut(text, []byte(begin))
	content, _, isComplete := bytes.Cut(rest, []byte(end))
	if !isComplete {
		return nil, fmt.Errorf("it has no complete proof, which begins with the line %s and ends with the line %s", begin, end)
	}
	marks := bytes.Count(text, []byte(beginMark)) + bytes.Count(text, []byte(beginResultMark))
	if marks > 1 || proofField.Match(text) {
		return nil, errSeveralProofs
	}
	return parseBase64(content, decode)
}

// parseBase64 decodes base64 that an e-mail may have wrapped or quoted.
func parseBase64[P any](content []byte, decode func([]byte) (*P, error)) (*P, error) {
	content = bytes.Map(func(r rune) rune {
		switch r {
		case ' ', '\t', '\r', '\n', '>':
			return -1
		}
		return r
	}, content)
	raw, err := base64.StdEncoding.Strict().DecodeString(string(content))
	var p *P
	if err == nil {
		p, err = decode(raw)
	}
	switch {
	case err == nil:
		return p, nil
	case errors.Is(err, block.ErrUnsupported):
		return nil, fmt.Errorf("the proof is damaged, or of a later release: get the file again, or upgrade this program: %w", err)
	}
	return nil, fmt.Errorf("the proof is damaged, and may have lost a line: get the file again: %w", err)
}
