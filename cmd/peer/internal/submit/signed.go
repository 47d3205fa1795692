package submit

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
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

// LooksSigned reports whether a payload is itself the output of peer tx sign.
func LooksSigned(payload []byte) bool {
	hasPrefix := func(prefix string) bool { return bytes.HasPrefix(payload, []byte(prefix)) }
	if !slices.ContainsFunc(signedPrefixes, hasPrefix) {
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

	for number, line := range textfile.Lines(text) {
		txs, err := signedIn(line)
		if err != nil {
			return nil, errkind.Usagef("line %d is not what peer tx sign writes (%w): for payloads, leave --signed out", number, err)
		}
		for _, tx := range txs {
			lines = append(lines, traffic.Line{Number: number, Payload: []byte(tx)})
		}
	}
	return lines, nil
}

// signedIn returns the checked transactions of a line: the line itself, or those in the body of a request.
func signedIn(line string) ([]string, error) {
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
