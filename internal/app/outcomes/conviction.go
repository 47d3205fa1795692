package outcomes

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
)

// Conviction is a certificate that contradicts this peer's replica. It is immutable.
type Conviction struct {
	Outcome    certificate.Outcome
	Signatures certificate.Signatures
	blockTime  int64
}

// ConvictionFile is in the directory of the results while a conviction stands.
const ConvictionFile = homefile.Contradicted

// convictionFormat has a version, the block's time, the outcome and the signatures.
const convictionFormat = "1 %d %x %x\n"

// isAbandonedBy reports whether a block at the conviction's height or below belongs to another branch. Times increase along a
// chain, which tells a shorter branch from a ledger that is only behind.
func (c *Conviction) isAbandonedBy(other block.Tip) bool {
	if other.Height == c.Outcome.State.Height {
		return other.ID != c.Outcome.State.Block
	}
	return other.TimeNano >= c.blockTime
}

func (c *Conviction) text() []byte {
	return fmt.Appendf(nil, convictionFormat, c.blockTime, c.Outcome.Bytes(), c.Signatures.Bytes())
}

// ReadConviction returns the conviction in a directory, or nil if there is none.
func ReadConviction(dir string, network block.ID) (*Conviction, error) {
	path := filepath.Join(dir, ConvictionFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	c, err := parseConviction(text, network)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged (%w): it records that the application has diverged: "+
			"run peer reset verdict, and start the peer while the orderers run, so that it compares the states again", path, err)
	}
	return c, nil
}

func parseConviction(text []byte, network block.ID) (*Conviction, error) {
	c := &Conviction{}
	var outcome, signatures []byte
	_, err := fmt.Sscanf(string(text), convictionFormat, &c.blockTime, &outcome, &signatures)
	if err != nil {
		return nil, err
	}
	if c.Outcome, err = certificate.DecodeOutcome(outcome); err != nil {
		return nil, err
	}
	if c.Signatures, err = certificate.DecodeSignatures(signatures); err != nil {
		return nil, err
	}

	if !bytes.Equal(c.text(), text) {
		return nil, errors.New("it is not canonical")
	}
	for key, signature := range c.Signatures {
		if !certificate.OfOutcome(c.Outcome).IsSignedBy(key, network, signature) {
			return nil, errors.New("a signature is wrong")
		}
	}
	return c, nil
}

// writeConviction stores a conviction, or removes the stored one if c is nil.
func writeConviction(dir string, c *Conviction) error {
	path := filepath.Join(dir, ConvictionFile)
	if c != nil {
		return durable.Replace(path, c.text(), 0o644)
	}
	if err := diskwatch.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(dir)
}
