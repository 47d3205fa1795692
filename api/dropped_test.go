package api

import (
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/mempool"
)

// A client that asks for a transaction learns that a lowered limit has dropped it.
func TestDroppedTransactionHasAReason(t *testing.T) {
	limits := block.Limits{MaxTxBytes: 1000, MaxLifetime: 1 << 20}
	pool, err := mempool.Open(mempool.Config{CurrentLimits: func() block.Limits { return limits }, TipTime: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, func(c *Config) { c.Pool = pool })
	tx := w.tx(strings.Repeat("x", 500))
	if _, err := pool.Submit(time.Now(), []*block.Tx{tx}); err != nil {
		t.Fatal(err)
	}
	limits.MaxTxBytes = 400
	pool.Committed(time.Now(), 1, nil)
	c := Dial(w.server.Addr())
	defer c.Close()
	got, err := c.Tx(t.Context(), tx.ID())
	if err != nil || got.Status != StatusUnknown || !strings.Contains(got.Reason, "max_tx_bytes was lowered to 400") {
		t.Errorf("the answer is %v, %v", got, err)
	}
}
