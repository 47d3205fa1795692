package clientsuite

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/internal/test/testkit"
)

// patience is that of the Go clients in this file, which run in virtual time.
const patience = 10 * time.Second

// slowPeer is a fake peer with a slow application. It commits transactions immediately, and executes them serially. While too
// many await execution, it refuses new ones as busy.
type slowPeer struct {
	apipbconnect.UnimplementedNodeHandler
	each, backlog time.Duration

	mu         sync.Mutex // guards all below
	executedAt map[block.ID]time.Time
	idleAt     time.Time
	requests   int
}

func (p *slowPeer) GetStatus(context.Context, *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	return connect.NewResponse(&apipb.GetStatusResponse{GenesisId: block.ID{1}.String(), App: &apipb.AppStatus{}, PromptRefusals: true}), nil
}

func (p *slowPeer) SubmitTxs(_ context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	var ids []block.ID
	for _, raw := range req.Msg.Txs {
		ids = append(ids, sha256.Sum256(raw))
	}
	for _, text := range req.Msg.Ids {
		ids = append(ids, testkit.Must(block.ParseID(text)))
	}

	var times []time.Time
	var needed time.Duration
	wait := time.Duration(req.Msg.GetWait())
	for _, id := range ids {
		at := p.take(id)
		times = append(times, at)
		needed = max(needed, time.Until(at))
		if at.IsZero() && req.Msg.GetPromptRefusals() {
			wait = 0
		}
	}
	time.Sleep(min(wait, needed))

	res := &apipb.SubmitTxsResponse{}
	for _, at := range times {
		res.Verdicts = append(res.Verdicts, verdictFor(at))
	}
	return connect.NewResponse(res), nil
}

func (p *slowPeer) GetTx(_ context.Context, req *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	at := p.take(testkit.Must(block.ParseID(req.Msg.Id)))
	time.Sleep(min(time.Duration(req.Msg.GetWait()), time.Until(at)))
	v := verdictFor(at)
	return connect.NewResponse(&apipb.GetTxResponse{Status: v.Status, Height: v.Height, Result: v.Result, Execution: v.Execution}), nil
}

// take returns when a transaction is executed, or zero if it is refused.
func (p *slowPeer) take(id block.ID) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	ahead := max(time.Until(p.idleAt), 0)
	if p.executedAt[id].IsZero() && ahead < p.backlog {
		p.idleAt = time.Now().Add(ahead + p.each)
		p.executedAt[id] = p.idleAt
	}
	return p.executedAt[id]
}

func verdictFor(executedAt time.Time) *apipb.TxVerdict {
	switch {
	case executedAt.IsZero():
		return &apipb.TxVerdict{Status: api.StatusRefused, Code: "busy", Retry: true}
	case executedAt.After(time.Now()):
		return &apipb.TxVerdict{Status: api.StatusCommitted, Height: 1, Execution: api.ExecutionPending}
	}
	return &apipb.TxVerdict{Status: api.StatusCommitted, Height: 1, Execution: api.ExecutionDone, Result: &apipb.TxResult{}}
}

// serve starts the peer, and returns its client.
func (p *slowPeer) serve(t *testing.T) *client.Client {
	p.executedAt = map[block.ID]time.Time{}
	_, handler := apipbconnect.NewNodeHandler(p, connect.WithCompressMinBytes(1<<30))
	server := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.requests++
		p.mu.Unlock()
		time.Sleep(10 * time.Millisecond) // without a delay, the scheduler would decide whether requests overlap
		handler.ServeHTTP(w, r)
	})}
	server.Protocols.SetUnencryptedHTTP2(true)
	memory := api.NewMemory()
	go server.Serve(memory)

	c := testkit.Must(client.New(client.Config{Peers: []string{"localhost"}, Key: sig.Generate(), Patience: patience, Dial: memory.DialContext}))
	t.Cleanup(func() {
		c.Close()
		server.Close()
	})
	return c
}

func TestConcurrentCallsLastWhileThePeerCommits(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		calls         int
		each, backlog time.Duration
		want          string
		within        time.Duration
		requests      int
	}{
		"busy":            {800, 25 * time.Millisecond, 3 * time.Second, "ok", 25 * time.Second, 400},
		"long backlog":    {800, 25 * time.Millisecond, time.Hour, "ok", 22 * time.Second, 100},
		"few slow calls":  {5, patience / 2, time.Hour, "ok", 3 * patience, 100},
		"commits nothing": {400, 0, 0, "Refused", patience + time.Second, 800},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &slowPeer{each: c.each, backlog: c.backlog}
				cl, start := p.serve(t), time.Now()

				errs := make([]error, c.calls)
				var calls sync.WaitGroup
				for i := range errs {
					calls.Go(func() { _, errs[i] = cl.Submit(t.Context(), nil) })
				}
				calls.Wait()

				for _, err := range errs {
					if classify(reply{}, err).Outcome != c.want {
						t.Fatalf("got %v, want %s", err, c.want)
					}
				}
				if time.Since(start) > c.within || p.requests > c.requests {
					t.Errorf("%d requests in %v, want at most %d in %v", p.requests, time.Since(start), c.requests, c.within)
				}
			})
		})
	}
}

func TestListAwaitsLateResultsInFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &slowPeer{each: 200 * time.Millisecond, backlog: time.Hour}
		_, err := p.serve(t).SubmitAll(t.Context(), make([][]byte, 100))
		if err != nil || p.requests > 10 {
			t.Errorf("got %v after %d requests, want success after at most 10", err, p.requests)
		}
	})
}

func TestListWithoutResultsKeepsItsPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &slowPeer{each: time.Hour, backlog: 24 * time.Hour}
		start := time.Now()
		receipts, err := p.serve(t).SubmitAll(t.Context(), make([][]byte, 5))

		incomplete, isIncomplete := errors.AsType[*client.IncompleteError](err)
		if !isIncomplete || !errors.Is(incomplete.Errors[4], client.ErrNoResult) || receipts[4].Height != 1 || time.Since(start) > 2*patience {
			t.Errorf("got %+v, %v after %v", receipts[4], err, time.Since(start))
		}
	})
}
