package abci

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/app/execution"
	"grapevine/ledger"
)

// costlyServer takes the time that a query or a payload names. If extended is set, it answers Info as package appserver does.
func costlyServer(t *testing.T, extended bool) *lockedServer {
	var height, finalized uint64
	spend := func(text []byte) bool {
		cost, _ := time.ParseDuration(string(text))
		time.Sleep(cost)
		return cost > 0
	}
	return newLockedServer(t, map[method]func(message) message{
		info: func(message) message {
			if extended {
				return encodeState(app.State{Height: height, Hash: []byte("0")}, false)
			}
			return infoOf(height, 0)
		},
		query: func(request message) message { spend(nested(request, queryData).bytes); return nil },
		checkTx: func(request message) message {
			payload := nested(request, checkedTx).bytes
			if extended {
				tx, _ := block.DecodeTx(payload)
				payload = tx.Payload
			}
			if spend(payload) {
				return message{}.number(resultCode, 1)
			}
			return nil
		},
		finalizeBlock: func(request message) message {
			finalized = heightOf(request)
			return message{}.text(finalizedHash, "0").bytes(finalizedResult, nil)
		},
		commit: func(message) message { height = finalized; return nil },
	})
}

// keepCalling has a number of callers of one client repeat a call until stop.
func keepCalling(t *testing.T, callers int, call func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(execution.WithClient(t.Context(), "greedy"))
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				call(ctx)
			}
		})
	}
	return func() { cancel(); all.Wait(); time.Sleep(time.Minute) }
}

// wantService appends a block and submits a cheap transaction every 250 ms, for 30 s. No block may wait for more than a limit.
func (p *peer) wantService(limit time.Duration) {
	const rounds = 120
	var mu sync.Mutex
	var all sync.WaitGroup
	var longest time.Duration
	var notReady, refused int
	var problem, refusal error
	for i := range rounds {
		p.append("b")
		height, begun := p.cfg.Ledger.Tip().Height, time.Now()
		all.Go(func() {
			for p.runner.Status().Height < height {
				time.Sleep(20 * time.Millisecond)
			}
			mu.Lock()
			defer mu.Unlock()
			longest = max(longest, time.Since(begun))
		})
		all.Go(func() {
			txs := p.lasting(1000+i, "valid", 1)
			_, err := p.runner.Check(p.t.Context(), txs)
			p.runner.NotPooled(txs[0])
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				refused, refusal = refused+1, err
			}
		})
		time.Sleep(247 * time.Millisecond)
		if err := p.runner.Status().Problem; err != nil {
			notReady, problem = notReady+1, err
		}
	}
	if all.Wait(); longest > limit || notReady > 0 || refused > 0 {
		p.t.Errorf("a block waits for %v, want at most %v; not ready in %d of %d samples (%v); %d submissions are refused (%v)",
			longest, limit, notReady, rounds, problem, refused, refusal)
	}
}

// A waiting block goes before further queries, and the application gets one at a time. So a block waits for one query.
func TestBlockGoesBeforeQueuedQueries(t *testing.T) {
	for _, c := range []struct {
		callers int
		cost    time.Duration
	}{{64, 100 * time.Millisecond}, {8, 900 * time.Millisecond}, {3, 2400 * time.Millisecond}} {
		t.Run(fmt.Sprintf("%d of %v", c.callers, c.cost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPeer(t, costlyServer(t, false).dial)
				p.cfg.Late = func(context.Context, []*block.Tx) {}
				p.start()
				time.Sleep(time.Second)
				defer keepCalling(t, c.callers, func(ctx context.Context) { p.runner.Query(ctx, ctx, app.Query{Data: []byte(c.cost.String())}, 0) })()
				p.wantService(2*c.cost + 500*time.Millisecond)
			})
		})
	}
}

// One client keeps requests of 16 payloads running, each of which the application takes 10 ms to refuse. A block waits for 100 ms and one unit.
func TestBlockGoesBeforeQueuedChecks(t *testing.T) {
	for name, extended := range map[string]bool{"ABCI": false, "appserver": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPeer(t, costlyServer(t, extended).dial)
				p.cfg.Late = func(context.Context, []*block.Tx) {}
				p.start()
				time.Sleep(time.Second)
				txs := p.lasting(0, "10ms", 16)
				defer keepCalling(t, 40, func(ctx context.Context) { p.runner.Check(ctx, txs) })()
				p.wantService(time.Second)
			})
		})
	}
}

// panicky is a Go application whose queries take a millisecond. One of them panics.
type panicky struct{ app.Application }

func (panicky) Info(context.Context, app.Network) (app.State, error) { return app.State{}, nil }

func (panicky) Query(_ context.Context, q app.Query) (app.Result, error) {
	if time.Sleep(time.Millisecond); string(q.Data) == "bad" {
		return app.Result{}, fmt.Errorf("index out of range") // the server treats it as a panic, but prints no stack
	}
	return app.Result{}, nil
}

// One client repeats a query that ends its connection, one at a time. That fails only its own calls.
func TestFailingQueryFailsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{app: panicky{}}
		p := newPeer(t, func(context.Context) (net.Conn, error) {
			client, socket := net.Pipe()
			go func() { defer socket.Close(); s.serve(t.Context(), socket) }()
			return withSendBuffer(t, client), nil
		})
		p.start()
		time.Sleep(time.Second)
		defer keepCalling(t, 1, func(ctx context.Context) { p.runner.Query(ctx, ctx, app.Query{Data: []byte("bad")}, 0) })()
		failed, last := 0, error(nil)
		for i := range 100 {
			time.Sleep(time.Duration(3000+i*137%2000) * time.Microsecond)
			if _, _, err := p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("good")}, 0); err != nil {
				failed, last = failed+1, err
			}
		}
		if failed > 0 {
			t.Errorf("%d of 100 queries of another client fail (%v), and the problem is %v", failed, last, p.runner.Status().Problem)
		}
	})
}

// The peer restarts with 2,000 transactions in its journal, which the next block takes. Its application has lost its state, and replays
// 100 blocks. Pending transactions must not add to the cost of each replayed block. The test compares allocations, since time depends on the machine.
func TestPendingTransactionsDoNotSlowAReplay(t *testing.T) {
	const blocks, pending = 100, 2000
	p := newPeer(t, nil)
	l, err := ledger.Open(ledger.Config{Genesis: p.genesis(), Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p.cfg.Ledger = l
	for range blocks {
		p.append("a")
	}
	txs := p.lasting(1, "x", pending)
	if err := l.Append(block.New(p.key.SignHeader(l.State().Draft(time.Now().UnixNano(), p.key.Public(), txs)), txs)); err != nil {
		t.Fatal(err)
	}
	replay := func(journal []*block.Tx) (allocations uint64) {
		p.cfg.App = newClient(t, newLockedServer(t, map[method]func(message) message{finalizeBlock: func(request message) message {
			m, _ := outcomeOf(request, nil)
			return m
		}}).dial, t.TempDir())
		r := execution.New(p.cfg)
		r.Pooled(journal)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		begun := time.Now()
		running.Go(func() { r.Run(ctx) })
		for changed := r.Changed(); r.Status().Height <= blocks; changed = r.Changed() {
			<-changed
		}
		t.Logf("with %d pending transactions the replay takes %v", len(journal), time.Since(begun))
		runtime.ReadMemStats(&after)
		cancel()
		running.Wait()
		return after.Mallocs - before.Mallocs
	}
	if without, with := replay(nil), replay(txs); with > 10*without {
		t.Errorf("the replay allocates %d times with pending transactions, and %d times without", with, without)
	}
}

func (p *peer) genesis() *genesis.Genesis {
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(p.key.Public())}, Admission: genesis.Admission{Type: "open"},
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.cfg.Network.ID = g.ID()
	return g
}
