package ledger

import (
	"testing"

	"grapevine/block"
)

// A ledger finds an expired transaction as long as its index has it, also without the block. It calls a transaction uncommitted only
// if it has indexed every block that could have included it.
func TestEverCommitted(t *testing.T) {
	smallSpans(t)
	c := newChain(t, spanLimits)
	sign := func(nonce, expiry uint64) *block.Tx {
		return c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: expiry})
	}
	l := c.open("")
	l.SetKeep(Keep{Blocks: 1000})
	for height := uint64(1); height <= 55; height++ {
		c.append(l, c.add(c.seal(c.tip, []*block.Tx{sign(0, height+height%11)})))
	}
	check := func(indexedFrom uint64) {
		t.Helper()
		if got := l.IndexedFrom(); got != indexedFrom {
			t.Fatalf("the index begins at height %d, want %d; the spans at %s", got, indexedFrom, firstsOf(l))
		}
		for _, b := range c.blocks {
			committed, unknownBelow, err := l.EverCommitted(b.Txs[0])
			if err != nil || committed != (b.Height >= indexedFrom) || !committed && unknownBelow != indexedFrom {
				t.Errorf("the transaction of block %d: committed %t, unknown below %d, %v", b.Height, committed, unknownBelow, err)
			}
		}
		committed, unknownBelow, err := l.EverCommitted(sign(1, indexedFrom+spanLimits.MaxLifetime))
		if committed || unknownBelow != 0 || err != nil {
			t.Errorf("a transaction that no block has: committed %t, unknown below %d, %v", committed, unknownBelow, err)
		}
	}
	check(1)
	if c.prune(l, Keep{Blocks: 1}, noLimit); l.Base() <= 41 {
		t.Fatalf("the base is %d", l.Base())
	}
	l.recentTxs.reset(56) // as after a start
	check(41)
}
