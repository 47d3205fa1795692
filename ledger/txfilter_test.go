package ledger

import (
	"testing"

	"grapevine/block"
	"grapevine/genesis"
)

// The filter never says that a transaction is not in the chain if it is, and seldom says that it may be if it is not.
func TestLargeTxFilter(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	var f txFilter
	f.reset(1)
	const blocks, perBlock = 40, 1000
	for range blocks {
		f.add(c.next(perBlock, 0))
	}
	for _, b := range c.blocks {
		for _, tx := range b.Txs {
			if !f.mayHave(tx.ID(), 0) || !f.mayHave(tx.ID(), b.Height) {
				t.Fatalf("a transaction at height %d of %d is not found", b.Height, blocks)
			}
		}
	}
	falsePositives, later := 0, 0
	for _, tx := range c.txs(10*perBlock, 0) {
		if f.mayHave(tx.ID(), 1) {
			falsePositives++
		}
		if f.mayHave(tx.ID(), blocks+1) {
			later++
		}
	}
	if falsePositives > 10*perBlock/100 || later > falsePositives {
		t.Errorf("of %d other transactions %d may be in the chain, and %d of them in later blocks; want at most 1 %%", 10*perBlock, falsePositives, later)
	}
	f.reset(blocks + 1)
	if !f.mayHave(block.ID{1}, blocks) || f.mayHave(block.ID{1}, blocks+1) {
		t.Error("after a reset the filter must know nothing about earlier blocks, and that there are no later ones")
	}
}

// The filter drops the transactions of the oldest blocks, and then answers that these blocks may have any transaction.
func TestTxFilterIsBounded(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	var f txFilter
	f.reset(1)
	b := c.next(1, 0)
	for height := uint64(1); height <= 3*maxFilterParts; height++ {
		b.Height = height
		f.add(b)
		f.parts[len(f.parts)-1].count = maxFilterTxs // the part is full
	}
	if len(f.parts) != maxFilterParts {
		t.Fatalf("the filter has %d parts, want %d", len(f.parts), maxFilterParts)
	}
	if first := f.parts[0].first; !f.mayHave(block.ID{1}, first-1) || f.mayHave(block.ID{1}, first) {
		t.Error("the filter must answer for its blocks, and for no earlier ones")
	}
}

// Committed has the same results as HasTx: for the blocks since the start, and for those before it.
func TestCommittedAgreesWithHasTx(t *testing.T) {
	c := newChain(t, genesis.Limits{MaxLifetime: 100})
	dir := t.TempDir()
	l := c.open(dir)
	check := func() {
		t.Helper()
		txs := c.txs(20, 0) // not in the chain
		for _, b := range c.blocks {
			txs = append(txs, b.Txs...)
		}
		for _, tx := range txs {
			want, err1 := l.HasTx(tx.ID())
			got, err2 := l.Committed(tx)
			if err1 != nil || err2 != nil || got != want {
				t.Fatalf("transaction that expires at height %d: committed is %v, %v, want %v, %v", tx.Expiry, got, err2, want, err1)
			}
		}
	}
	for range 3 {
		c.append(l, c.next(10, 0))
		check()
	}
	l = reopen(c, l, dir)
	check()
	c.append(l, c.next(10, 0))
	check()
}
