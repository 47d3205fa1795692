package ledger

import (
	"testing"

	"grapevine/block"
	"grapevine/genesis"
)

// pruningReader returns a reader that prunes the ledger after the store has verified a value, and before the ledger has copied all of it.
func (c *blockMaker) pruningReader(l *Ledger, r reader) reader {
	return func(key []byte, use func([]byte) error) error {
		return r(key, func(v []byte) error { // v is Badger's mapping of the file
			if err := use(v[:len(v)/2]); err != nil {
				return err
			}
			c.prune(l, Keep{Blocks: 10}, noLimit)
			return use(v[len(v)/2:])
		})
	}
}

// A block or a large seal that is pruned while it is copied is not found. It is never returned with zeros in it.
func TestHoleDuringCopy(t *testing.T) {
	smallSpans(t)
	for name, read := range map[string]func(*Ledger, reader, block.SignedHeader) error{
		"block": func(l *Ledger, r reader, h block.SignedHeader) error { _, err := l.db.readBlock(r, h); return err },
		"seal": func(l *Ledger, r reader, h block.SignedHeader) error {
			_, err := l.db.readSeal(r, h.Height)
			return err
		},
	} {
		c := newChain(t, genesis.Limits{})
		l := c.open(t.TempDir())
		c.append(l, c.next(1, 60<<10))
		large := &block.Seal{Kind: block.SealByOrderers, Signers: 1<<32 - 1, Signatures: make([]block.Signature, 32)}
		if err := l.db.spans.commit([]write{{sealKey(1), large.Bytes()}}); err != nil {
			t.Fatal(err)
		}
		for range 40 {
			c.append(l, c.next(1, 60<<10))
		}
		l = reopen(c, l, l.db.name)
		err := l.db.view(func(r reader) error { return read(l, c.pruningReader(l, r), c.blocks[0].SignedHeader) })
		if l.Base() == 1 || !isNotFound(err) {
			t.Errorf("%s: the base is %d, and the read returns %v, want ErrNotFound", name, l.Base(), err)
		}
	}
}
