package change

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

// File is the content of a file with a change of a network's rules. The file is text in the PEM format, so that it can be
// sent by e-mail. It has the canonical bytes of chain.SignedChange, and the ID of the network in a header.
type File struct {
	Network block.ID
	chain.SignedChange
}

const (
	pemType       = "GRAPEVINE CHANGE"
	networkHeader = "Network"
	// maxFileSize leaves room for the copies of all administrators in one file, since Base64 and quoting do not double a change.
	maxFileSize = 2 * block.MaxConfigTxBytes * block.MaxSigners
)

// New returns an unsigned change of the given rules.
func New(r *chain.Rules, steps []chain.Step) *File {
	return &File{r.Network, chain.SignedChange{Change: chain.Change{Rules: r.Number, Steps: steps}}}
}

// encode returns the text of the file.
func (c *File) encode() []byte {
	text := []byte("This file changes the rules of a network. Administrators read it and sign it with peer chain sign.\n")
	return append(text, pem.EncodeToMemory(&pem.Block{
		Type: pemType, Headers: map[string]string{networkHeader: c.Network.String()}, Bytes: c.Bytes(),
	})...)
}

// decode returns the change in a text. If there are several copies of one change, the result has the signatures of all. If another part
// cannot be read, decode returns both the change and an error.
func decode(text []byte) (*File, error) {
	text, err := textfile.DecodeLines(text)
	if err != nil {
		return nil, err
	}
	var found *File
	blocks, partErr := pemfile.Decode(joinNetworkLine(text))
	for _, p := range blocks {
		if p.Type != pemType {
			continue
		}
		c, err := decodeBlock(&p.Block)
		if err != nil {
			return nil, err
		}
		if found == nil {
			found = c
		} else if err := found.merge(c); err != nil {
			return nil, err
		}
	}
	switch {
	case found != nil:
		return found, partErr
	case partErr != nil:
		return nil, fmt.Errorf("it has no complete change: %w", partErr)
	}
	return nil, fmt.Errorf("it has no complete change, which begins with the line -----BEGIN %[1]s----- and ends with the line -----END %[1]s-----", pemType)
}

// wrappedNetwork matches the line with the network's ID. It has 73 characters, so that e-mail programs may wrap it.
var wrappedNetwork = regexp.MustCompile(networkHeader + `:(?:[>\s\pZ]*[0-9a-f]){64}\b`)

// joinNetworkLine undoes the wrapping of that line. The later lines keep their numbers.
func joinNetworkLine(text []byte) []byte {
	return wrappedNetwork.ReplaceAllFunc(text, func(line []byte) []byte {
		return append(bytes.Join(bytes.Fields(textfile.Unquote(line)), nil), bytes.Repeat([]byte("\n"), bytes.Count(line, []byte("\n")))...)
	})
}

func decodeBlock(p *pem.Block) (*File, error) {
	network, err := block.ParseID(p.Headers[networkHeader])
	if err != nil {
		return nil, fmt.Errorf("the line %q is missing or damaged: %w", networkHeader+": ID", err)
	}
	signed, err := chain.DecodeSignedChange(p.Bytes)
	if errors.Is(err, block.ErrUnsupported) {
		return nil, fmt.Errorf("the file is damaged, or later software has written it: get the file again, or upgrade (%w)", err)
	}
	if err != nil {
		return nil, fmt.Errorf("the file is damaged, as if a line were lost: get the file again (%w)", err)
	}
	c := &File{network, *signed}
	for _, key := range c.Signers() {
		if !sig.Verify(key, block.DomainChange, network, c.Change.Bytes(), c.Signatures[key]) {
			return nil, fmt.Errorf("the signature of %s does not match the change, so the file has been damaged or edited: sign the change again", genesis.PeerID(key))
		}
	}
	return c, nil
}

// merge adds the signatures of another copy of the change.
func (c *File) merge(other *File) error {
	if c.Network != other.Network || !bytes.Equal(c.Change.Bytes(), other.Change.Bytes()) {
		return errors.New("it has another change: give only copies of one change")
	}
	if c.Signatures == nil {
		c.Signatures = map[block.PublicKey]block.Signature{}
	}
	maps.Copy(c.Signatures, other.Signatures)
	return nil
}

// Read reads files with copies of one change. The result has the signatures of all copies. An e-mail may have other text than the
// change, so a part that cannot be read is only a warning.
func Read(paths []string, warnings io.Writer) (*File, error) {
	var merged *File
	for _, path := range paths {
		text, err := textfile.Read(path, maxFileSize)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, errkind.NotFoundf("%w", err)
		}
		if err != nil {
			return nil, err
		}
		c, err := decode(text)
		if c != nil && err != nil {
			fmt.Fprintf(warnings, "only a part of a file is used: %s: %v\n", path, err)
			err = nil
		}
		if err == nil && merged != nil {
			err = merged.merge(c)
		}
		if err != nil {
			return nil, errkind.Usagef("%s: %w", path, err)
		}
		merged = cmp.Or(merged, c)
	}
	return merged, nil
}

// Create writes the change to a new file. If the file exists, the error matches fs.ErrExist.
func (c *File) Create(path string) error { return durable.Create(path, c.encode(), 0o644) }

// Replace writes the change to the file from which it was read.
func (c *File) Replace(path string) error { return durable.Replace(path, c.encode(), 0o644) }
