package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/app/execution"
	"grapevine/internal/client/apicall"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/proof"
)

// overloadedWorld is a world in virtual time with a backlog in its pool, whose processors are always busy.
type overloadedWorld struct {
	*world
	memory    *Memory
	overloads atomic.Int64
	requests  sync.WaitGroup
	accepted  atomic.Int64
}

func newOverloadedWorld(t *testing.T, edits ...func(*Config)) *overloadedWorld {
	return newBusyWorld(t, 1024, 1, edits...)
}

// newBusyWorld returns such a world with any pool, whose transactions have waited for a second.
func newBusyWorld(t *testing.T, pendingTxs, payloadBytes int, edits ...func(*Config)) *overloadedWorld {
	w := &overloadedWorld{memory: NewMemory()}
	w.world = newWorld(t, func(c *Config) {
		c.Listener = w.memory
		c.OnOverload = func() { w.overloads.Add(1) }
		c.isProcessorBusy = func() bool { return true }
		c.ProveResult = func(context.Context, ledger.Place) (*proof.Result, error) { return nil, execution.ErrUnknown }
		c.ProveState = func(context.Context, uint64) (*proof.Result, error) { return nil, execution.ErrUnknown }
		for _, edit := range edits {
			edit(c)
		}
	})
	w.fillPool(pendingTxs, payloadBytes)
	time.Sleep(time.Second) // virtual: the pool ages
	t.Cleanup(w.requests.Wait)
	return w
}

// fillPool adds transactions as if neighbours had sent them.
func (w *overloadedWorld) fillPool(count, payloadBytes int) {
	for range count {
		w.cfg.Pool.Offer(time.Now(), []*block.Tx{w.tx(strings.Repeat("x", payloadBytes))})
	}
	if got, _, _ := w.cfg.Pool.Pending(); got != count {
		w.t.Fatalf("the pool has taken %d of %d transactions", got, count)
	}
}

// flood begins submissions on a new connection, each of which takes a whole turn. It returns their client.
func (w *overloadedWorld) flood(count int) *Client {
	client := w.memory.Client()
	w.t.Cleanup(client.Close)
	for range count {
		tx := w.tx(strings.Repeat("x", 3000))
		w.requests.Go(func() {
			verdicts, err := client.Submit(w.t.Context(), tx)
			if err == nil && verdicts[0].Status != StatusRefused {
				w.accepted.Add(1)
			}
		})
		synctest.Wait()
	}
	return client
}

// Seven peers that just keep up with 13 Mbit/s have such pools, and are always busy.
func TestFewLargeTransactionsAreNoBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 20
		w := newBusyWorld(t, 500, 8000)
		w.flood(count)
		if got := w.accepted.Load(); got != count {
			t.Errorf("%d of %d submissions are accepted at once", got, count)
		}
	})
}

func TestOverloadedNodeLeavesRequestsInTheSocketsAndAnswersProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, start := newOverloadedWorld(t), time.Now()
		client := w.flood(1)
		for _, count := range []int{42, 42, 43} { // just enough for a long queue
			w.flood(count)
		}

		for _, path := range []string{"/healthz", "/readyz", "/v1/status"} {
			status, body := w.get(path)
			w.want(path, status, body, http.StatusOK)
		}
		if time.Since(start) > 0 || w.accepted.Load() > 0 {
			t.Errorf("the probes take %v, and %d submissions have not waited", time.Since(start), w.accepted.Load())
		}

		if _, err := client.NotReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		if time.Since(start) == 0 {
			t.Error("a connection is read while its submission waits in a long queue")
		}

		// Let the requests finish. Cancelling them would block on the HTTP/2 client's write mutex, which stops synctest's clock.
		w.requests.Wait()
	})
}

func TestSubmissionWithoutATurnIsRefusedAsBusyUnlessCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t)
		old, fresh := w.tx("old"), w.tx("fresh")
		w.grow(old)

		// The patience ends in the middle of another submission's turn.
		w.flood(1)
		time.Sleep(50 * time.Millisecond) // virtual
		verdicts, err := w.flood(50).Submit(t.Context(), old, fresh)
		if err != nil {
			t.Fatal(err)
		}
		isBusy := verdicts[1].Code == string(refusal.Busy) && !w.cfg.Pool.Has(fresh.ID())
		if verdicts[0].Status != StatusCommitted || !isBusy {
			t.Errorf("the verdicts are %v, want committed and busy", verdicts)
		}
		if w.overloads.Load() == 0 {
			t.Error("the overload is not reported")
		}
	})
}

// timeOf returns how long a page takes on a new connection, beside a number of submissions that have just arrived.
func (w *overloadedWorld) timeOf(path string, submissions, wantStatus int) time.Duration {
	w.t.Helper()
	w.flood(submissions)
	defer w.requests.Wait()

	start := time.Now()
	status, body := w.get(path)
	w.want(path, status, body, wantStatus)
	return time.Since(start)
}

// oneTurn is how long a submission of flood waits for the processor.
const oneTurn = 200 * time.Millisecond

func TestCostlyReadsTakeATurnOnlyWhileSubmissionsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t)
		tx := w.tx("old")
		w.grow(tx)

		id := tx.ID().String()
		for _, c := range []struct {
			path   string
			status int
			want   time.Duration
		}{
			{"/v1/blocks/1", http.StatusOK, oneTurn},
			{"/v1/txs/" + id + "/proof", http.StatusOK, oneTurn},
			{"/v1/txs/" + id + "/result-proof", http.StatusNotFound, oneTurn},
			{"/v1/blocks/1/certificate", http.StatusNotFound, oneTurn},
			{"/v1/txs/" + id, http.StatusOK, 0}, // clients wait for their commits so
			{"/v1/rules", http.StatusOK, 0},
		} {
			if got := w.timeOf(c.path, 0, c.status); got > 0 {
				t.Errorf("%s takes %v without submissions", c.path, got)
			}
			if got := w.timeOf(c.path, 5, c.status); got != c.want {
				t.Errorf("%s takes %v beside submissions, want %v", c.path, got, c.want)
			}
		}
	})
}

func TestRulesWithChangesTakeATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t, withAdministrator(t))
		w.change(members(1, 1)...)
		if got := w.timeOf("/v1/rules", 5, http.StatusOK); got != oneTurn {
			t.Errorf("the rules take %v, want one turn", got)
		}
	})
}

func TestSnapshotTakesATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t)
		w.grow(w.tx("old"))
		node := apicall.Of(w.flood(0))
		w.flood(5)

		start := time.Now()
		testkit.Must(apicall.Call(t.Context(), node, node.RPC.GetSnapshot, &apipb.GetSnapshotRequest{Height: 1}))
		if got := time.Since(start); got != oneTurn {
			t.Errorf("the snapshot takes %v, want one turn", got)
		}
		w.requests.Wait()
	})
}

// timeAmongArrivals returns how long a page takes while a submission arrives in the middle of each turn. So each turn of the page
// follows exactly one submission.
func (w *overloadedWorld) timeAmongArrivals(path string) (took time.Duration) {
	w.flood(1)
	w.requests.Go(func() {
		start := time.Now()
		status, body := w.get(path)
		w.want(path, status, body, http.StatusOK)
		took = time.Since(start)
	})

	time.Sleep(oneTurn / 2) // virtual
	for range 3 {
		w.flood(1)
		time.Sleep(oneTurn)
	}
	w.requests.Wait()
	return took
}

func TestStreamsTakeTurnsOnlyForBlocksOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t)
		const small = 20 // more than a stream reads in one turn, and fewer than in two
		for range small {
			w.grow(w.tx("old"))
		}
		large := strings.Repeat("x", 65_000)
		for w.cfg.Ledger.Recent(small) != nil {
			var txs []*block.Tx
			for range 60 {
				txs = append(txs, w.tx(large))
			}
			w.grow(txs...)
		}
		tip := w.grow(w.tx("new")).Height

		for _, stream := range []string{"/v1/blocks", "/v1/txs"} {
			for query, want := range map[string]time.Duration{
				fmt.Sprintf("?from=1&to=%d", small):     2 * oneTurn,
				fmt.Sprintf("?from=%d&to=%d", tip, tip): 0,
			} {
				if got := w.timeAmongArrivals(stream + query); got != want {
					t.Errorf("%s%s takes %v, want %v", stream, query, got, want)
				}
			}
		}
	})
}

func TestIDsShareOneTurnForTheirReadsOfTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t)
		committed, pending := w.tx("old"), w.tx("new")
		w.grow(committed)
		w.submit(t.Context(), []*block.Tx{pending})
		node := apicall.Of(w.flood(0))

		for tx, want := range map[*block.Tx]time.Duration{committed: oneTurn, pending: 0} {
			// The malformed ID ends the request before the turn of its submission.
			ids := append(slices.Repeat([]string{tx.ID().String()}, maxSubmitIDs-1), "malformed")
			w.flood(5)

			start := time.Now()
			_, err := apicall.Call(t.Context(), node, node.RPC.SubmitTxs, &apipb.SubmitTxsRequest{Ids: ids})
			if got := time.Since(start); got != want || connect.CodeOf(err) != connect.CodeInvalidArgument {
				t.Errorf("the IDs of %q take %v, want %v; the error is %v", tx.Payload, got, want, err)
			}
			w.requests.Wait()
		}
	})
}

func TestShutdownAnswersWaitingSubmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 50
		w := newOverloadedWorld(t)
		w.flood(count)

		w.stop()
		w.requests.Wait()
		if got := w.accepted.Load(); got != count {
			t.Errorf("%d of %d submissions are accepted", got, count)
		}
	})
}
