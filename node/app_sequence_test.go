package node_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/api/cause"
	"grapevine/internal/test/testapp"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

func TestSoakSequenceNumbersNeedNotWait(t *testing.T) { sendInSequence(t, 1000) }

// One account sends transactions to each of four orderers in turn, and waits for no block. Execution lags behind the ledger.
func sendInSequence(t *testing.T, count int) {
	synctest.Test(t, func(t *testing.T) {
		o, accounts := raftOrdering(4), make([]testapp.Account, 4)
		o.Type = "bft"
		w := newNetworkConfigured(t, 4, o, func(i int, c *node.Config) {
			c.App = &accounts[i]
			accounts[i].SetHook(func(_ context.Context, point string, _ uint64) error {
				if point == "Execute" {
					time.Sleep(20 * time.Millisecond)
				}
				return nil
			})
		})
		defer w.stop()
		next := 0
		for i := range accounts {
			w.awaitReadyAt(i)
			for range count / 4 {
				w.submit(i, w.tx(fmt.Sprint(next)))
				w.submit(i, w.tx(fmt.Sprint(next+1)), w.tx(fmt.Sprint(next+2)), w.tx(fmt.Sprint(next+3)))
				next += 4
				time.Sleep(3 * time.Millisecond)
			}
			for k := range accounts {
				w.waitFor(time.Minute, fmt.Sprintf("replica %d has executed %d in order", k, next), func() bool { return accounts[k].Next() == next })
			}
		}
	})
}

// The orderer is down. The application must not count a transaction for which the pool has no room.
func TestRetryAfterAFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		account := new(testapp.Account)
		w := newTestNetwork(t, 2, func(i int, c *node.Config) {
			if c.Memory = ledger.NewMemory(); i == 1 {
				c.App, c.PoolMaxTxs = account, 1
			}
		})
		defer w.stop()
		w.awaitReadyAt(1)
		w.stopNode(0)
		txs := []*block.Tx{w.tx("0"), w.tx("1"), w.tx("2")}
		for range 2 {
			verdicts, err := w.nodes[1].Submit(t.Context(), txs)
			if err != nil || verdicts[0].Status == mempool.Refused || cause.Code(block.KindPayload, verdicts[1].Err) != refusal.PoolFull {
				t.Fatalf("the verdicts are %v, %v", verdicts, err)
			}
		}
		if results, _ := account.Check(t.Context(), txs[1:2]); results[0].Code != 0 {
			t.Errorf("the application has counted a refused transaction: %s", results[0].Log)
		}
	})
}

// The application counts a transaction after its client has left. Only a block makes its state of Check true again.
func TestAbandonedTransactionIsPooled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		account := new(testapp.Account)
		account.SetHook(func(_ context.Context, point string, _ uint64) error {
			if point == "Check" {
				time.Sleep(time.Second)
			}
			return nil
		})
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) { c.App = account })
		defer w.stop()
		w.awaitReadyAt(0)
		leaving, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if verdicts, err := w.nodes[0].Submit(leaving, []*block.Tx{w.tx("0")}); err != nil || verdicts[0].Status != mempool.Refused {
			t.Fatalf("the verdicts are %v, %v", verdicts, err)
		}
		w.waitFor(time.Minute, "the transaction is executed", func() bool { return account.Next() == 1 })
	})
}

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
