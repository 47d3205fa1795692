package api

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/execution"
	"grapevine/mempool"
)

// executed is an application that has executed the first block, and executes later ones for whoever waits.
type executed struct{}

func (executed) Status() *apipb.AppStatus { return &apipb.AppStatus{Height: 1, Hash: "ab"} }

func (executed) Query(_, _ context.Context, q app.Query, minHeight uint64) (*apipb.QueryResponse, error) {
	switch {
	case minHeight > 1:
		return nil, errors.New("has not reached")
	case q.Path == "large":
		q.Data = make([]byte, app.MaxAnswer+1)
	}
	return &apipb.QueryResponse{Height: 1, Log: q.Path, Data: q.Data}, nil
}

func (executed) Results(ctx context.Context, height uint64) (BlockResults, error) {
	if height > 1 && ctx.Err() != nil {
		return BlockResults{Execution: ExecutionPending}, nil
	}
	return BlockResults{Execution: ExecutionDone, Hash: []byte{0xab}, Of: func(index int) *apipb.TxResult {
		return &apipb.TxResult{Code: uint32(10*height) + uint32(index)}
	}}, nil
}

func TestResultsAndQueries(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		submit := c.Submit
		c.App, c.Submit = executed{}, func(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
			if string(txs[0].Payload) == "refuse" {
				return []mempool.Verdict{{Status: mempool.Refused, Err: &app.Refusal{Result: app.Result{Code: 7, Log: "no"}}}}, nil
			}
			return submit(ctx, txs)
		}
	})
	first, second := w.tx("first"), w.tx("second")
	w.grow(w.tx("other"), first)
	w.grow(second)
	for _, test := range []struct {
		path   string
		status int
		part   string
	}{
		{"/v1/status", http.StatusOK, `"app":{"height":1,"hash":"ab"`},
		{"/v1/txs/" + first.ID().String(), http.StatusOK, `"result":{"code":11,"log":"","data":"","truncated":false},"execution":"executed"`},
		{"/v1/txs/" + second.ID().String(), http.StatusOK, `"known_to":0,"execution":"pending"`},
		{"/v1/txs/" + second.ID().String() + "?wait=1m", http.StatusOK, `"result":{"code":20`},
		{"/v1/blocks/1?results=true&txs=none", http.StatusOK, `"truncated":false},{"code":11,"log":"","data":"","truncated":false}],"app_hash":"ab"`},
		{"/v1/blocks/2?results=true", http.StatusOK, `"results":[]}`},
		{"/v1/query?path=%2Fp&data=hi&min_height=1&wait=0s", http.StatusOK, `{"height":1,"code":0,"log":"/p","data":"aGk="}`},
		{"/v1/query?min_height=2", http.StatusServiceUnavailable, "has not reached"},
		{"/v1/query?wait=2m", http.StatusBadRequest, "wait is 2m"},
		{"/v1/query?height=2", http.StatusBadRequest, "min_height"},
		{"/v1/query?path=%ff", http.StatusBadRequest, "want UTF-8"},
		{"/v1/query?path=large", http.StatusBadRequest, "query less at once"},
	} {
		status, body := w.get(test.path)
		w.want(test.path, status, body, test.status, test.part)
	}
	status, body := w.post("/v1/query", `{"data":"aGk="}`)
	w.want("a posted query", status, body, http.StatusOK, `"data":"aGk="`)

	c := Dial(w.server.Addr())
	defer c.Close()
	if v, err := c.WithWait(maxWait).Submit(t.Context(), first, second); err != nil || v[0].Result.GetCode() != 11 || v[1].Result.GetCode() != 20 {
		t.Errorf("the verdicts are %v, %v", v, err)
	}
	if v, err := c.Submit(t.Context(), w.tx("refuse")); err != nil || v[0].Code != "rejected" || v[0].Result.GetCode() != 7 {
		t.Errorf("the verdict is %v, %v", v, err)
	}
}

// diverged is an application that has only its hashes to offer.
type diverged struct{ executed }

func (diverged) Results(context.Context, uint64) (BlockResults, error) {
	return BlockResults{Execution: ExecutionUnknown, Hash: []byte{0xcd}}, nil
}

func TestHashWithoutResults(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.App = diverged{} })
	w.grow(w.tx("disputed"))
	status, body := w.get("/v1/blocks/1?results=true&txs=none")
	w.want("a block", status, body, http.StatusOK, `"results":[],"app_hash":"cd"`)
}

func TestQueryWithoutApplication(t *testing.T) {
	w := newWorld(t, nil)
	status, body := w.get("/v1/query")
	w.want("a query", status, body, http.StatusBadRequest, "this node has no application")
}

// wordy is an application whose second result in a block needs more memory than the node has for requests.
type wordy struct{ executed }

func (wordy) Results(context.Context, uint64) (BlockResults, error) {
	return BlockResults{Execution: ExecutionDone, Of: func(index int) *apipb.TxResult {
		return &apipb.TxResult{Data: make([]byte, index*maxRequestMemory/resultByteCost)}
	}}, nil
}

func TestVerdictsWhoseResultsDoNotFit(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.App = wordy{} })
	first, second := w.tx("first"), w.tx("second")
	w.grow(first, second)
	c := Dial(w.server.Addr())
	defer c.Close()
	v, err := c.WithWait(maxWait).Submit(t.Context(), first, second)
	if err != nil || v[0].Execution != ExecutionDone || v[1].Height != 1 || v[1].Execution != ExecutionPending {
		t.Errorf("the verdicts are %v, %v", v, err)
	}
}

// naming answers a query with the name of its client.
type naming struct{ executed }

func (naming) Query(ctx, _ context.Context, _ app.Query, _ uint64) (*apipb.QueryResponse, error) {
	return &apipb.QueryResponse{Log: execution.ClientOf(ctx)}, nil
}

func TestClientWithoutCredentialsIsItsAddress(t *testing.T) {
	far := &farListener{Memory: NewMemory()}
	w := newWorld(t, func(c *Config) { c.Listener, c.Public, c.App = far, true, naming{} })
	w.dial = far.DialContext
	for from, client := range map[string]string{"192.0.2.1:1": "192.0.2.1", "192.0.2.2:1": "192.0.2.2", "[2001:db8::7]:1": "2001:db8::"} {
		far.from.Store(&from)
		w.client = w.newClient(nil)
		status, body := w.get("/v1/query")
		w.want(from, status, body, http.StatusOK, `"log":"`+client+`"`)
	}
}
