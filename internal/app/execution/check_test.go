package execution

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/testapp"
)

func newAccountWorld(t *testing.T) *world {
	w, a := newWorld(t, ""), new(testapp.Account)
	w.app, w.cfg.App = &a.App, a
	return w
}

// lasting returns transactions that do not expire in the test. Each call gives them other IDs.
func (w *world) lasting(payloads ...string) (txs []*block.Tx) {
	w.nonce++
	for _, p := range payloads {
		txs = append(txs, orderer.SignTx(w.cfg.Network.ID, block.TxFields{Nonce: w.nonce, Expiry: 100, Payload: []byte(p)}))
	}
	return txs
}

// wantAccepted checks transactions, and returns them.
func (w *world) wantAccepted(want bool, txs []*block.Tx) []*block.Tx {
	w.t.Helper()
	list, err := w.runner.Check(w.t.Context(), txs)
	if err != nil || len(list) != len(txs) || slices.ContainsFunc(list, func(r app.Result) bool { return (r.Code == 0) != want }) {
		w.t.Fatalf("the results are %+v, %v: want acceptance %v", list, err, want)
	}
	return txs
}

func TestPendingTransactionsAreRechecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.app.SetHook(func(context.Context, string, uint64) error { time.Sleep(time.Millisecond); return nil })
		w.start()
		txs := w.wantAccepted(true, w.lasting("0", "1", "2"))
		w.append(txs[:1])
		w.append(txs[1:2])
		for next := 3; next < 10; next++ { // before, between and after the blocks
			w.wantAccepted(true, w.lasting(fmt.Sprint(next)))
		}
		w.wantAccepted(true, txs[2:])
		w.wantAccepted(false, w.lasting("2"))
	})
}

// The journal also has transactions that Check has never accepted, since a neighbour had delivered them.
func TestJournalIsCheckedAsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.journal = w.lasting("0", "1", "+2")
		w.start()
		w.wantProblem("")
		w.grow("other")
		w.wantProblem("")
		w.wantAccepted(true, w.lasting("2"))
	})
}

// The application has counted a transaction, and its client is told to retry. A gateway retries with another ID.
func TestRetryIsAccepted(t *testing.T) {
	for _, cause := range []string{"late answer", "pool"} {
		for _, hasBlock := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := newAccountWorld(t)
				w.start()
				if cause == "pool" {
					w.runner.NotPooled(w.wantAccepted(true, w.lasting("0"))[0])
				} else {
					w.once("Check", 0, func(ctx context.Context) error { sleep(ctx, 8*time.Second); return ctx.Err() })
					if _, err := w.runner.Check(t.Context(), w.lasting("0")); err == nil {
						t.Fatal("the check is not late")
					}
				}
				if hasBlock {
					w.grow("other")
				}
				time.Sleep(time.Minute)
				w.wantAccepted(true, w.lasting("0", "1"))
				w.wantAccepted(false, w.lasting("0"))
			})
		}
	}
}

func TestFailingRecheckKeepsNoTransactionOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.app.SetHook(func(_ context.Context, point string, _ uint64) error {
			if point == "Recheck" {
				panic("bug")
			}
			return nil
		})
		w.start()
		w.wantAccepted(true, w.lasting("0"))
		w.grow("other")
		w.wantProblem("")
		w.wantAccepted(true, w.lasting("0"))
	})
}

// slowChecks takes 4 ms for each transaction.
type slowChecks struct{ *testapp.App }

func (s slowChecks) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	sleep(ctx, time.Duration(len(txs))*4*time.Millisecond)
	return nil, ctx.Err()
}

func TestLongBatchIsCheckedInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.cfg.App = slowChecks{w.app}
		w.start()
		txs := slices.Repeat(w.lasting("a"), 2000)
		time.AfterFunc(time.Second, func() { w.grow("a") })
		time.AfterFunc(2*time.Second, func() {
			if w.app.State().Height != 1 {
				t.Error("the batch holds a block up")
			}
		})
		w.wantAccepted(true, txs)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if list, err := w.runner.Check(ctx, txs); err == nil || len(list) == 0 {
			t.Errorf("a client that gives up has %d results: %v", len(list), err)
		}
	})
}
