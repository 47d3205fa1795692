package proof

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"grapevine/block"
)

const (
	beginMark  = "-----BEGIN GRAPEVINE PROOF-----"
	endMark    = "-----END GRAPEVINE PROOF-----"
	lineLength = 64
)

// Text returns the content of a proof's file. It can be sent by e-mail.
func (p *Proof) Text() []byte {
	var b bytes.Buffer
	b.WriteString("This file proves that a transaction is in a block of a network. The command that verifies it\nis peer proof verify FILE --genesis genesis.json\n" + beginMark + "\n")
	for text := base64.StdEncoding.EncodeToString(p.Encode()); len(text) > 0; {
		n := min(lineLength, len(text))
		b.WriteString(text[:n] + "\n")
		text = text[n:]
	}
	b.WriteString(endMark + "\n")
	return b.Bytes()
}

// ParseText returns the proof in a text, which is what Text returns, or the API's answer in JSON. It verifies nothing.
func ParseText(text []byte) (*Proof, error) {
	_, rest, hasBegin := bytes.Cut(text, []byte(beginMark))
	content, after, hasEnd := bytes.Cut(rest, []byte(endMark))
	if answer := (struct{ Proof string }{}); !hasBegin && json.Unmarshal(text, &answer) == nil && answer.Proof != "" {
		content = []byte(answer.Proof)
	} else if !hasBegin || !hasEnd {
		return nil, fmt.Errorf("it has no complete proof, which begins with the line %s and ends with the line %s", beginMark, endMark)
	}
	if bytes.Contains(after, []byte(beginMark)) {
		return nil, errors.New("it has several proofs: put each into a file of its own")
	}
	content = bytes.Map(func(r rune) rune {
		switch r {
		case ' ', '\t', '\r', '\n', '>':
			return -1
		}
		return r
	}, content)
	raw, err := base64.StdEncoding.Strict().DecodeString(string(content))
	var p *Proof
	if err == nil {
		p, err = Decode(raw)
	}
	switch {
	case err == nil:
		return p, nil
	case errors.Is(err, block.ErrUnsupported):
		return nil, fmt.Errorf("the proof is damaged, or of a later release: get the file again, or upgrade this program: %w", err)
	}
	return nil, fmt.Errorf("the proof is damaged, and may have lost a line: get the file again: %w", err)
}
