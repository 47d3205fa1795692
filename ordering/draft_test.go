package ordering

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/mempool"
)

// If no block can include the oldest transaction, its time-out has always passed. The next deadline is when a later one has settled.
func TestDrafterWaitsForTransactionsBehindAnIneligibleOne(t *testing.T) {
	n, now := newNetwork(), time.Unix(1_700_000_000, 0)
	state, limits := chain.AtGenesis(n.Genesis), n.BlockLimits()
	pool, err := mempool.Open(mempool.Config{CurrentLimits: func() block.Limits { return limits }})
	if err != nil {
		t.Fatal(err)
	}
	pool.Offer(now.Add(-time.Minute), []*block.Tx{n.tx(1)})
	limits.MaxLifetime = 10
	pool.Offer(now, []*block.Tx{n.key.SignTx(n.ID(), block.TxFields{Expiry: 5})})
	d, err := newDrafter(n.key, pool, CutterConfig{Settle: 100 * time.Millisecond}, &timedSchedule{pool: pool}, nil, state.Rules())
	if err != nil {
		t.Fatal(err)
	}
	if b, err := d.next(now, state); b != nil || err != nil {
		t.Fatalf("before the transaction has settled: block %v, error %v", b, err)
	}
	if got := d.deadline().Sub(now); got != 100*time.Millisecond {
		t.Fatalf("the deadline is in %v, want 100ms", got)
	}
	if b, err := d.next(d.deadline(), state); err != nil || b == nil || len(b.Block().Txs) != 1 {
		t.Fatalf("at the deadline: block %v, error %v", b, err)
	}
}
