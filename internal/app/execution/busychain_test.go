package execution

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
)

// As TestSlowReaderKeepsNoTransactionOut, but the chain grows by two blocks a second.
func TestSlowQueryKeepsNoTransactionOutOfABusyChain(t *testing.T) {
	for _, duration := range []time.Duration{4500 * time.Millisecond, time.Minute} {
		t.Run(duration.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "")
				w.app.SetHook(func(ctx context.Context, point string, _ uint64) error {
					switch point {
					case "Query":
						sleep(ctx, duration)
						return ctx.Err()
					case "Execute":
						time.Sleep(5 * time.Millisecond)
					}
					return nil
				})
				w.start()
				w.wantProblem("")
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var clients sync.WaitGroup
				clients.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
						w.runner.Query(ctx, ctx, app.Query{}, 0)
					}
				})
				refused, all := make(chan error, 1000), 0
				for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
					w.grow("a")
					txs := w.txs(1, "b")
					all++
					clients.Go(func() {
						if _, err := w.runner.Check(t.Context(), txs); err != nil {
							refused <- err
						}
					})
				}
				clients.Wait()
				if time.Sleep(10 * time.Second); len(refused) > 0 {
					n := len(refused)
					t.Errorf("%d of %d submissions are refused: %v", n, all, <-refused)
				}
			})
		})
	}
}
