package execution

import (
	"context"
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
