package mempool

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// Each request has a large transaction, which is committed, and four of one sender, which stay pending. The journal compacts them.
func TestCompactionKeepsTheOrderWithinARequest(t *testing.T) {
	cfg := Config{Journal: t.TempDir(), SegmentBytes: 16 << 10}
	p := mustOpen(t, cfg)
	for i := range 8 {
		large := newTx(100, uint64(i), 100, 16<<10)
		mustSubmit(t, p, t0.Add(time.Duration(i)*time.Second), append([]*block.Tx{large}, run(byte(1+i), 4)...)...)
		p.Committed(t0, uint64(i+1), []*block.Tx{large})
	}
	p.Close()
	cfg.Height, cfg.TxCommitted = 8, func(t *block.Tx) (bool, error) { return t.Sender[0] == 100, nil }
	nonces := map[byte][]uint64{}
	for _, tx := range mustOpen(t, cfg).Select(time.Time{}, 9, 100, 1<<20, 1<<20) {
		nonces[tx.Sender[0]] = append(nonces[tx.Sender[0]], tx.Nonce)
	}
	for sender, got := range nonces {
		if !slices.Equal(got, []uint64{0, 1, 2, 3}) {
			t.Errorf("after the restart the transactions of sender %d are in the order %v", sender, got)
		}
	}
}
