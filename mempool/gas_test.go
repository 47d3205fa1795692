package mempool

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testapp"
)

// withGas returns a transaction of a sender for each gas limit.
func withGas(from byte, limits ...uint64) (txs []*block.Tx) {
	for i, limit := range limits {
		f := block.TxFields{Sender: block.PublicKey{from}, Nonce: uint64(i), Expiry: 100, Payload: testapp.WithGas(limit)}
		txs = append(txs, f.WithSignature(block.Signature{}))
	}
	return txs
}

func openWithMaxGas(t *testing.T, limit uint64) *Pool {
	return mustOpen(t, Config{CurrentMaxGas: func() uint64 { return limit }})
}

// wantBlocks selects and commits the first blocks of a chain.
func wantBlocks(t *testing.T, p *Pool, blocks ...string) {
	t.Helper()
	for i, want := range blocks {
		height := uint64(i + 1)
		txs := p.Select(time.Time{}, height, 100, 1<<20, 1<<20)
		if got := names(txs); got != want {
			t.Fatalf("block %d is %q, want %q", height, got, want)
		}
		p.Committed(t0, height, txs)
	}
}

func TestGasEndsABlockWithoutReorderingASender(t *testing.T) {
	p := openWithMaxGas(t, 10)
	p.from("peer", withGas('a', 4, 4, 4, 1, 5, math.MaxUint64, 1)...)
	if !p.ExceedsMaxGas(time.Time{}) || p.ExceedsMaxGas(t0.Add(-time.Hour)) {
		t.Error("want that the transactions exceed the limit from their arrival on")
	}

	wantBlocks(t, p, "a0 a1", "a2 a3 a4", "a5")
	if p.ExceedsMaxGas(time.Time{}) {
		t.Error("the last transaction exceeds the limit")
	}
}

func TestOwedTransactionsTakeTheGasOfEverySecondBlockAtMost(t *testing.T) {
	p := openWithMaxGas(t, 10)
	p.from("peer", withGas('a', 5, 5, 5, 5)...)
	p.Owe(t0, "orderer", withGas('o', 10, 10)...)
	wantBlocks(t, p, "o0", "a0 a1", "o1", "a2 a3")
}

func TestWatchedBatchIsWithinItsShareOfTheGas(t *testing.T) {
	for first, want := range map[uint64]string{4: "a0 a1", 50: "a0"} {
		p := openWithMaxGas(t, 80)
		p.from("peer", withGas('a', first, 4, 4)...)
		p.Watch(1, Backlog{By: t0.Add(time.Hour), MaxCount: 100, MaxBytes: 1 << 20, MaxGas: 10})
		if got := names(p.Watched()); got != want {
			t.Errorf("the batch that begins with %d gas is %q, want %q", first, got, want)
		}
	}
}
