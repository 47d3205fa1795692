package api

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb"
)

// delayed is an application that has executed all blocks from a time on. Transactions at odd indexes fail.
type delayed struct {
	executed
	until time.Time
}

func (a delayed) Results(ctx context.Context, _ uint64) (BlockResults, error) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Until(a.until)):
	}
	if time.Now().Before(a.until) {
		return BlockResults{Execution: ExecutionPending}, nil
	}

	of := func(index int) *apipb.TxResult { return &apipb.TxResult{Code: uint32(index % 2)} }
	return BlockResults{Execution: ExecutionDone, Hash: []byte{0xab}, Of: of}, nil
}

func TestStreamsWaitForResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) {
			c.Listener = NewMemory()
			c.App = delayed{until: time.Now().Add(heartbeatInterval * 3 / 2)}
		})
		w.grow(w.tx("a"), w.tx("b"), w.tx("c"))

		w.wantTxLines("from=1", "1 0=a 1=b 2=c")
		w.wantTxLines("from=1&results=true", "0", "1 0=a(0) 1=b(1) 2=c(0)")
		w.wantTxLines("from=1&successful=true", "1 0=a(0) 2=c(0)")
		w.wantTxLines("from=1&successful=true&prefix=b", "1")
		w.wantStream("/v1/blocks?to=1&results=true", http.StatusOK, `{"code":1,`, `"app_hash":"ab"`)
	})
}

// crashed is an application that does not work.
type crashed struct{ executed }

func (crashed) Results(context.Context, uint64) (BlockResults, error) {
	return BlockResults{Execution: ExecutionPending}, nil
}

func TestStreamsEndRatherThanOmitResults(t *testing.T) {
	for _, test := range []struct {
		app    Application
		status int
		words  string
	}{
		{nil, http.StatusBadRequest, "has no application"},
		{diverged{}, http.StatusOK, "does not have the results of block 1"},
		{crashed{}, http.StatusOK, `"unavailable"`},
	} {
		w := newWorld(t, func(c *Config) { c.App = test.app })
		w.grow(w.tx("a"))
		for _, query := range []string{"txs?results=true", "txs?successful=true", "blocks?results=true"} {
			w.wantStream("/v1/"+query+"&from=1", test.status, test.words)
		}
	}
}
