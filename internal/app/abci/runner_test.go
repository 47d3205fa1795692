package abci

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/results"
	"grapevine/ledger"
)

var (
	_ execution.Foreign   = (*Client)(nil)
	_ execution.Abandoner = (*Client)(nil)
)

// peer is a ledger, a store, a runner and a client.
type peer struct {
	t      *testing.T
	key    sig.Key
	home   string
	dial   dialer
	cfg    execution.Config
	runner *execution.Runner
	stop   func()
}

func newPeer(t *testing.T, dial dialer) *peer {
	p := &peer{t: t, key: sig.NewKey([32]byte{1}), home: t.TempDir(), dial: dial, stop: func() {}}
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(p.key.Public())}, Admission: genesis.Admission{Type: "open"},
	})
	if err != nil {
		t.Fatal(err)
	}
	l, err := ledger.Open(ledger.Config{Genesis: g})
	if err != nil {
		t.Fatal(err)
	}
	store, _ := results.Open("", g.ID())
	p.cfg = execution.Config{
		Network: app.Network{ID: g.ID(), Name: "test"}, Ledger: l, Store: store, Backfill: func() string { return "" }, Logger: slog.New(slog.DiscardHandler),
	}
	t.Cleanup(func() { p.stop(); l.Close() })
	return p
}

// start stops the peer as SIGTERM does, and starts it again.
func (p *peer) start() {
	p.stop()
	c := newClient(p.t, p.dial, p.home)
	p.cfg.App = c
	r := execution.New(p.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() { r.Run(ctx) })
	p.runner, p.stop = r, func() { cancel(); done.Wait(); c.Close() }
}

func (p *peer) append(payloads ...string) {
	l := p.cfg.Ledger
	var txs []*block.Tx
	for i, payload := range payloads {
		txs = append(txs, p.key.SignTx(p.cfg.Network.ID, block.TxFields{Nonce: uint64(i), Expiry: l.Tip().Height + 1, Payload: []byte(payload)}))
	}
	if err := l.Append(block.New(p.key.SignHeader(l.State().Draft(time.Now().UnixNano(), p.key.Public(), txs)), txs)); err != nil {
		p.t.Fatal(err)
	}
}

// want lets a minute pass, and checks the problem and what the application has committed. The text "" means no problem.
func (p *peer) want(f *fake, saved, problem string) {
	p.t.Helper()
	time.Sleep(time.Minute + time.Second/2)
	if got := p.runner.Status().Problem; (got == nil) != (problem == "") || !strings.Contains(fmt.Sprint(got), problem) || f.saved() != saved {
		p.t.Fatalf("the application has saved %q, and the problem is %v: want %q and %q", f.saved(), got, saved, problem)
	}
}

// slowFake takes a time for each FinalizeBlock. Its queries take 6 s, and then panic, at which CometBFT's server closes the connection.
func slowFake(finalize time.Duration) *fake {
	return &fake{intercept: func(kind protowire.Number, socket net.Conn) bool {
		switch kind {
		case 6:
			time.Sleep(6 * time.Second)
			socket.Close()
		case 20:
			time.Sleep(finalize)
		}
		return kind == 6
	}}
}

func TestStopFinishesABegunBlock(t *testing.T) {
	for finalize, isFinished := range map[time.Duration]bool{1500 * time.Millisecond: true, 19 * time.Second: true, 30 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			f := slowFake(finalize)
			p := newPeer(t, f.dial)
			p.append("a")
			p.append("b")
			p.start()
			synctest.Wait()
			begun := time.Now()
			if p.stop(); time.Since(begun) > min(finalize, 21*time.Second) || isFinished != (f.saved() == "a") {
				t.Errorf("with blocks of %v the peer has stopped after %v, and the application has saved %q", finalize, time.Since(begun), f.saved())
			}
			time.Sleep(time.Minute) // no request is still on its way
			if p.start(); !isFinished {
				p.want(f, "", "may hold block 1")
				f.restart()
				time.Sleep(finalize)
			}
			p.want(f, "ab", "")
		})
	}
}

func TestBrokenQueryInterruptsNoBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := slowFake(1500 * time.Millisecond)
		p := newPeer(t, f.dial)
		p.start()
		errs := make(chan error)
		for range 2 {
			go func() {
				_, _, err := p.runner.Query(t.Context(), t.Context(), app.Query{}, 0)
				errs <- err
			}()
			time.Sleep(time.Millisecond)
		}
		p.append("a")
		for i, want := range []bool{true, false} { // the second has only waited for the first
			if err := <-errs; err == nil || errors.As(err, new(execution.RequestError)) != want {
				t.Errorf("query %d fails with %#v", i, err)
			}
		}
		p.want(f, "a", "")
	})
}

// The application of CometBFT's guide answers every Info with height 0.
func TestInfoThatAlwaysReportsZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{forgetful: true}
		p := newPeer(t, f.dial)
		p.append("a")
		p.start()
		p.want(f, "a", "")
		p.append("b")
		p.want(f, "ab", "")
		p.start()
		p.want(f, "ab", "may hold block 2 although it reports height 0")
		f.kill()
		f.start()
		p.want(f, "ab", "")
	})
}

// Commit panics after the application has advanced its height, and the socket server recovers.
func TestCommitThatNeverSucceeds(t *testing.T) {
	const problem = "its Commit of block 1 has failed"
	for _, early := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var isRepaired atomic.Bool
			f := &fake{early: early}
			f.intercept = func(kind protowire.Number, socket net.Conn) bool {
				if kind != 11 || isRepaired.Load() {
					return false
				}
				f.mu.Lock()
				defer f.mu.Unlock()
				f.height = f.finalized
				return socket.Close() == nil
			}
			p := newPeer(t, f.dial)
			p.append("a")
			p.append("b")
			for range 2 {
				p.start()
				p.want(f, "", problem)
			}
			isRepaired.Store(true)
			f.kill()
			f.start()
			p.want(f, "ab", "")
		})
	}
}

// The peer has refused the outcome of a replay, so it sends no Commit. Its problem names both the cause and the restart.
func TestContradictingReplayIsNotCommitted(t *testing.T) {
	for _, early := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := &fake{early: early}
			p := newPeer(t, f.dial)
			p.append("a")
			b, _ := p.cfg.Ledger.Block(1)
			p.cfg.Store.Put(results.NewRecord(b, app.Outcome{Hash: []byte("earlier")}))
			p.start()
			p.want(f, "", "the replay of block 1 gives the hash")
			p.want(f, "", remedy)
		})
	}
}

func TestRecheckFollowsCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{}
		p := newPeer(t, f.dial)
		p.start()
		var txs []*block.Tx
		for _, payload := range []string{"x", "bad", "y"} {
			txs = append(txs, p.key.SignTx(p.cfg.Network.ID, block.TxFields{Expiry: 1 + uint64(len(txs)), Payload: []byte(payload)}))
		}
		if _, err := p.runner.Check(t.Context(), txs); err != nil {
			t.Fatal(err)
		}
		p.append("a") // x expires
		synctest.Wait()
		if calls := f.take(); !strings.HasSuffix(calls, "Commit Recheck(y)") {
			t.Errorf("the calls are %s", calls)
		}
	})
}

// The recheck between FinalizeBlock and Commit ends the application's process or hangs, whenever it comes. One restart must suffice.
func TestLastRecheckInterruptsABlockOnlyOnce(t *testing.T) {
	for _, name := range []string{"exit, expired", "exit, not pooled", "hang, expired", "hang, not pooled"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var isAccepted atomic.Bool
				f, hangs := &fake{}, strings.HasPrefix(name, "hang")
				f.intercept = func(kind protowire.Number, _ net.Conn) bool {
					switch {
					case kind != checkTx.request || !isAccepted.Load():
						return false
					case hangs:
						<-t.Context().Done()
					default:
						f.restart()
					}
					return true
				}
				p := newPeer(t, f.dial)
				p.start()
				tx := p.key.SignTx(p.cfg.Network.ID, block.TxFields{Expiry: 1, Payload: []byte("x")})
				if _, err := p.runner.Check(t.Context(), []*block.Tx{tx}); err != nil {
					t.Fatal(err)
				}
				if isAccepted.Store(true); strings.HasSuffix(name, "not pooled") {
					p.runner.NotPooled(tx)
				}
				if p.append("a"); hangs {
					p.want(f, "", "restart it unless the call returns")
					f.restart()
				}
				p.want(f, "a", "")
			})
		})
	}
}
