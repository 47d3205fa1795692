package execution

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/testapp"
)

// pooling has a pool of its own for two transactions, as the Cosmos SDK has with mempool.max-txs. A transaction leaves it by a successful
// execution, or by a failed recheck.
type pooling struct {
	*testapp.Account
	mu   sync.Mutex
	held map[string]bool
}

func (p *pooling) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	list, err := p.Account.Check(ctx, txs)
	for i := range list {
		if len(p.held) == 2 {
			list[i] = app.Result{Code: 1, Log: "the pool is full"}
		} else if list[i].Code == 0 {
			p.held[string(txs[i].Payload)] = true
		}
	}
	return list, err
}

func (p *pooling) Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	list, err := p.Account.Recheck(ctx, txs)
	p.remove(txs, list, false)
	return list, err
}

func (p *pooling) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := p.Account.Execute(ctx, b)
	p.remove(b.Txs, o.Results, true)
	return o, err
}

func (p *pooling) remove(txs []*block.Tx, list []app.Result, succeeded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, r := range list {
		if (r.Code == 0) == succeeded {
			delete(p.held, string(txs[i].Payload))
		}
	}
}

// A client's transactions pass their check, and never succeed.
func TestUnsuccessfulTransactionsLeaveTheApplicationsPool(t *testing.T) {
	for name, end := range map[string]func(*world){
		"failed": func(w *world) {
			txs := w.wantAccepted(true, w.lasting("0", "1"))
			w.append(txs[1:])
			w.wantProblem("")
			w.wantAccepted(true, w.lasting("1"))
		},
		"expired": func(w *world) {
			w.wantAccepted(true, append(w.txs(1, "0"), w.txs(1, "1")...))
			w.grow("other")
			w.wantProblem("")
			w.wantAccepted(true, w.lasting("0", "1"))
		},
		"not pooled": func(w *world) {
			for _, t := range w.wantAccepted(true, w.lasting("0", "1")) {
				w.runner.NotPooled(t)
			}
			w.grow("other")
			w.wantProblem("")
			w.wantAccepted(true, w.lasting("0", "1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newAccountWorld(t)
				w.cfg.App = &pooling{Account: w.cfg.App.(*testapp.Account), held: map[string]bool{}}
				w.start()
				end(w)
			})
		})
	}
}

// A client's check takes 8 s, which earns it a rest. Its transaction fails, and the recheck takes as long.
func TestLastRecheckDoesNotShortenARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.start()
		w.wantAccepted(false, w.lasting("other"))
		costly := WithClient(t.Context(), "costly")
		txs := w.lasting("0", "1")
		_, err := w.runner.Check(costly, txs)
		w.must(err)
		w.app.SetHook(func(_ context.Context, point string, height uint64) error {
			if height == 0 && (point == "Check" || point == "Recheck") {
				time.Sleep(8 * time.Second)
			}
			return nil
		})
		time.AfterFunc(time.Second, func() { w.append(txs[1:]) })
		w.runner.Check(costly, w.lasting("refused"))
		time.Sleep(14 * time.Second)
		w.wantAccepted(true, w.lasting("1"))
		if _, err := w.runner.Check(costly, w.lasting("2")); err == nil {
			t.Error("the rest has passed during the recheck")
		}
	})
}
