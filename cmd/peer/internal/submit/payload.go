// Package submit has the files of the commands that submit transactions: it reads payloads and transaction IDs, and keeps the lines
// that can be submitted again.
//
// This package is for contributors.
package submit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"grapevine/internal/text/textfile"
	"grapevine/testnet/traffic"
)

// Format is the way in which a file holds payloads.
type Format int

// The formats.
const (
	Text     Format = iota // each line of UTF-8 text is a payload: see traffic.ReadLines
	RawLines               // each line of any bytes is a payload, unless it is empty; lines end with LF or CRLF
	Whole                  // the file is one payload
	Signed                 // the output of peer tx sign; each payload is a whole transaction, for DecodeSigned
)

// ErrTooLarge means that a file is too large for one payload.
var ErrTooLarge = errors.New("too large")

// ReadPayloads reads the payloads of a file, or of stdin if the path is "-". A payload with more than maxBytes is an error. For a
// file that is not Text, the error has the type textfile.Error.
func ReadPayloads(path string, stdin io.Reader, format Format, maxBytes int) ([]traffic.Line, error) {
	in := stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("reading payloads: %w", err)
		}
		defer f.Close()
		in = f
	}
	lines, err := format.read(in, maxBytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", InputName(path), err)
	}
	return lines, nil
}

func (f Format) read(in io.Reader, maxBytes int) ([]traffic.Line, error) {
	switch f {
	case RawLines:
		return readRawLines(in, maxBytes)
	case Whole:
		return readWhole(in, maxBytes)
	case Signed:
		return readSigned(in)
	}
	return traffic.ReadLines(in, maxBytes)
}

func readRawLines(in io.Reader, maxBytes int) ([]traffic.Line, error) {
	file, err := textfile.ReadAllBulk(in, func(head []byte) error {
		_, err := rawLines(head, maxBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	return rawLines(file, maxBytes)
}

func rawLines(file []byte, maxBytes int) (lines []traffic.Line, err error) {
	for i, line := range bytes.Split(file, []byte("\n")) {
		line = bytes.TrimSuffix(line, []byte("\r"))
		if len(line) > maxBytes {
			return nil, fmt.Errorf("line %d has %d bytes: the network accepts payloads of at most %d", i+1, len(line), maxBytes)
		}
		if len(line) > 0 {
			lines = append(lines, traffic.Line{Number: i + 1, Payload: line})
		}
	}
	return lines, nil
}

func readWhole(in io.Reader, maxBytes int) ([]traffic.Line, error) {
	payload, err := io.ReadAll(io.LimitReader(in, int64(maxBytes)+1)) // one byte more shows that the file is too large
	if err != nil {
		return nil, err
	}
	if len(payload) > maxBytes {
		return nil, fmt.Errorf("%w: the network accepts payloads of at most %d bytes", ErrTooLarge, maxBytes)
	}
	return []traffic.Line{{Payload: payload}}, nil
}

// InputName returns the name of a file, or of the standard input, for messages.
func InputName(path string) string {
	if path == "-" {
		return "the standard input"
	}
	return path
}
