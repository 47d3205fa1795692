package execution

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/app/results"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
)

var orderer = sig.NewKey([32]byte{1})

// world is a ledger, a store and an application, without a network.
type world struct {
	t      testing.TB
	cfg    Config
	dir    string // of the store; "": it is in memory
	app    *testapp.App
	runner *Runner
	stop   func()

	diverged error       // the stored verdict, with which a runner starts
	journal  []*block.Tx // with which a runner starts
	nonce    uint64
}

func newWorld(t testing.TB, dir string) *world {
	w := &world{t: t, dir: dir, app: &testapp.App{Anonymous: true}, stop: func() {}}
	w.cfg = Config{App: w.app, Backfill: func() string { return "" }, Logger: slog.New(slog.DiscardHandler)}
	w.newLedger()
	w.openStore()
	t.Cleanup(func() {
		w.stop()
		w.must(w.app.Violations())
	})
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) newLedger() {
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())}, Admission: genesis.Admission{Type: "open"},
	})
	w.must(err)
	l, err := ledger.Open(ledger.Config{Genesis: g})
	w.must(err)
	w.t.Cleanup(func() { l.Close() })
	w.cfg.Ledger, w.cfg.Network = l, app.Network{ID: g.ID()}
}

func (w *world) openStore() {
	s, err := results.Open(w.dir, w.cfg.Network.ID)
	w.must(err)
	w.t.Cleanup(func() { s.Close() })
	w.cfg.Store = s
}

// start stops the last runner, and starts another.
func (w *world) start() {
	w.stop()
	if w.dir != "" {
		w.openStore()
		w.cfg.RefusedFile = filepath.Join(w.dir, "refused")
	}
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	var r *Runner
	w.cfg.Late = func(_ context.Context, txs []*block.Tx) { // the pool is full
		for _, t := range txs {
			r.NotPooled(t)
		}
	}
	r = New(w.cfg)
	r.SetDiverged(w.diverged)
	r.Pooled(w.journal)
	done.Go(func() { r.Run(ctx) })
	w.runner, w.stop = r, func() { cancel(); done.Wait() }
}

// grow appends a block for each payload.
func (w *world) grow(payloads ...string) {
	for _, p := range payloads {
		w.append(w.txs(1, p))
	}
}

func (w *world) txs(count int, payload string) (txs []*block.Tx) {
	height := w.cfg.Ledger.Tip().Height + 1
	for i := range count {
		txs = append(txs, orderer.SignTx(w.cfg.Network.ID, block.TxFields{Nonce: uint64(i), Expiry: height, Payload: []byte(payload)}))
	}
	return txs
}

func (w *world) append(txs []*block.Tx) {
	h := w.cfg.Ledger.State().Draft(time.Now().UnixNano(), orderer.Public(), txs)
	w.must(w.cfg.Ledger.Append(block.New(orderer.SignHeader(h), txs)))
}

// wantProblem lets two seconds pass, and checks the status. The text "" means no problem.
func (w *world) wantProblem(text string) {
	w.t.Helper()
	time.Sleep(2 * time.Second)
	synctest.Wait()
	if got := w.runner.Status().Problem; (got == nil) != (text == "") || !strings.Contains(fmt.Sprint(got), text) {
		w.t.Fatalf("the problem is %v, want %q", got, text)
	}
}

// wantExecuted checks that the application has had each block once, and that the runner has the results from a height on.
func (w *world) wantExecuted(from uint64) {
	w.t.Helper()
	w.wantProblem("")
	var hash []byte
	for height := uint64(1); height <= w.cfg.Ledger.Tip().Height; height++ {
		b, err := w.cfg.Ledger.Block(height)
		w.must(err)
		hash = testapp.Hash(hash, b.ID(), b.Txs)
		r, err := w.runner.Results(w.t.Context(), height)
		if height < from && errors.Is(err, ErrUnknown) {
			continue
		}
		if err != nil || height < from || !reflect.DeepEqual(r.Result(0).Result, testapp.Result(b.Txs[0])) {
			w.t.Fatalf("the results of block %d are %+v, %v", height, r, err)
		}
	}
	if got := w.app.State().Hash; !reflect.DeepEqual(got, hash) {
		w.t.Fatalf("the hash is %x, want %x", got, hash)
	}
}

// once makes the application call do at a point, the first time that it is at a height.
func (w *world) once(point string, height uint64, do func(context.Context) error) {
	var done atomic.Bool
	w.app.SetHook(func(ctx context.Context, p string, h uint64) error {
		if p != point || h != height || done.Swap(true) {
			return nil
		}
		return do(ctx)
	})
}

func TestCrashAtEveryPoint(t *testing.T) {
	for _, point := range []string{"Execute", "Commit", "Committed"} {
		for _, victim := range []string{"node", "application", "application that forgets", "panic"} {
			t.Run(victim+" at "+point, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, killed := newWorld(t, t.TempDir()), make(chan struct{})
					w.once(point, 2, func(context.Context) error {
						switch victim {
						case "node":
							<-killed // this runner does nothing more
							return errors.New("killed")
						case "panic":
							panic("bug")
						case "application":
							w.app.Restart(3)
						default:
							w.app.Restart(1)
						}
						return nil
					})
					w.grow("a", "fail", "c", "d")
					w.start()
					if victim == "node" {
						synctest.Wait()
						w.start()
					}
					w.wantExecuted(1)
					close(killed)
					if s := w.runner.Status(); victim != "node" && s.Failures != 1 {
						t.Errorf("the status is %+v, want one failure", s)
					}
				})
			})
		}
	}
}

// An idle application restarts. Its replay writes nothing.
func TestReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, t.TempDir())
		w.grow("a", "b", "c")
		w.start()
		w.wantExecuted(1)
		w.app.Kill()
		w.wantProblem("Info: connection refused")
		if _, err := w.runner.Results(t.Context(), 3); err != nil {
			t.Errorf("the results are not served without the application: %v", err)
		}
		diskwatch.Hook.Store(new(func(path string) { t.Errorf("a replay writes to %s", path) }))
		defer diskwatch.Hook.Store(nil)
		w.app.Restart(0)
		w.wantExecuted(1)
	})
}

func TestStatesThatAreRefused(t *testing.T) {
	for _, anonymous := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "")
			w.app.Anonymous = anonymous
			w.grow("a", "b", "c")
			w.start()
			w.wantExecuted(1)
			w.stop()
			w.newLedger()
			w.grow("x", "y")
			w.start()
			w.wantProblem("ahead of the ledger: its state is at height 3, and the chain ends at 2")
			w.grow("z", "more")
			w.wantProblem("a branch that this peer has given up")
			if r, err := w.runner.Results(t.Context(), 1); !errors.Is(err, ErrPending) {
				t.Errorf("the results of the abandoned branch are served: %+v, %v", r, err)
			}
			w.stop()
			w.openStore()
			w.start()
			w.wantProblem("another network")
			if h := w.app.State().Height; h != 3 {
				t.Errorf("a refused application is at height %d", h)
			}
			w.app.Restart(0)
			w.wantExecuted(1)
		})
	}
}

// The results are lost, as after a restore, and the application has kept its state.
func TestStatesThatAreAdopted(t *testing.T) {
	for _, anonymous := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "")
			w.app.Anonymous = anonymous
			w.grow("a", "b")
			w.start()
			w.wantExecuted(1)
			w.stop()
			w.grow("c")
			w.openStore()
			if anonymous {
				w.cfg.Trust = 1
				w.start()
				w.wantProblem("--app-trust 2")
				w.cfg.Trust = 2
			}
			w.start()
			w.wantExecuted(3)
			w.cfg.Trust = 0
			for _, height := range []uint64{0, 1} { // the replay is interrupted where no record is
				w.stop()
				w.app.Restart(height)
				w.start()
				w.wantExecuted(3)
			}
			w.stop()
			w.openStore()
			w.app.Restart(0)
			w.start()
			w.wantExecuted(1)
		})
	}
}

// The node was killed during Execute of an application that applies a block at once. The parent of that block is pruned.
func TestStateOneAboveTheLastRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.grow("a")
		w.start()
		w.wantExecuted(1)
		w.stop()
		w.grow("b")
		w.must(w.cfg.Ledger.PruneTo(ledger.Keep{Blocks: 1}, time.Now(), 2))
		b, err := w.cfg.Ledger.Block(2)
		w.must(err)
		_, err = w.app.Execute(t.Context(), app.Block{Height: 2, ID: b.ID(), Txs: b.Txs})
		w.must(errors.Join(err, w.app.Commit(t.Context())))
		w.start()
		w.wantProblem("")
		if _, err := w.runner.Results(t.Context(), 2); !errors.Is(err, ErrUnknown) || w.cfg.Ledger.Base() != 2 {
			t.Errorf("the ledger begins at %d, and the results of block 2 are: %v", w.cfg.Ledger.Base(), err)
		}
	})
}

// A check or a query that fails, panics or hangs ends neither the node nor the execution for good.
func TestFaultyReaders(t *testing.T) {
	for name, fault := range map[string]func(context.Context) error{
		"error": func(context.Context) error { return block.ErrExpired },
		"panic": func(context.Context) error { panic("bug \xff") },
		"hang":  func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "")
				w.start()
				w.once("Query", 0, fault)
				if _, _, err := w.runner.Query(t.Context(), t.Context(), app.Query{}, 0); err == nil || strings.Contains(err.Error(), "\xff") {
					t.Errorf("the query returns %v", err)
				}
				w.wantProblem("")
				w.once("Check", 0, fault)
				if _, err := w.runner.Check(t.Context(), w.txs(1, "a")); err == nil || errors.Is(err, block.ErrExpired) {
					t.Errorf("the check returns %v", err)
				}
				w.grow("a")
				time.Sleep(readTimeout)
				w.wantExecuted(1)
			})
		})
	}
}

func TestQueryWaitsForItsHeight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.app.SetHook(func(context.Context, string, uint64) error { time.Sleep(time.Millisecond); return nil })
		w.start()
		var clients sync.WaitGroup
		for height := range uint64(10) {
			clients.Go(func() {
				answer, at, err := w.runner.Query(t.Context(), t.Context(), app.Query{}, height+1)
				if r, _ := w.runner.Record(at); err != nil || at <= height || !reflect.DeepEqual(answer.Data, r.Hash) {
					t.Errorf("a query for height %d has the hash %x and the height %d: %v", height+1, answer.Data, at, err)
				}
			})
		}
		for range 10 {
			w.grow("a")
			time.Sleep(time.Millisecond)
		}
		clients.Wait()
		gone, cancel := context.WithTimeout(t.Context(), time.Microsecond)
		defer cancel()
		w.runner.Query(gone, gone, app.Query{}, 0)
		if _, _, err := w.runner.Query(t.Context(), gone, app.Query{}, 11); !strings.Contains(fmt.Sprint(err), "has not reached 11") {
			t.Errorf("a query for a later height returns %v", err)
		}
		if w.wantExecuted(1); w.runner.Status().Failures > 0 {
			t.Error("a client that gives up counts as a failure of the application")
		}
	})
}

func TestSlowApplicationTakesNoTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.app.SetHook(func(_ context.Context, point string, _ uint64) error {
			if point == "Execute" {
				time.Sleep(900 * time.Millisecond)
			}
			return nil
		})
		w.start()
		synctest.Wait()
		w.grow(strings.Split("abcdefghijkl", "")...)
		w.wantProblem("")
		time.Sleep(maxDelay)
		w.wantProblem("slower than the chain")
		if _, err := w.runner.Check(t.Context(), w.txs(1, "a")); err == nil {
			t.Error("a slow application checks a transaction")
		}
		w.wantExecuted(1)
	})
}

// constant is an application that does nothing but return its outcome.
type constant struct {
	testapp.App
	outcome app.Outcome
}

func (c *constant) Execute(context.Context, app.Block) (app.Outcome, error) { return c.outcome, nil }
func (c *constant) Commit(context.Context) error                            { return nil }

func TestInvalidOutcomes(t *testing.T) {
	for text, o := range map[string]app.Outcome{
		"2 results for 1 transactions": {Results: make([]app.Result, 2)},
		"a hash of 65 bytes":           {Hash: make([]byte, app.MaxHash+1)},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "")
			w.cfg.App = &constant{outcome: o}
			w.grow("a")
			w.start()
			w.wantProblem(text)
		})
	}
}

// BenchmarkRunner measures the runner's own cost for a block: with the sync of its results, and in a replay.
func BenchmarkRunner(b *testing.B) {
	for _, txs := range []int{1, 1000} {
		for _, isReplay := range []bool{false, true} {
			b.Run(fmt.Sprintf("txs=%d/replay=%v", txs, isReplay), func(b *testing.B) {
				w := newWorld(b, b.TempDir())
				o := app.Outcome{Hash: []byte("hash"), Results: make([]app.Result, txs)}
				for i := range o.Results {
					o.Results[i].Data = []byte("sixteen bytes...")
				}
				w.cfg.App = &constant{outcome: o}
				const blocks = 10
				for range blocks {
					w.append(w.txs(txs, "a"))
				}
				r := New(w.cfg)
				b.ReportAllocs()
				for i := uint64(0); b.Loop(); i++ {
					if !isReplay && i%blocks == 0 {
						b.StopTimer()
						w.must(w.cfg.Store.Put(results.AdoptedRecord(0, block.ID{}, nil)))
						b.StartTimer()
					}
					w.must(r.executeNext(b.Context(), 1+i%blocks))
				}
			})
		}
	}
}
