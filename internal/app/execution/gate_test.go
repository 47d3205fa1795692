package execution

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
)

// keepQuerying has a caller of a client repeat a query until ctx is done.
func (w *world) keepQuerying(ctx context.Context, client string) {
	for ctx = WithClient(ctx, client); ctx.Err() == nil; time.Sleep(time.Microsecond) {
		w.runner.Query(ctx, ctx, app.Query{Path: client}, 0)
	}
}

// timed takes the time that a query's path names, and adds it up.
type timed struct {
	app.Application
	Foreign
	used map[string]time.Duration // the gate admits one call at a time
}

func (a timed) Query(_ context.Context, q app.Query) (app.Result, error) {
	cost, _ := time.ParseDuration(q.Path)
	time.Sleep(cost)
	a.used[q.Path] += cost
	return app.Result{}, nil
}

// Neither costlier calls nor more of them get a client more time.
func TestBusyClientsGetEqualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		a := timed{w.cfg.App, w.cfg.App.(Foreign), map[string]time.Duration{}}
		w.cfg.App = a
		w.start()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		callers := map[string]int{"10ms": 2, "100ms": 40, "500ms": 2}
		for client, count := range callers {
			for range count {
				go w.keepQuerying(ctx, client)
			}
		}
		time.Sleep(time.Minute)
		w.stop()
		for client := range callers {
			if used := a.used[client]; used < 8*time.Second || used > 12*time.Second {
				t.Errorf("of 30 s, the client with queries of %s has %v", client, used)
			}
		}
		if count := len(w.runner.gate.queues); count > 0 {
			t.Errorf("%d queues remain", count)
		}
	})
}

func TestCallsOfAClientThatHasLeftAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		var calls atomic.Int64
		w.app.SetHook(func(_ context.Context, point string, _ uint64) error {
			if point != "Info" {
				calls.Add(1)
				time.Sleep(time.Second)
			}
			return nil
		})
		w.start()
		w.wantProblem("")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		for range 2 { // while the application is busy, and while it is idle
			for i := range 10 {
				go w.runner.Query(ctx, ctx, app.Query{}, 0)
				go w.runner.Check(ctx, w.lasting(fmt.Sprint(i)))
			}
			time.Sleep(time.Minute)
		}
		if calls.Load() != 1 {
			t.Errorf("the application has had %d calls, want 1", calls.Load())
		}
	})
}

// One client's queries run into their limit one after the other. Info, which is then due, waits for up to 5 s for the last of them.
func TestFailedQueryKeepsNoTransactionOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.app.SetHook(func(ctx context.Context, point string, _ uint64) error {
			if point == "Query" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		w.start()
		var queries sync.WaitGroup
		defer queries.Wait()
		for range 20 {
			queries.Go(func() { w.runner.Query(t.Context(), t.Context(), app.Query{}, 0) })
			time.Sleep(900 * time.Millisecond)
			w.wantAccepted(true, w.txs(1, "a"))
		}
	})
}
