package mempool

import (
	"fmt"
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
			if hasAll(txs, []owedTx{{tx: tx}}) {
				t.Errorf("after %s the next block repeats %s", c.named, names([]*block.Tx{tx}))
			}
		}
	}
}

// Under overload each block has the small transaction that an orderer has named last, so that the leader is not replaced.
func TestSmallNamedTransactionsAreInEveryBlock(t *testing.T) {
	p, err := Open(Config{})
	if err != nil {
		t.Fatal(err)
	}
	for height := uint64(1); height < 5; height++ {
		p.Offer(t0, parse(t, fmt.Sprintf("a%d b%[1]d c%[1]d d%[1]d e%[1]d", height)))
		named := parse(t, fmt.Sprint("z", height))[0]
		p.Owe(t0, "orderer", named)
		txs := p.Select(time.Time{}, height, 4, 1<<20, 1<<20)
		if !hasAll(txs, []owedTx{{tx: named}}) {
			t.Fatalf("block %d is %q", height, names(txs))
		}
		p.Committed(t0, height, txs)
	}
}

// Transactions that arrive after a named one of their sender do not take its place.
func TestLaterTransactionsDoNotTakeTheOwedPlace(t *testing.T) {
	p, err := Open(Config{MaxTxs: 1})
	if err != nil {
		t.Fatal(err)
	}
	named := parse(t, "a0")[0]
	p.Offer(t0, parse(t, "b0"))
	p.Owe(t0, "orderer", named)
	p.Committed(t0, 1, parse(t, "b0"))
	for height := uint64(2); height < 50; height++ {
		now := t0.Add(time.Duration(height) * time.Second)
		p.Offer(now, parse(t, fmt.Sprint("a", height)))
		txs := p.Select(time.Time{}, height, 2000, 1<<20, 1<<20)
		if hasAll(txs, []owedTx{{tx: named}}) {
			return
		}
		p.Committed(now, height, txs)
	}
	t.Error("48 blocks of one transaction each have left out the named transaction")
}

// Select returns no committed transaction, however long ago an orderer has named it.
func TestNamedTransactionIsNotSelectedLongAfterItsBlock(t *testing.T) {
	named, isCommitted := parse(t, "a0")[0], false
	p, err := Open(Config{Committed: func(id block.ID) (bool, error) { return isCommitted && id == named.ID(), nil }})
	if err != nil {
		t.Fatal(err)
	}
	p.Owe(t0, "orderer", named) // at a follower, which calls no Select
	isCommitted = true
	p.Committed(t0, 1, []*block.Tx{named})
	for height := uint64(2); height < 4; height++ {
		var others []*block.Tx
		for i := range uint64(maxRecent/2 + 1) {
			others = append(others, newTx('b', height<<32+i, 100, 0))
		}
		p.Committed(t0, height, others)
	}
	if txs := p.Select(time.Time{}, 4, 10, 1<<20, 1<<20); len(txs) > 0 {
		t.Errorf("Select returns %s, which block 1 has", names(txs))
	}
}

// An overdue transaction gets its place whatever backlog the leader has, after those of its sender that fit.
func TestBacklogDoesNotTakeTheOwedPlace(t *testing.T) {
	for maxCount, want := range map[int]string{1: "a3", 3: "a0 a1 a3", 4: "a0 a1 a2 a3"} {
		p := mustOpen(t, Config{})
		p.Offer(t0, parse(t, "a0 a1 a2 a3 b0 c0"))
		p.Owe(t0, "orderer", parse(t, "a3")[0])
		p.Committed(t0.Add(giveWay), 1, nil)
		if got := names(p.Select(time.Time{}, 2, maxCount, 1<<20, 1<<20)); got != want {
			t.Errorf("a block of %d is %q, want %q", maxCount, got, want)
		}
	}
}

// An orderer that names more than a block holds does not keep the batch of another one waiting.
func TestOwedBatchesTakeTurns(t *testing.T) {
	p := mustOpen(t, Config{})
	p.Owe(t0, "faulty", parse(t, "f0 f1 f2 f3 f4 f5")...)
	p.Owe(t0, "honest", parse(t, "v0 v1")...)
	var got []string
	for height := uint64(1); height <= 3; height++ {
		txs := p.Select(time.Time{}, height, 2, 1<<20, 1<<20)
		got = append(got, names(txs))
		p.Committed(t0, height, txs)
	}
	if want := []string{"f0 f1", "v0 v1", "f2 f3"}; !slices.Equal(got, want) {
		t.Errorf("the blocks are %q, want %q", got, want)
	}
}
