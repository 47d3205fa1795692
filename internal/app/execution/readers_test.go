package execution

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
)

// One client asks again and again, while the chain grows by 20 blocks a second. The peer keeps up, and stays ready.
func TestQueriesDoNotStarveExecution(t *testing.T) {
	for name, query := range map[string]func(){
		"slow":   func() { time.Sleep(400 * time.Millisecond) },
		"panics": func() { panic("bug") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "")
				w.app.SetHook(func(_ context.Context, point string, _ uint64) error {
					switch point {
					case "Query":
						query()
					case "Execute":
						time.Sleep(5 * time.Millisecond)
					}
					return nil
				})
				w.start()
				ctx, cancel := context.WithCancel(t.Context())
				var client sync.WaitGroup
				defer client.Wait()
				defer cancel()
				client.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
						w.runner.Query(ctx, ctx, app.Query{}, 0)
					}
				})
				for height := range uint64(60) {
					w.grow("a")
					time.Sleep(50 * time.Millisecond)
					synctest.Wait()
					if s := w.runner.Status(); s.Problem != nil || s.Height+20 < height {
						t.Fatalf("after block %d the status is %+v", height+1, s)
					}
				}
			})
		})
	}
}

// One client repeats a query that takes 4.5 s, which the manual allows, or that runs into its limit. Check takes no
// time, and may overlap with Query.
func TestSlowReaderKeepsNoTransactionOut(t *testing.T) {
	for _, duration := range []time.Duration{4500 * time.Millisecond, time.Minute} {
		t.Run(duration.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "")
				w.app.SetHook(func(ctx context.Context, point string, _ uint64) error {
					if point == "Query" {
						sleep(ctx, duration)
						return ctx.Err()
					}
					return nil
				})
				w.start()
				w.wantProblem("")
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				go func() {
					for ctx.Err() == nil {
						w.runner.Query(ctx, ctx, app.Query{}, 0)
						time.Sleep(time.Millisecond)
					}
				}()
				refused, all := make(chan error, 1000), 0
				for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
					all++
					go func() {
						if _, err := w.runner.Check(t.Context(), w.txs(1, "a")); err != nil {
							refused <- err
						}
					}()
				}
				time.Sleep(10 * time.Second)
				if n := len(refused); n > 0 {
					t.Errorf("with queries of %v on an idle chain, %d of %d submissions are refused: %v", duration, n, all, <-refused)
				}
			})
		})
	}
}

// Only a failure that the query may have caused is final.
func TestFailedQueryIsAttributed(t *testing.T) {
	for name, test := range map[string]struct {
		fault    func(context.Context) error
		isCaused bool
	}{
		"error":    {func(context.Context) error { return errors.New("disk full") }, false},
		"panic":    {func(context.Context) error { panic("bug") }, true},
		"time-out": {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, true},
		"deaf":     {func(context.Context) error { time.Sleep(time.Minute); return nil }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "")
			w.start()
			w.once("Query", 0, test.fault)
			if _, _, err := w.runner.Query(t.Context(), t.Context(), app.Query{}, 0); err == nil || errors.As(err, new(RequestError)) != test.isCaused {
				t.Errorf("%s: the error is %#v", name, err)
			}
			if name == "deaf" {
				time.Sleep(maxDelay)
				w.wantProblem("has not returned from Query")
				time.Sleep(time.Minute)
			}
			w.wantProblem("")
		})
	}
}

// One client keeps a query of 4.5 s running, as in TestSlowReaderKeepsNoTransactionOut, but 128 at a time.
func TestManySlowQueriesKeepNoTransactionOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.app.SetHook(func(ctx context.Context, point string, _ uint64) error {
			if point == "Query" {
				sleep(ctx, 4500*time.Millisecond)
			}
			return nil
		})
		w.start()
		w.wantProblem("")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range 2 * maxReaders {
			go func() {
				for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
					w.runner.Query(ctx, ctx, app.Query{}, 0)
				}
			}()
		}
		time.Sleep(time.Second)
		var refused, all int
		var last error
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			all++
			if _, err := w.runner.Check(t.Context(), w.txs(1, "a")); err != nil {
				refused, last = refused+1, err
			}
		}
		if time.Sleep(10 * time.Second); refused > 0 {
			t.Errorf("%d of %d submissions are refused: %v", refused, all, last)
		}
	})
}
