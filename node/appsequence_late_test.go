package node_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// A request of 32 transactions times out during its second unit, and all reach the pool nevertheless. The next block has none of them.
// The sender repeats the request, as it is told to, and continues.
func TestLateTransactionsAreAllRechecked(t *testing.T) {
	for name, delay := range map[string]time.Duration{"in time": 2 * time.Second, "late": 3500 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				account := new(testapp.Account)
				var checks atomic.Int64
				account.SetHook(func(_ context.Context, point string, _ uint64) error {
					if point == "Check" && checks.Add(1) == 2 {
						time.Sleep(delay)
					}
					return nil
				})
				w := newTestNetwork(t, 2, func(i int, c *node.Config) {
					if c.Memory = ledger.NewMemory(); i == 1 {
						c.App = account
					}
				})
				defer w.stop()
				w.awaitReadyAt(1)
				var txs []*block.Tx
				for i := range 32 {
					txs = append(txs, w.tx(fmt.Sprint(i)))
				}
				go w.nodes[1].Submit(t.Context(), txs)
				time.Sleep(100 * time.Millisecond)
				w.submit(0, w.tx("of another client"))
				w.waitFor(time.Second, "block 1 has arrived", func() bool { return w.nodes[1].Tip().Height == 1 })
				w.stopNode(0) // so that the next block takes its time
				time.Sleep(10 * time.Second)
				verdicts, err := w.nodes[1].Submit(t.Context(), txs)
				for i, v := range verdicts {
					if v.Status == mempool.Refused {
						t.Fatalf("the repetition of %d is refused: %v, %v", i, v.Err, err)
					}
				}
				w.submit(1, w.tx("32"))
			})
		})
	}
}
