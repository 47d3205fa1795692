package ledger

import (
	"bytes"
	"io"
	"testing"

	"grapevine/genesis"
)

func TestOpenBlock(t *testing.T) {
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		c := newChain(t, genesis.Limits{})
		l := c.open(dir)
		for i, n := range []int{1, 700} { // 700 KB take three parts
			c.append(l, c.next(n, 1000))
			r, size, err := l.OpenBlock(uint64(i + 1))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(r); err != nil || len(got) != size || !bytes.Equal(got, c.blocks[i].Bytes()) {
				t.Errorf("read %d bytes of %d, which are not the block: %v", len(got), size, err)
			}
		}
		if _, _, err := l.OpenBlock(3); !isNotFound(err) {
			t.Errorf("above the tip: %v", err)
		}
		r, _, _ := l.OpenBlock(2)
		if _, err := io.CopyN(io.Discard, r, partSize); err != nil {
			t.Fatal(err)
		}
		l.db.base.Store(3) // as pruning does first
		if rest, err := io.ReadAll(r); !isNotFound(err) || len(rest) >= partSize {
			t.Errorf("read %d more bytes of a pruned block: %v", len(rest), err)
		}
	})
}
