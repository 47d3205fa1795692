package execution

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/testapp"
)

// explosive takes a millisecond for each check, and panics at the payload "boom".
type explosive struct{ *testapp.Account }

func (e explosive) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	if time.Sleep(time.Millisecond); string(txs[0].Payload) == "boom" {
		panic("bug")
	}
	return e.Account.Check(ctx, txs)
}

// A client keeps 8 submissions running whose check panics. Only those calls may fail.
func TestPanickingChecksKeepNoTransactionOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.cfg.App = explosive{w.cfg.App.(*testapp.Account)}
		w.start()
		w.wantProblem("")
		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for range 8 {
			txs := w.lasting("boom")
			clients.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(300 * time.Microsecond) {
					w.runner.Check(ctx, txs)
				}
			})
		}
		const all = 100
		var next int
		var last error
		for range all {
			time.Sleep(10 * time.Millisecond)
			if _, err := w.runner.Check(t.Context(), w.lasting(fmt.Sprint(next))); err != nil {
				last = err
				continue
			}
			next++
		}
		cancel()
		if clients.Wait(); next < all {
			t.Errorf("%d of %d valid submissions are refused: %v", all-next, all, last)
		}
		time.Sleep(time.Minute)
	})
}

// The pool has refused a transaction that Check had accepted. The application restarts on an idle chain, and the client retries.
func TestRetryAfterARestartIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		a := w.cfg.App.(*testapp.Account)
		process := &restartable{Account: a}
		w.cfg.App = process
		w.start()
		txs := w.wantAccepted(true, w.lasting("0"))
		w.runner.NotPooled(txs[0])
		process.restart()
		w.wantProblem("")
		w.wantAccepted(true, txs)
		w.wantAccepted(true, w.lasting("1"))
	})
}

// restartable loses its state of Check at a restart, and says so, as abci.Client does with each session.
type restartable struct {
	*testapp.Account
	mu   sync.Mutex
	next *testapp.Account
}

func (r *restartable) restart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = new(testapp.Account)
}

func (r *restartable) current() (*testapp.Account, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next != nil {
		return r.next, 2
	}
	return r.Account, 1
}

func (r *restartable) CheckState() uint64 { _, state := r.current(); return state }

func (r *restartable) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	a, _ := r.current()
	return a.Check(ctx, txs)
}
