package submit

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
	"grapevine/testnet/traffic"
)

// signedPrefixes are the beginnings of what peer tx sign writes: in base64, hexadecimal, JSON and raw.
var signedPrefixes = []string{"AQ", hexPrefix, `{"txs":`, rawPrefix}

// A transaction with a payload begins with its version and its kind.
const (
	rawPrefix = "\x01\x00"
	hexPrefix = "0100"
)

func hasSignedPrefix(data []byte) bool {
	return slices.ContainsFunc(signedPrefixes, func(prefix string) bool { return bytes.HasPrefix(data, []byte(prefix)) })
}

// LooksSigned reports whether a payload is itself the output of peer tx sign, or a transaction's line in indented JSON.
func LooksSigned(payload []byte) bool {
	if element, isQuoted := bytes.CutPrefix(bytes.TrimSpace(payload), []byte(`"`)); isQuoted {
		payload = bytes.TrimRight(element, `",`)
	}
	if !hasSignedPrefix(payload) {
		return false
	}
	_, err := parseSigned(payload)
	return err == nil
}

// DecodeSigned decodes a transaction in base64 or hexadecimal.
func DecodeSigned(text []byte) (*block.Tx, error) {
	decode := base64.StdEncoding.AppendDecode
	if bytes.HasPrefix(text, []byte(hexPrefix)) {
		decode = hex.AppendDecode
	}
	raw, err := decode(nil, text)
	if err != nil {
		return nil, err
	}
	return block.DecodeTx(raw)
}

func readSigned(in io.Reader) ([]traffic.Line, error) {
	file, err := textfile.ReadAllBulk(in, func(head []byte) error {
		_, err := parseSigned(head[:cmp.Or(Signed.complete(head), len(head))])
		if errors.Is(err, errOpenObject) { // it may end after the head
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return parseSigned(file)
}

func (f Format) isRawSigned(data []byte) bool {
	return f == Signed && bytes.HasPrefix(data, []byte(rawPrefix))
}

// parseSigned returns a line of text for each transaction, which a file of rejects can hold.
func parseSigned(file []byte) (lines []traffic.Line, err error) {
	if Signed.isRawSigned(file) {
		return parseRawSigned(file)
	}
	text, err := textfile.DecodeLines(file)
	if err != nil {
		return nil, err
	}

	for number, line := range records(text) {
		txs, err := signedIn(line)
		if err != nil {
			remedy := "for payloads, leave --signed out"
			if hasSignedPrefix([]byte(line)) {
				remedy = "the input seems truncated or damaged, so copy it again"
			}
			return nil, errkind.Usagef("line %d is not what peer tx sign writes (%w): %s", number, err, remedy)
		}
		for _, tx := range txs {
			lines = append(lines, traffic.Line{Number: number, Payload: []byte(tx)})
		}
	}
	return lines, nil
}

// records yields the lines of a text with their numbers. It joins the lines of an indented JSON object, which has no inner objects.
func records(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		var record strings.Builder
		first := 0
		for number, line := range textfile.Lines(text) {
			if record.Len() == 0 {
				first = number
			}
			record.WriteString(line)
			if isOpenObject(record.String()) {
				continue
			}

			if !yield(first, record.String()) {
				return
			}
			record.Reset()
		}
		if record.Len() > 0 {
			yield(first, record.String())
		}
	}
}

var errOpenObject = errors.New("its JSON object has no end")

func isOpenObject(text string) bool {
	return strings.HasPrefix(text, "{") && !strings.HasSuffix(text, "}")
}

// withoutOpenObject returns whole lines without those of a last JSON object that has not ended yet.
func withoutOpenObject(lines []byte) []byte {
	brace := bytes.LastIndexAny(lines, "{}")
	if brace < 0 || lines[brace] == '}' {
		return lines
	}

	start := bytes.LastIndexByte(lines[:brace], '\n') + 1
	isInComment := bytes.ContainsRune(lines[start:brace], '#')
	if isInComment {
		return lines
	}
	return lines[:start]
}

// signedIn returns the checked transactions of a line: the line itself, or those in the body of a request.
func signedIn(line string) ([]string, error) {
	if isOpenObject(line) {
		return nil, errOpenObject
	}

	var body struct{ Txs []string }
	if !strings.HasPrefix(line, "{") {
		body.Txs = []string{line}
	} else if err := json.Unmarshal([]byte(line), &body); err != nil {
		return nil, err
	}
	if len(body.Txs) == 0 {
		return nil, errors.New("it has no transactions")
	}

	for _, tx := range body.Txs {
		if _, err := DecodeSigned([]byte(tx)); err != nil {
			return nil, err
		}
	}
	return body.Txs, nil
}

// parseRawSigned counts each transaction as a line.
func parseRawSigned(file []byte) (lines []traffic.Line, err error) {
	for number := 1; len(file) > 0; number++ {
		tx, rest, err := block.DecodeTxPrefix(file)
		if err != nil {
			return nil, errkind.Usagef("the last %d bytes are not what peer tx sign writes: %w", len(file), err)
		}
		lines = append(lines, traffic.Line{Number: number, Payload: base64.StdEncoding.AppendEncode(nil, tx.Bytes())})
		file = rest
	}
	return lines, nil
}
