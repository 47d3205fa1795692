// Package textfile reads files up to a size limit, and decodes text in UTF-8, with or without a byte order mark, and
// with the line ends of any operating system. For a file in another encoding it returns an error, which names the
// encoding if it is certain. It does not convert such files, since the same bytes are different characters in
// different encodings.
//
// This package is for contributors.
package textfile

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode/utf8"
)

const byteOrderMark = "\uFEFF"

// foreignPrefixes has the first bytes of files that are not UTF-8 text. UTF-32 must be before UTF-16, since its byte order
// mark begins with the byte order mark of UTF-16.
var foreignPrefixes = []struct{ prefix, description string }{
	{"\xFF\xFE\x00\x00", "is UTF-32"},
	{"\x00\x00\xFE\xFF", "is UTF-32"},
	{"\xFF\xFE", `is UTF-16, which Windows calls "Unicode"`},
	{"\xFE\xFF", `is UTF-16, which Windows calls "Unicode"`},
	{"PK\x03\x04", "is a zip archive, as spreadsheets and word processors write them"},
	{"\x1F\x8B", "is compressed with gzip"},
}

// Error is the reason why a file is not text in UTF-8, with the remedy.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// Decode returns the text of a file without byte order marks, of which concatenated files can have several. It does not change
// the line ends "\n" and "\r\n". If the file has only the line ends "\r", it replaces them by "\n". Errors have the type Error.
func Decode(file []byte) ([]byte, error) {
	for _, f := range foreignPrefixes {
		if bytes.HasPrefix(file, []byte(f.prefix)) {
			return nil, errorf("the file %s: save it as text in UTF-8", f.description)
		}
	}
	if at := bytes.IndexByte(file, 0); at >= 0 {
		return nil, errorf("line %d has a zero byte, so the file is binary, or text in UTF-16: save it as text in UTF-8", lineAt(file, at))
	}
	if at := invalidByte(file); at >= 0 {
		return nil, errorf("line %d has the byte 0x%02X, which is not valid UTF-8 there, so the file is in another encoding, such as Windows-1252: save it as text in UTF-8", lineAt(file, at), file[at])
	}
	text := file
	for bytes.HasPrefix(text, []byte(byteOrderMark)) {
		text = text[len(byteOrderMark):]
	}
	if !bytes.ContainsRune(text, '\n') && bytes.ContainsRune(text, '\r') {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	if bytes.Contains(text, []byte("\n"+byteOrderMark)) {
		text = bytes.ReplaceAll(text, []byte("\n"+byteOrderMark), []byte("\n"))
	}
	return text, nil
}

var carriageReturn = regexp.MustCompile(`\r+\n|\r`)

// DecodeLines is Decode for keys, tokens and lists, in which a carriage return is never data. It replaces each line end by "\n", also in a
// file that mixes them, so that a comment cannot hide the next line.
func DecodeLines(file []byte) ([]byte, error) {
	text, err := Decode(file)
	return carriageReturn.ReplaceAll(text, []byte("\n")), err
}

// ErrMark is the error for a file that must not have a byte order mark, since its bytes are hashed or signed.
var ErrMark error = Error("the file has a byte order mark (BOM, or signature), which some editors add: save it as UTF-8 without this mark")

// Check checks a file whose bytes are hashed or signed. It returns the error of Decode, or ErrMark if the text has a byte order
// mark, which would change the hash.
func Check(file []byte) error {
	text, err := Decode(file)
	if err == nil && len(text) != len(file) {
		return ErrMark
	}
	return err
}

// invalidByte returns the offset of the first byte that is not valid UTF-8, or -1.
func invalidByte(file []byte) int {
	if utf8.Valid(file) {
		return -1
	}
	at := 0
	for {
		r, size := utf8.DecodeRune(file[at:])
		if r == utf8.RuneError && size == 1 {
			return at
		}
		at += size
	}
}

// lineAt returns the number of the line that contains the byte at an offset. The first line has number 1.
func lineAt(file []byte, at int) int { return bytes.Count(file[:at], []byte("\n")) + 1 }

// Unquote removes what e-mail programs add to a text: empty lines, and spaces and signs of quotation before each line.
func Unquote(text []byte) []byte {
	var b bytes.Buffer
	for line := range bytes.Lines(text) {
		if line = bytes.TrimSpace(bytes.TrimLeft(line, "> \t")); len(line) > 0 {
			b.Write(line)
			b.WriteByte('\n')
		}
	}
	return b.Bytes()
}
