package abci

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/execution"
)

// wantShare submits a cheap transaction every 250 ms for two minutes, and fails unless one in oneIn is accepted. If isBusy is set, it
// appends a block each time.
func (p *peer) wantShare(isBusy bool, oneIn int64) {
	const rounds = 480
	var all sync.WaitGroup
	var accepted atomic.Int64
	for i := range rounds {
		if time.Sleep(250*time.Millisecond + 7*time.Microsecond); isBusy {
			p.append("b")
		}
		txs := p.lasting(1000+i, "valid", 1)
		all.Go(func() {
			if _, err := p.runner.Check(p.t.Context(), txs); err == nil {
				accepted.Add(1)
				p.runner.NotPooled(txs[0])
			}
		})
	}
	if all.Wait(); accepted.Load() < rounds/oneIn {
		p.t.Errorf("%d of %d submissions are accepted", accepted.Load(), rounds)
	}
}

// One client repeats a call that holds the application's lock for longer than any other client waits.
func TestRepeatedOverdueCallLeavesOthersTime(t *testing.T) {
	for _, c := range []struct {
		method, cost string
		isBusy       bool
	}{{"Query", "12s", false}, {"Query", "9s", true}, {"Check", "", false}, {"both", "12s", false}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPeer(t, costlyServer(t, false).dial)
				p.cfg.Late = func(context.Context, []*block.Tx) {}
				p.append("a")
				p.start()
				time.Sleep(time.Second)
				txs := p.lasting(0, "1s", 16)
				defer keepCalling(t, 1, func(ctx context.Context) {
					if c.method != "Query" {
						p.runner.Check(ctx, txs)
					}
					if c.method != "Check" {
						p.runner.Query(ctx, ctx, app.Query{Data: []byte(c.cost)}, 0)
					}
				})()
				p.wantShare(c.isBusy, 3)
			})
		})
	}
}

// One client lets a check follow each of its queries, while blocks wait. No call is overdue, but the two make the peer turn everybody away.
func TestLargeCallsThatAreOverdueTogetherLeaveOthersTime(t *testing.T) {
	for _, cost := range [][2]string{{"3s", "3s"}, {"4900ms", "1500ms"}, {"4900ms", "4900ms"}} {
		t.Run(fmt.Sprint(cost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPeer(t, costlyServer(t, false).dial)
				p.cfg.Late = func(context.Context, []*block.Tx) {}
				p.start()
				time.Sleep(time.Second)
				txs := p.lasting(0, cost[1], 1)
				defer keepCalling(t, 1, func(ctx context.Context) {
					check := time.AfterFunc(1950*time.Millisecond, func() { p.runner.Check(ctx, txs) })
					defer check.Stop()
					p.runner.Query(ctx, ctx, app.Query{Data: []byte(cost[0])}, 0)
				})()
				var answered atomic.Int64
				var all sync.WaitGroup
				const queries = 120
				all.Go(func() {
					for range queries {
						time.Sleep(time.Second + 13*time.Microsecond)
						all.Go(func() {
							if p.ask() == nil {
								answered.Add(1)
							}
						})
					}
				})
				p.wantShare(true, 3)
				if all.Wait(); answered.Load() < queries/3 {
					t.Errorf("%d of %d queries are answered", answered.Load(), queries)
				}
			})
		})
	}
}

// One client repeats a transaction that is accepted, and whose recheck is as costly as its check. A block has it after two others.
func TestLargeCostlyRechecksLeaveOthersTime(t *testing.T) {
	for _, cost := range []string{"4500ms", "7s"} {
		t.Run(cost, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := costlyServer(t, false)
				spend := s.methods[checkTx]
				s.methods[checkTx] = func(request message) message { spend(request); return nil }
				p := newPeer(t, s.dial)
				var heights sync.Map // of each transaction's block
				p.cfg.Late = func(_ context.Context, txs []*block.Tx) { heights.Store(txs[0].ID(), p.cfg.Ledger.Tip().Height+3) }
				p.cfg.Dropped = func(id block.ID) bool {
					height, ok := heights.Load(id)
					return ok && height.(uint64) <= p.runner.Status().Height+1
				}
				p.start()
				time.Sleep(time.Second)
				txs := p.lasting(0, cost, 100)
				defer keepCalling(t, 1, func(ctx context.Context) {
					if _, isSent := heights.Load(txs[0].ID()); isSent {
						txs = txs[1:]
					}
					p.runner.Check(ctx, txs[:1])
				})()
				p.wantShare(true, 4) // its checks and their rechecks each take a third of the time
			})
		})
	}
}

// One client repeats a query of 40 s. The other submits every 20 s, always when the peer is not ready, so it never waits at the gate.
func TestLargeRepeatedOverdueCallLeavesARareClientTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeer(t, costlyServer(t, false).dial)
		p.cfg.Late = func(context.Context, []*block.Tx) {}
		p.start()
		time.Sleep(time.Second)
		defer keepCalling(t, 1, func(ctx context.Context) { p.runner.Query(ctx, ctx, app.Query{Data: []byte("40s")}, 0) })()
		const rounds = 12
		accepted := 0
		time.Sleep(15 * time.Second)
		for i := range rounds {
			next := time.After(20 * time.Second)
			if _, err := p.runner.Check(t.Context(), p.lasting(i, "valid", 1)); err == nil {
				accepted++
			}
			<-next
		}
		if accepted < rounds/3 {
			t.Errorf("%d of %d submissions are accepted", accepted, rounds)
		}
	})
}

// The application stands still for an hour, which need not be the fault of the query that it has.
func TestClientOfAnOverdueCallIsServedAgain(t *testing.T) {
	for other, rest := range map[string]time.Duration{"": 0, "other": time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			p := newPeer(t, costlyServer(t, false).dial)
			p.start()
			time.Sleep(time.Second)
			go p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("1h")}, 0)
			synctest.Wait()
			p.runner.Check(execution.WithClient(t.Context(), other), p.lasting(0, "valid", 1))
			time.Sleep(time.Hour + rest)
			if err := p.ask(); err != nil {
				t.Errorf("%v after the query has returned: %v", rest, err)
			}
		})
	}
}

// slowChecker is a Go application whose checks take the time that their payload names, whatever their context says.
type slowChecker struct {
	panicky
	calls *atomic.Int64
}

func (a slowChecker) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	a.calls.Add(1)
	cost, _ := time.ParseDuration(string(txs[0].Payload))
	time.Sleep(cost)
	return nil, nil
}

// The peer gives a unit up after 5 s. The server must not go on with it for a minute.
func TestServerDropsTheRestOfAnOverdueUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		s := &server{app: slowChecker{calls: &calls}}
		c, _ := connect(t, func(context.Context) (net.Conn, error) {
			client, socket := net.Pipe()
			go func() { defer socket.Close(); s.serve(t.Context(), socket) }()
			return withSendBuffer(t, client), nil
		}, t.TempDir())
		for range 2 { // each unit has its own time
			if _, err := c.Check(t.Context(), blockOf(1, "2s", "2s").Txs); err != nil {
				t.Fatal(err)
			}
		}
		calls.Store(0)
		ctx, cancel := context.WithTimeout(t.Context(), readTimeout)
		defer cancel()
		c.Check(ctx, blockOf(1, slices.Repeat([]string{"4s"}, 16)...).Txs)
		if time.Sleep(2 * time.Minute); calls.Load() != 2 {
			t.Errorf("the application has checked %d transactions, want the 2 that began in time", calls.Load())
		}
	})
}

// A program of package appserver still works on a unit that the peer has given up. The next unit must not wait behind it.
func TestAbandonedUnitKeepsNoTransactionOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := costlyServer(t, true)
		s.flushesAtOnce = true
		p := newPeer(t, s.dial)
		p.start()
		time.Sleep(time.Second)
		defer time.Sleep(2 * time.Minute)
		p.runner.Check(execution.WithClient(t.Context(), "greedy"), p.lasting(0, "1s", 16))
		time.Sleep(5 * time.Second) // until Info has been answered
		begun := time.Now()
		if _, err := p.runner.Check(t.Context(), p.lasting(1000, "valid", 1)); err != nil {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
	})
}

// A submission lends its turn to the recheck of another client's transaction, which takes 12 s. That costs its client no rest.
func TestOverdueRecheckIsNotTheSubmittersFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := costlyServer(t, false)
		p := newPeer(t, s.dial)
		p.cfg.Late = func(context.Context, []*block.Tx) {}
		s.methods[checkTx] = func(request message) message {
			if isRecheck := nested(request, 2).number == 1; isRecheck && p.runner.Status().Height == 1 {
				time.Sleep(12 * time.Second)
			}
			return nil
		}
		finalize := s.methods[finalizeBlock]
		s.methods[finalizeBlock] = func(request message) message { time.Sleep(time.Second); return finalize(request) }
		p.start()
		p.runner.Check(execution.WithClient(t.Context(), "greedy"), p.lasting(0, "pending", 1))
		p.append("a")
		time.Sleep(time.Second / 2)
		go p.runner.Check(t.Context(), p.lasting(1, "valid", 1)) // it waits for the block, and is then the first
		time.Sleep(time.Second)
		p.runner.Check(execution.WithClient(t.Context(), "other"), p.lasting(2, "valid", 1))
		time.Sleep(10 * time.Second)
		if _, err := p.runner.Check(t.Context(), p.lasting(1, "valid", 1)); err != nil {
			t.Error(err)
		}
	})
}
