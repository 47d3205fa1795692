package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/app/execution"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// formatChecker follows the rules of ABCI. Like CometBFT's kvstore, it judges a payload by its format alone.
type formatChecker struct {
	testapp.App
	cost     time.Duration // of checking one transaction
	rechecks atomic.Int64
}

func (a *formatChecker) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	time.Sleep(a.cost * time.Duration(len(txs)))
	return a.App.Check(ctx, txs)
}

func (a *formatChecker) Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	a.rechecks.Add(int64(len(txs)))
	return a.Check(ctx, txs)
}

func (a *formatChecker) CheckState() uint64 { return 1 + a.State().Height }

// networkWithAppAt1 has an orderer without an application, and a peer with one.
func networkWithAppAt1(t *testing.T, a app.Application) *testNetwork {
	w := newTestNetwork(t, 2, func(i int, c *node.Config) {
		if c.Memory = ledger.NewMemory(); i == 1 {
			c.App = a
		}
	})
	w.awaitReadyAt(1)
	return w
}

func (w *testNetwork) awaitResult(tx *block.Tx) app.Result {
	w.t.Helper()
	r, _, err := w.nodes[1].Result(w.t.Context(), tx)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// keepSubmitting has another client submit at node i, with a pause after each answer, until stop. That returns what it has got.
func (w *testNetwork) keepSubmitting(i int, pause time.Duration) (stop func() (accepted, refused int, last error)) {
	var accepted, refused int
	var last error
	var isStopped atomic.Bool
	var client sync.WaitGroup
	client.Go(func() {
		for key := sig.Generate(); !isStopped.Load(); time.Sleep(pause) {
			tx := key.SignTx(w.genesis.ID(), block.TxFields{Nonce: uint64(accepted + refused), Expiry: 5000, Payload: []byte("k=v")})
			if verdicts, err := w.nodes[i].Submit(w.t.Context(), []*block.Tx{tx}); err != nil {
				refused, last = refused+1, err
			} else if verdicts[0].Status == mempool.Refused {
				refused, last = refused+1, verdicts[0].Err
			} else {
				accepted++
			}
		}
	})
	return func() (int, int, error) { isStopped.Store(true); client.Wait(); return accepted, refused, last }
}

// A client submits 8,000 transactions that the chain has executed, once, and leaves. Blocks come five times a second.
func TestLargeRepeatedTransactionsKeepNoClientOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &formatChecker{cost: 50 * time.Microsecond}
		w := networkWithAppAt1(t, a)
		defer w.stop()
		var old [8][]*block.Tx
		for i := range old {
			for range 1000 {
				old[i] = append(old[i], w.tx("k=v"))
			}
			w.submit(0, old[i]...)
			w.awaitResult(old[i][999])
		}
		for i := 0; i < len(old); i++ {
			if verdicts, err := w.nodes[1].Submit(t.Context(), old[i]); err != nil || verdicts[0].Status != mempool.Committed {
				t.Fatalf("the first verdict is %v, %v", verdicts[:1], err)
			}
		}
		defer w.keepSubmitting(0, 200*time.Millisecond)()
		time.Sleep(5 * time.Second)
		stop := w.keepSubmitting(1, 200*time.Millisecond)
		time.Sleep(30 * time.Second)
		accepted, refused, last := stop()
		pending, _ := w.nodes[1].Pending()
		if t.Logf("%d accepted, %d rechecks, %d in the pool, readiness: %v", accepted, a.rechecks.Load(), pending, w.nodes[1].Ready()); refused > 0 {
			t.Errorf("another client is refused %d times: %v", refused, last)
		}
	})
}

// A transaction fails in its block, since it has overtaken its predecessor. Somebody repeats its bytes, and is told that it is committed.
func TestRepeatedFailedTransactionTakesNoSequenceNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := networkWithAppAt1(t, new(testapp.Account))
		defer w.stop()
		early, first := w.tx("1"), w.tx("0")
		if w.submit(0, early, first); w.awaitResult(early).Code == 0 || w.awaitResult(first).Code != 0 {
			t.Fatal("want only the second transaction to succeed")
		}
		if verdicts, err := w.nodes[1].Submit(t.Context(), []*block.Tx{early}); err != nil || verdicts[0].Status != mempool.Committed {
			t.Fatalf("the verdicts are %v, %v", verdicts, err)
		}
		for range 20 {
			other := w.tx("of another client")
			w.submit(0, other)
			w.awaitResult(other)
		}
		w.submit(1, w.tx("1"))
	})
}

// One client repeats one request of 1,000 payloads of 3 kB, each of which the application takes a time to refuse.
func TestLargeRefusedBatchKeepsNoClientOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := networkWithAppAt1(t, &formatChecker{cost: 2 * time.Millisecond})
		defer w.stop()
		var batch []*block.Tx
		for range 1000 {
			batch = append(batch, w.tx("refuse"+strings.Repeat("x", 3000)))
		}
		change := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.SetMaxBlockTxs, Value: 50}}}}
		change.Sign(w.sender, w.genesis.ID()) // no administrator
		batch = append(batch, change.Tx(w.sender, w.genesis.ID()))
		var stops []func() (int, int, error)
		for range 4 {
			stops = append(stops, w.keepSubmitting(1, 200*time.Millisecond))
		}
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			w.nodes[1].Submit(t.Context(), batch)
		}
		for _, stop := range stops {
			if accepted, refused, last := stop(); refused > 0 {
				t.Errorf("another client is accepted %d times, and refused %d times: %v", accepted, refused, last)
			}
		}
	})
}

// The context of a large request ends during a unit. All that the application has accepted must reach the pool in its order.
func TestLargeAbandonedRequestKeepsItsOrder(t *testing.T) {
	const before, unit = 2048 + 128, 16 // in the ninth piece
	for range 5 {
		synctest.Test(t, func(t *testing.T) {
			account := new(testapp.Account)
			leaving, leave := context.WithCancel(t.Context())
			defer leave()
			var units atomic.Int64
			account.SetHook(func(_ context.Context, point string, _ uint64) error {
				if point == "Check" && units.Add(1) == before/unit+1 {
					leave()
				}
				return nil
			})
			w := networkWithAppAt1(t, account)
			defer w.stop()
			var txs []*block.Tx
			for i := range before + unit {
				txs = append(txs, w.tx(fmt.Sprint(i)))
			}
			w.nodes[1].Submit(leaving, txs)
			if time.Sleep(10 * time.Second); account.Next() != len(txs) {
				pending, _ := w.nodes[1].Pending()
				waiting, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				r, height, err := w.nodes[1].Result(waiting, txs[before])
				t.Errorf("%d of %d have succeeded, and %d are pending; the next has %q at height %d (%v)", account.Next(), len(txs), pending, r.Log, height, err)
			}
		})
	}
}

// One request has 5,000 valid transactions, whose checks take a second together. Blocks come five times a second.
func TestLargeValidBatchOnABusyChainKeepsNoClientOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &formatChecker{cost: 200 * time.Microsecond}
		w := networkWithAppAt1(t, a)
		defer w.stop()
		var batch []*block.Tx
		for range 5000 {
			batch = append(batch, w.tx("k=v"))
		}
		defer w.keepSubmitting(0, 200*time.Millisecond)()
		stop, begun := w.keepSubmitting(1, 200*time.Millisecond), time.Now()
		verdicts, err := w.nodes[1].Submit(t.Context(), batch)
		if i := slices.IndexFunc(verdicts, func(v mempool.Verdict) bool { return v.Status == mempool.Refused }); i >= 0 || err != nil {
			t.Errorf("after %v and %d rechecks, the batch is refused from transaction %d on (%v)", time.Since(begun), a.rechecks.Load(), i, err)
		}
		if accepted, refused, last := stop(); refused > 0 {
			t.Errorf("another client is accepted %d times, and refused %d times: %v", accepted, refused, last)
		}
	})
}

// serialApp holds one lock during each call, and for each transaction of a check, as CometBFT's server does. A query or a payload that
// begins with a duration, such as "2s", takes that long, and Check then rejects the payload. Queries time out, as with abci.Client.
type serialApp struct {
	testapp.App
	lock chan struct{} // a mutex would stop virtual time
}

func newSerialApp() *serialApp {
	a := &serialApp{lock: make(chan struct{}, 1)}
	a.SetHook(func(context.Context, string, uint64) error { a.spend(nil); return nil })
	return a
}

func (a *serialApp) spend(text []byte) (isCostly bool) {
	a.lock <- struct{}{}
	defer func() { <-a.lock }()
	first, _, _ := strings.Cut(string(text), " ")
	cost, err := time.ParseDuration(first)
	time.Sleep(max(cost, 100*time.Microsecond))
	return err == nil
}

func (a *serialApp) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	list := make([]app.Result, len(txs))
	for i, t := range txs {
		if a.spend(t.Payload) {
			list[i].Code = testapp.CodeRefused
		}
	}
	return list, nil
}

func (a *serialApp) Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	return a.Check(ctx, txs)
}

func (a *serialApp) CheckState() uint64 { return 1 + a.State().Height }

func (a *serialApp) Query(ctx context.Context, q app.Query) (app.Result, error) {
	answered := make(chan bool, 1)
	go func() { answered <- a.spend(q.Data) }()
	select {
	case <-answered:
		return app.Result{}, nil
	case <-ctx.Done():
		return app.Result{}, ctx.Err()
	}
}

// One client keeps 40 costly requests running. Another submits and queries four times a second, and waits for about one of them.
func TestLargeClientsTakeTurns(t *testing.T) {
	for name, c := range map[string]struct {
		payload, query string
		call           time.Duration
	}{
		"checks":  {payload: "10ms", call: 160 * time.Millisecond},
		"queries": {query: "900ms", call: 900 * time.Millisecond},
		// Together they exceed the admission window.
		"large checks": {payload: "10ms " + strings.Repeat("x", 8000), call: 160 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := networkWithAppAt1(t, newSerialApp())
				defer w.stop()
				var txs []*block.Tx
				for range 16 {
					txs = append(txs, w.tx(c.payload))
				}
				greedy, stop := context.WithCancel(execution.WithClient(t.Context(), "greedy"))
				var callers, rounds sync.WaitGroup
				for range 40 {
					callers.Go(func() {
						for ; greedy.Err() == nil; time.Sleep(100 * time.Millisecond) {
							if c.query != "" {
								w.nodes[1].Query(greedy, app.Query{Data: []byte(c.query)}, 0)
							} else {
								w.nodes[1].Submit(greedy, txs)
							}
						}
					})
				}
				failures := make(chan error, 100)
				for range cap(failures) / 2 {
					time.Sleep(250 * time.Millisecond)
					tx, begun := w.tx("k=v"), time.Now()
					judge := func(what string, err error) {
						testkit.AtMost(t, "time of a "+what, time.Since(begun), c.call+300*time.Millisecond)
						if err != nil {
							failures <- fmt.Errorf("a %s has failed: %w", what, err)
						}
					}
					rounds.Go(func() {
						verdicts, err := w.nodes[1].Submit(t.Context(), []*block.Tx{tx})
						if err == nil {
							err = verdicts[0].Err
						}
						judge("submission", err)
					})
					rounds.Go(func() { _, _, err := w.nodes[1].Query(t.Context(), app.Query{}, 0); judge("query", err) })
				}
				if rounds.Wait(); len(failures) > 0 {
					t.Errorf("%d of %d calls fail or are late, as in: %v", len(failures), cap(failures), <-failures)
				}
				if err := w.nodes[1].Ready(); err != nil {
					t.Error(err)
				}
				stop()
				callers.Wait()
				time.Sleep(time.Second)
			})
		})
	}
}

// A query holds the application's lock for a minute.
func TestHangingQueryIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(testkit.Buffer)
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) {
			c.App, c.Logger = newSerialApp(), slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		defer w.stop()
		w.awaitReadyAt(0)
		before := len(log.String())
		w.nodes[0].Query(t.Context(), app.Query{Data: []byte("1m")}, 0)
		w.awaitProblem(0, 6*time.Second, "has not returned from Query")
		w.awaitReadyAt(0)
		w.commit(0, w.tx("k=v"), time.Second)
		if _, _, err := w.nodes[0].Query(t.Context(), app.Query{}, 1); err != nil {
			t.Error(err)
		}
		got := log.String()[before:]
		if strings.Count(got, `msg="the application`)+strings.Count(got, `msg="a check`) != 1 || !strings.Contains(got, "from Query") || !strings.Contains(got, "restart") {
			t.Errorf("want one warning with the cause and the remedy:\n%s", got)
		}
	})
}
