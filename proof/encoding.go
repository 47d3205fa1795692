package proof

import (
	"encoding/binary"
	"fmt"

	"grapevine/block"
	"grapevine/chain"
)

const version = 1

// Encode returns the canonical bytes.
func (p *Proof) Encode() []byte {
	b := appendClosing([]byte{version}, p.Closing)
	b = appendSized(b, block.AppendSeal(p.Head.SignedHeader.Bytes(), p.Head.Seal))
	var below []byte
	if p.Below != nil {
		below = p.Below.Bytes()
	}
	b = appendPath(appendSized(b, below), p.BlockPath)
	b = appendPath(binary.BigEndian.AppendUint32(b, p.Index), p.TxPath)
	return append(b, p.Tx.Bytes()...)
}

func appendClosing(b []byte, closing []chain.Sealed) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(closing)))
	for _, c := range closing {
		b = appendSized(b, block.AppendSeal(c.Bytes(), c.Seal))
	}
	return b
}

func appendSized(b, field []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(field))), field...)
}

func appendPath(b []byte, path []block.ID) []byte {
	b = append(b, byte(len(path)))
	for _, id := range path {
		b = append(b, id[:]...)
	}
	return b
}

// Decode decodes a proof from all of raw, which must not change afterwards. It verifies nothing.
func Decode(raw []byte) (*Proof, error) {
	if len(raw) > 0 && raw[0] != version {
		return nil, fmt.Errorf("%w proof version %d: this software reads version %d", block.ErrUnsupported, raw[0], version)
	}
	d := &decoder{rest: raw}
	d.take(1)
	closing, err := d.closing()
	if err != nil {
		return nil, fmt.Errorf("proof: %w", err)
	}
	p := &Proof{Closing: closing}
	head, below := d.sized(), d.sized()
	p.BlockPath = d.path()
	p.Index, p.TxPath = d.number(), d.path()
	if d.failed {
		return nil, fmt.Errorf("%w proof: it ends too early, after %d bytes", block.ErrMalformed, len(raw))
	}
	if err := p.decodeHeaders(head, below); err != nil {
		return nil, fmt.Errorf("proof: %w", err)
	}
	if p.Tx, err = block.DecodeTx(d.rest); err != nil {
		return nil, fmt.Errorf("proof: %w", err)
	}
	return p, nil
}

// decodeHeaders decodes the head with its seal, and the header of the transaction's block, which may be empty.
func (p *Proof) decodeHeaders(head, below []byte) error {
	h, seal, err := block.DecodeSignedHeaderPrefix(head)
	if err != nil {
		return err
	}
	p.Head.SignedHeader = h
	if len(seal) > 0 {
		if p.Head.Seal, err = block.DecodeSeal(seal); err != nil {
			return err
		}
	}
	if len(below) == 0 {
		if len(p.BlockPath) > 0 {
			return fmt.Errorf("%w proof: it has an inclusion proof of a block, and no header of this block", block.ErrMalformed)
		}
		return nil
	}
	b, err := block.DecodeHeader(below)
	p.Below = &b
	return err
}

// decoder reads fields from the beginning of rest. If rest is too short, failed is true, and all further fields are empty.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) take(n uint64) []byte {
	if d.failed || n > uint64(len(d.rest)) {
		d.failed = true
		return nil
	}
	taken := d.rest[:n:n]
	d.rest = d.rest[n:]
	return taken
}

func (d *decoder) number() uint32 {
	if b := d.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (d *decoder) sized() []byte { return d.take(uint64(d.number())) }

func (d *decoder) path() (path []block.ID) {
	count := d.take(1)
	if count == nil {
		return nil
	}
	for hashes := d.take(uint64(count[0]) * uint64(len(block.ID{}))); len(hashes) > 0; hashes = hashes[len(block.ID{}):] {
		path = append(path, block.ID(hashes[:len(block.ID{})]))
	}
	return path
}

func (d *decoder) closing() (closing []chain.Sealed, _ error) {
	for range d.number() {
		c, seal, err := block.DecodeSealed(d.sized())
		if d.failed {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("closing block: %w", err)
		}
		closing = append(closing, chain.Sealed{Block: c, Seal: seal})
	}
	return closing, nil
}
