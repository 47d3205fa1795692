// Package pemfile reads certificates and keys in PEM, as people save, join and paste them. Unlike encoding/pem, it reports each part that it
// cannot read. Its errors quote nothing of a file, since that may be a private key.
//
// This package is for contributors.
package pemfile

import (
	"bytes"
	"cmp"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"grapevine/internal/text/textfile"
)

// Block is a PEM block with the number of its first line.
type Block struct {
	pem.Block
	Line     int
	indented bool // or quoted
}

// IsPrivateKey reports whether the block has a private key in any format.
func (b Block) IsPrivateKey() bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") }

// PrivateKey returns the private key that counts among a file's blocks: the first one, but an indented one only if there is no other. OpenSSL
// skips indented blocks, so people can keep an old key in this way.
func PrivateKey(blocks []Block) (key Block, found bool) {
	for _, b := range blocks {
		if b.IsPrivateKey() && (!found || key.indented && !b.indented) {
			key, found = b, true
		}
	}
	return key, found
}

// CheckUnencrypted returns an error if the block is a private key that OpenSSL has encrypted.
func (b Block) CheckUnencrypted() error {
	if b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED") {
		return errors.New("the key is encrypted with a passphrase: write a copy without it with openssl pkey -in FILE -out COPY")
	}
	return nil
}

// binaryBytes occur in every certificate or key in DER, and in no text.
const binaryBytes = "\x00\x01\x02\x03"

var (
	comment  = regexp.MustCompile(`(?m)^[ \t]*#.*`)
	boundary = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9 #.]{1,40})-----`)
	// remnant matches text outside blocks that was probably a part of one: a damaged boundary, or a whole line of Base64.
	remnant = regexp.MustCompile(`(?m)--+ ?(BEGIN|END) |^[> \t]*MI[A-Za-z0-9+/]{62}`)
)

// Decode returns the blocks of a file. It accepts byte order marks, all line ends, comments and other text between blocks, indented and quoted
// blocks, and blocks that were joined without a line end. If a part cannot be read, it returns the other blocks and an error about the first
// such part.
func Decode(file []byte) (blocks []Block, err error) {
	text := bytes.ReplaceAll(file, []byte("\uFEFF"), nil)
	text = comment.ReplaceAll(bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n")), nil)
	bounds := boundary.FindAllSubmatchIndex(text, -1)
	if len(bounds) == 0 {
		_, err := textfile.Decode(file)
		return nil, cmp.Or(CheckDER(file), err, checkGap(text, 1))
	}
	line, end := 1, 0 // the line of the text after the last block, and its offset
	for i := 0; i < len(bounds); i++ {
		begin := bounds[i]
		gap, label := text[end:begin[0]], string(text[begin[4]:begin[5]])
		err = cmp.Or(err, checkGap(gap, line))
		line += bytes.Count(gap, []byte("\n"))
		end = begin[1]
		switch {
		case string(text[begin[2]:begin[3]]) == "END":
			err = cmp.Or(err, fmt.Errorf("line %d ends a PEM block whose line BEGIN is missing or damaged: copy the block again, or remove all of it", line))
			continue
		case i+1 == len(bounds) || string(text[bounds[i+1][0]:bounds[i+1][1]]) != "-----END "+label+"-----":
			err = cmp.Or(err, fmt.Errorf("the PEM block in line %d is cut off, since its line END is missing or damaged: copy the block again, or remove all of it", line))
			continue
		}
		i++
		body := text[end:bounds[i][0]]
		b, _ := pem.Decode(fmt.Appendf(nil, "-----BEGIN %s-----\n%s-----END %[1]s-----\n", label, textfile.Unquote(body)))
		switch prefix := gap[bytes.LastIndexByte(gap, '\n')+1:]; {
		case len(bytes.TrimFunc(prefix, isQuoting)) > 0: // somebody may have disabled the block in this way
			err = cmp.Or(err, fmt.Errorf("line %d has other text before BEGIN: begin a new line there, or remove the block", line))
		case b == nil:
			err = cmp.Or(err, fmt.Errorf("the PEM block in line %d is damaged, since it is not Base64: copy the block again", line))
		default:
			beginsLine := begin[0] == len(prefix) || len(prefix) < len(gap) // and follows no other block there
			blocks = append(blocks, Block{*b, line, len(prefix) > 0 && beginsLine})
		}
		line, end = line+bytes.Count(body, []byte("\n")), bounds[i][1]
	}
	return blocks, cmp.Or(err, checkGap(text[end:], line))
}

func isQuoting(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`>"'`, r) }

// CheckDER returns an error with the remedy if a file is DER, which is the binary form of what PEM encodes.
func CheckDER(file []byte) error {
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(file, &outer); err != nil || outer.Tag != asn1.TagSequence || !bytes.ContainsAny(file, binaryBytes) {
		return nil
	}
	if bytes.HasPrefix(outer.Bytes, []byte{asn1.TagInteger, 1, 3}) { // the version of RFC 7292
		return errors.New("the file is PKCS #12 (PFX), not PEM: convert it with openssl pkcs12 -nodes -in FILE -out COPY")
	}
	return errors.New("the file is binary DER, not PEM: convert it with openssl x509 -inform DER -in FILE -out COPY, or a key with openssl pkey")
}

// checkGap returns an error if the text between blocks, which begins in a line, has what was meant as a block. Its encoding does not matter.
func checkGap(gap []byte, line int) error {
	lineOf := func(at int) int { return line + bytes.Count(gap[:at], []byte("\n")) }
	if at := bytes.IndexAny(gap, binaryBytes); at >= 0 {
		return fmt.Errorf("line %d is binary, such as DER or text in UTF-16: replace it by PEM in UTF-8, which openssl x509 -inform DER -in FILE prints", lineOf(at))
	}
	if at := remnant.FindIndex(gap); at != nil {
		return fmt.Errorf("line %d is a part of a PEM block without intact lines -----BEGIN …----- and -----END …-----: copy the block again, or remove all of it", lineOf(at[0]))
	}
	return nil
}
