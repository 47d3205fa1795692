package abci

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/results"
)

// failingCommit returns an application whose Commit advances the height and panics, as in TestCommitThatNeverSucceeds.
func failingCommit(early bool) *fake {
	f := &fake{early: early}
	f.intercept = func(kind protowire.Number, socket net.Conn) bool {
		if kind != 11 {
			return false
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.height, f.staged = f.finalized, nil
		return socket.Close() == nil
	}
	return f
}

func TestResultOfAFailedCommitIsNotServed(t *testing.T) {
	const problem = "its Commit of block 1 has failed"
	for _, early := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := failingCommit(early)
			p := newPeer(t, f.dial)
			p.append("a")
			p.start()
			p.want(f, "", problem)
			if record, err := p.runner.Results(t.Context(), 1); err == nil {
				t.Errorf("the peer serves code %d as executed, at height %d, while: %v", record.Result(0).Code, p.runner.Status().Height, p.runner.Status().Problem)
			}
		})
	}
}

// The disk of both programs fails for ten seconds: the Commit fails, and so does the note of that. Info reports the height and the hash of
// the failed Commit, as the application has them in memory.
func TestFailedCommitIsRememberedWithoutTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var path string
		var hasFailed atomic.Bool
		f := &fake{}
		f.intercept = func(kind protowire.Number, socket net.Conn) bool {
			if kind != 11 || hasFailed.Swap(true) {
				return false
			}
			if err := errors.Join(os.Rename(path, path+".kept"), os.Mkdir(path, 0o700)); err != nil {
				t.Error(err)
			}
			time.AfterFunc(10*time.Second, func() { os.Remove(path); os.Rename(path+".kept", path) })
			f.mu.Lock()
			defer f.mu.Unlock()
			f.height, f.early = f.finalized, true
			return socket.Close() == nil
		}
		p := newPeer(t, f.dial)
		path = filepath.Join(p.home, "notes")
		p.append("a")
		p.append("b")
		p.start()
		p.want(f, "", "its Commit of block 1 has failed")
	})
}

// The peer also ends before it can note the failure.
func TestFailedCommitIsNotTakenForSuccessByTheNextRun(t *testing.T) {
	f, home := failingCommit(false), t.TempDir()
	c, _ := connect(t, f.dial, home)
	execute(t, c, blockOf(1, "a"))
	c.notes = notes(home) // a directory
	if c.Commit(t.Context()) == nil {
		t.Fatal("the Commit succeeds")
	}
	c.Close()
	wantRestart(t, newClient(t, f.dial, home), f)
}

// The replay gives the stored hash and another code. The application reports heights as CometBFT's kvstore does. Only the peer restarts.
func TestRefusedReplayIsNotCommittedByTheNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{early: true}
		p := newPeer(t, f.dial)
		p.append("a")
		b, _ := p.cfg.Ledger.Block(1)
		p.cfg.Store.Put(results.NewRecord(b, app.Outcome{Hash: []byte("a"), Results: []app.Result{{Code: 11}}}))
		p.start()
		p.want(f, "", "the replay of block 1 gives other codes or data")
		p.start()
		p.want(f, "", "block 1")
	})
}

// The application has restarted, and the chain is idle. One client sends forged transactions, and leaves while they are checked. Only
// what reaches the pool makes a block.
func TestAbandonedForgeriesKeepNoTransactionOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
			if kind == 8 {
				time.Sleep(500 * time.Microsecond)
			}
			return false
		}}
		p := newPeer(t, f.dial)
		p.cfg.Late = func(context.Context, []*block.Tx) { p.append("b") }
		p.append("a")
		p.start()
		p.want(f, "a", "")
		f.restart()
		p.want(f, "a", "")
		var txs []*block.Tx
		add := func(count int, payload string) {
			for range count {
				txs = append(txs, p.key.SignTx(p.cfg.Network.ID, block.TxFields{Nonce: uint64(len(txs)), Expiry: 100, Payload: []byte(payload)}))
			}
		}
		for range maxUnverified / 16 { // the client leaves during the first unit of each request
			add(16, "forged")
			request := txs[len(txs)-16:]
			leaving, cancel := context.WithTimeout(t.Context(), 200*time.Microsecond)
			list, _ := p.runner.Check(leaving, request)
			if cancel(); len(list) > 0 {
				t.Fatal("the client has got an answer")
			}
			for _, tx := range request {
				p.runner.NotPooled(tx)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Hour)
		add(1, "signed")
		if list, err := p.runner.Check(t.Context(), txs[len(txs)-1:]); err != nil || list[0].Code != 0 {
			t.Errorf("an hour later, the peer's problem is %v, and another client gets %v, %v", p.runner.Status().Problem, list, err)
		}
	})
}

// glimpsed is a context that calls after when it has first been looked at.
type glimpsed struct {
	context.Context
	after func()
}

func (g glimpsed) Err() error        { defer g.after(); return g.Context.Err() }
func (g glimpsed) Value(key any) any { defer g.after(); return g.Context.Value(key) }

// Info follows a failed call at once, so the sentinel may end while the client decides whether it needs a new session.
func TestRestartDuringInfoIsRecognized(t *testing.T) {
	f := &fake{}
	c, _ := connect(t, f.dial, t.TempDir())
	execute(t, c, blockOf(1, "a"))
	s := c.session.Load()
	ended := s.ctx.Done()
	s.ctx = glimpsed{s.ctx, sync.OnceFunc(func() { f.restart(); <-ended })}
	c.Info(t.Context(), network) // it may fail
	if _, err := c.Info(t.Context(), network); err != nil {
		t.Error(err)
	}
}
