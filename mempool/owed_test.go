package mempool

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// A large transaction fits only as the first of a block. It gets that place although its source is never the first in turn, but not in two
// blocks in succession.
func TestOldestTransactionHasTheFirstTurn(t *testing.T) {
	const unit = block.TxOverhead
	p, err := Open(Config{})
	if err != nil {
		t.Fatal(err)
	}
	offer := func(from, list string) {
		p.OfferBatches(t0, []Batch{{From: from, Txs: parse(t, list)}}, func(txs []*block.Tx) []error { return make([]error, len(txs)) })
	}
	offer("quiet", "q0")
	offer("busy", "a0/1000 b0/1000 c0/1000")
	offer("quiet", "q1")
	p.Committed(t0, 1, parse(t, "q0"))
	var got []string
	for height := uint64(2); height < 6; height++ {
		txs := p.Select(time.Time{}, height, 10, 4*unit, 100*unit)
		got = append(got, names(txs))
		p.Committed(t0, height, txs)
	}
	if want := []string{"a0", "b0", "q1", "c0"}; !slices.Equal(got, want) {
		t.Errorf("the blocks are %q, want %q", got, want)
	}
}

// A block has the transaction that an orderer has named, even if the pool is full. It overtakes no transaction of its sender.
func TestNamedTransactionHasTheFirstTurn(t *testing.T) {
	for _, c := range []struct{ named, want string }{
		{"z0", "a0 z0 b0 c0"},
		{"e0", "a0 e0 b0 c0"},
		{"e1", "a0 e0 b0 c0"},
		{"e2", "a0 e0 b0 c0"},
		{"a0", "a0 b0 c0 d0"},
		{"z0@0", "a0 b0 c0 d0"},
		{"y0 z0", "a0 z0 b0 c0"},
	} {
		p, err := Open(Config{MaxTxs: 6})
		if err != nil {
			t.Fatal(err)
		}
		p.Offer(t0, parse(t, "a0 b0 c0 d0 e0 e1"))
		for _, tx := range parse(t, c.named) {
			p.Owe(t0.Add(time.Second), "orderer", tx)
		}
		txs := p.Select(time.Time{}, 1, 4, 1<<20, 1<<20)
		if got := names(txs); got != c.want {
			t.Errorf("after %s the block is %q, want %q", c.named, got, c.want)
		}
		p.Committed(t0, 1, txs)
		for _, tx := range p.Select(time.Time{}, 2, 4, 1<<20, 1<<20) {
			if hasTx(txs, tx) {
				t.Errorf("after %s the next block repeats %s", c.named, names([]*block.Tx{tx}))
			}
		}
	}
}
