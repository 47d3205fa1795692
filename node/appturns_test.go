package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/execution"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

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
						if took := time.Since(begun); err != nil || took > c.call+300*time.Millisecond {
							failures <- fmt.Errorf("a %s has taken %v: %v", what, took, err)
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
