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
	"grapevine/internal/home/appgenesis"
)

// The application is killed when it has made a block of 2,000 of this peer's transactions durable, and before it answers Commit.
// It restarts. A check takes 200 µs, and other peers' clients cause five blocks a second.
func TestLostAnswerToCommitLeavesNothingPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kills atomic.Bool
		var checks atomic.Int64
		var height, finalized uint64
		var sockets []net.Conn
		s := newLockedServer(t, map[method]func(message) message{
			info:    func(message) message { return infoOf(height, 0) },
			checkTx: func(message) message { checks.Add(1); time.Sleep(200 * time.Microsecond); return nil },
			finalizeBlock: func(request message) message {
				m, _ := outcomeOf(request, nil)
				finalized = heightOf(request)
				return m.text(finalizedHash, "0")
			},
			commit: func(message) message {
				if height = finalized; kills.Swap(false) {
					for _, socket := range sockets {
						socket.Close()
					}
				}
				return nil
			},
		})
		p := newPeer(t, func(ctx context.Context) (net.Conn, error) {
			socket, err := s.dial(ctx)
			sockets = append(sockets, socket)
			return socket, err
		})
		p.cfg.Late = func(context.Context, []*block.Tx) {}
		p.append("a")
		p.start()
		time.Sleep(time.Second)
		txs, l := p.lasting(0, "x", 2000), p.cfg.Ledger
		if _, err := p.runner.Check(t.Context(), txs); err != nil {
			t.Fatal(err)
		}
		kills.Store(true)
		if err := l.Append(block.New(p.key.SignHeader(l.State().Draft(time.Now().UnixNano(), p.key.Public(), txs)), txs)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		checks.Store(0)
		var blocks sync.WaitGroup
		blocks.Go(func() {
			for range 100 {
				p.append("b")
				time.Sleep(200 * time.Millisecond)
			}
		})
		const all = 5
		refused, last := 0, error(nil)
		for i := range all {
			time.Sleep(250 * time.Millisecond)
			if _, err := p.runner.Check(t.Context(), p.lasting(5000+i, "valid", 1)); err != nil {
				refused, last = refused+1, err
			}
		}
		problem := p.runner.Status().Problem
		blocks.Wait()
		if time.Sleep(time.Minute); refused > 0 {
			t.Errorf("%d of %d submissions are refused (%v), after %d calls of CheckTx; the problem is %v", refused, all, last, checks.Load(), problem)
		}
	})
}

// One client repeats a query of 500 ms, one at a time. Another submits 32 transactions, whose checks take 1 ms each. The chain is idle.
func TestRepeatedQueryKeepsNoBatchOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var height, finalized uint64
		s := newLockedServer(t, map[method]func(message) message{
			info:    func(message) message { return infoOf(height, 0) },
			query:   func(message) message { time.Sleep(500 * time.Millisecond); return nil },
			checkTx: func(message) message { time.Sleep(time.Millisecond); return nil },
			finalizeBlock: func(request message) message {
				finalized = heightOf(request)
				return message{}.text(finalizedHash, "0").bytes(finalizedResult, nil)
			},
			commit: func(message) message { height = finalized; return nil },
		})
		p := newPeer(t, s.dial)
		p.cfg.Late = func(context.Context, []*block.Tx) {}
		p.append("a")
		p.start()
		time.Sleep(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(500 * time.Microsecond) {
				p.runner.Query(ctx, ctx, app.Query{}, 0)
			}
		})
		time.Sleep(time.Second)
		begun := time.Now()
		if list, err := p.runner.Check(t.Context(), p.lasting(0, "valid", 32)); err != nil {
			t.Errorf("after %v, %d of 32 have a result: %v; the problem is %v", time.Since(begun), len(list), err, p.runner.Status().Problem)
		}
		cancel()
		clients.Wait()
		time.Sleep(time.Minute)
	})
}

// CometBFT v0.39 has the parameter authority. In the Cosmos SDK v0.54 it replaces governance as the administrator of the modules.
func TestAuthorityOfTheGenesisIsPassed(t *testing.T) {
	file, err := appgenesis.Parse([]byte(`{"genesis_time": "2020-01-01T00:00:00Z", "chain_id": "sim", "app_state": {},
		"consensus": {"params": {"block": {"max_bytes": "22020096", "max_gas": "-1"}, "authority": {"authority": "cosmos1council"}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	request, err := initialize(t, Chain{Genesis: func() (*appgenesis.File, error) { return file, nil }}, nil)
	if got := string(nested(request, 3, 6, 1).bytes); err != nil || got != "cosmos1council" {
		t.Errorf("the file is accepted, and InitChain gets the authority %q (%v)", got, err)
	}
}
