package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/client"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

// application executes each block of a ledger at once, up to a limit. A result has the height in its log.
type application struct {
	ledger *ledger.Ledger
	limit  atomic.Uint64
	hangs  atomic.Bool  // Results waits at the limit, instead of reporting a failure
	failed atomic.Int32 // the number of queries with the path "fail"
}

func newApplication(l *ledger.Ledger) *application {
	a := &application{ledger: l}
	a.limit.Store(block.MaxHeight)
	return a
}

func (a *application) Status() *apipb.AppStatus {
	return &apipb.AppStatus{Height: min(a.ledger.Tip().Height, a.limit.Load())}
}

func (a *application) Query(_, _ context.Context, q app.Query, minHeight uint64) (*apipb.QueryResponse, error) {
	if q.Path == "fail" {
		a.failed.Add(1)
		return nil, queryPanic{}
	}
	if a.Status().Height < minHeight {
		return nil, errors.New("the application is behind")
	}
	return &apipb.QueryResponse{Height: a.Status().Height}, nil
}

func (a *application) Results(ctx context.Context, height uint64) (api.BlockResults, error) {
	if a.Status().Height < height {
		if a.hangs.Load() {
			<-ctx.Done()
		}
		return api.BlockResults{Execution: api.ExecutionPending}, nil
	}
	return api.BlockResults{Execution: api.ExecutionDone, Of: func(int) *apipb.TxResult { return &apipb.TxResult{Code: 3, Log: fmt.Sprint(height)} }}, nil
}

func networkWithApps(t *testing.T, names ...string) *network {
	n := newNetwork(t, "test")
	n.withApps = true
	for _, name := range names {
		n.add(name)
	}
	return n
}

func TestQueriesNeverGoBackInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := networkWithApps(t, "a", "behind", "c")
		n.peers["behind"].app.limit.Store(0)
		writer, reader := n.client("a", "behind", "c"), n.client("a", "behind", "c")
		testkit.Must(writer.Submit(t.Context(), []byte("k=v")))
		testkit.Must(reader.Query(t.Context(), client.Query{}))
		n.set("a", (*peer).kill)
		for name, c := range map[string]*client.Client{"writer": writer, "reader": reader} {
			if answer, err := c.Query(t.Context(), client.Query{}); err != nil || answer.Height != 1 {
				t.Errorf("the %s has got %+v, %v, want height 1", name, answer, err)
			}
		}
		if answer, err := n.client("behind", "c").Query(t.Context(), client.Query{MinHeight: 1}); err != nil || answer.Height != 1 {
			t.Errorf("with MinHeight: got %+v, %v", answer, err)
		}
	})
}

type queryPanic struct{}

func (queryPanic) Error() string         { return "Query panics" }
func (queryPanic) CausedByRequest() bool { return true }

func TestFailedQueryIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := networkWithApps(t, "a", "b")
		_, err := n.client("a", "b").Query(t.Context(), client.Query{Path: "fail"})
		if asked := n.peers["a"].app.failed.Load() + n.peers["b"].app.failed.Load(); err == nil || asked != 1 {
			t.Errorf("after %d attempts the error is %v", asked, err)
		}
	})
}

func TestResultComesFromAPeerThatHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := networkWithApps(t, "behind", "b")
		n.withApps = false
		n.add("without")
		n.peers["behind"].app.limit.Store(0)
		if r, err := n.client("without", "behind", "b").Submit(t.Context(), nil); err != nil || !r.Executed || r.Code != 3 || r.Log != "1" {
			t.Errorf("got %+v, %v", r, err)
		}
		if r, err := n.client("without", "behind").Submit(t.Context(), nil); !errors.Is(err, client.ErrNoResult) || r.Executed || r.Height != 2 {
			t.Errorf("if no peer has executed it: got %+v, %v", r, err)
		}
	})
}
