package api

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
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

// A client learns that its key has been removed from the writers: while it waits, and when it asks later.
func TestRemovedWriterIsTold(t *testing.T) {
	var rules atomic.Pointer[chain.Rules]
	rules.Store(&chain.Rules{})
	pool, err := mempool.Open(mempool.Config{CurrentWriters: func() mempool.Writers { return rules.Load() }})
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, func(c *Config) {
		c.Pool = pool
		c.Submit = func(_ context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
			verdicts, err := pool.Submit(time.Now(), txs)
			rules.Store(&chain.Rules{WritersOnly: true})
			pool.Committed(time.Now(), 1, nil)
			return verdicts, err
		}
	})
	c, tx := Dial(w.server.Addr()), w.tx("too late")
	defer c.Close()
	verdicts, err := c.WithWait(time.Minute).Submit(t.Context(), tx)
	if err != nil || verdicts[0].Status != StatusAccepted || verdicts[0].Code != "not_writer" || verdicts[0].Retry {
		t.Errorf("the verdicts are %v, %v", verdicts, err)
	}
	if got, err := c.Tx(t.Context(), tx.ID()); err != nil || got.Status != StatusUnknown || got.Code != "not_writer" {
		t.Errorf("the answer is %v, %v", got, err)
	}
}
