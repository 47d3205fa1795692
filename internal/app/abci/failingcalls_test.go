package abci

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
)

// slowOrFailing is a Go application whose calls take the time that their data names, or fail at the data "bad".
type slowOrFailing struct{ panicky }

func (a slowOrFailing) Query(ctx context.Context, q app.Query) (app.Result, error) {
	cost, _ := time.ParseDuration(string(q.Data))
	time.Sleep(cost)
	return a.panicky.Query(ctx, q)
}

func (a slowOrFailing) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	_, err := a.Query(ctx, app.Query{Data: txs[0].Payload})
	return nil, err
}

// A program of package appserver gets a query and a unit at once. One client lets one of them fail while the other is slow, so that Info,
// and with it every other client, waits for the slow one. It always has further calls waiting.
func TestFailureDuringASlowCallLeavesOthersTime(t *testing.T) {
	for name, failing := range map[string]int{"a check fails": 0, "a query fails": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &server{app: slowOrFailing{}}
				p := newPeer(t, func(context.Context) (net.Conn, error) {
					client, socket := net.Pipe()
					go func() { defer socket.Close(); s.serve(t.Context(), socket) }()
					return withSendBuffer(t, client), nil
				})
				p.start()
				time.Sleep(time.Second)
				txs := map[string][]*block.Tx{"bad": p.lasting(0, "bad", 1), "4900ms": p.lasting(0, "4900ms", 1), "good": p.lasting(0, "good", 1)}
				calls := [2]func(context.Context, string) error{
					func(ctx context.Context, data string) error { _, err := p.runner.Check(ctx, txs[data]); return err },
					func(ctx context.Context, data string) error {
						_, _, err := p.runner.Query(ctx, ctx, app.Query{Data: []byte(data)}, 0)
						return err
					},
				}
				var greedy, others sync.WaitGroup
				defer greedy.Wait()
				defer keepCalling(t, 1, func(ctx context.Context) {
					greedy.Go(func() { calls[1-failing](ctx, "4900ms") })
					greedy.Go(func() { calls[failing](ctx, "bad") })
					time.Sleep(100 * time.Millisecond)
				})()
				const rounds = 200
				var served atomic.Int64
				for range rounds {
					time.Sleep(250*time.Millisecond + 7*time.Microsecond)
					others.Go(func() {
						if calls[failing](t.Context(), "good") == nil {
							served.Add(1)
						}
					})
				}
				others.Wait()
				if served.Load() < rounds/3 {
					t.Errorf("%d of %d calls of another client are served", served.Load(), rounds)
				}
			})
		})
	}
}
