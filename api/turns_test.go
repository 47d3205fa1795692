package api

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/text/refusal"
)

// overloadedWorld is a world in virtual time with a backlog in its pool, whose processors are always busy.
type overloadedWorld struct {
	*world
	memory    *Memory
	overloads atomic.Int64
	requests  sync.WaitGroup
	accepted  atomic.Int64
}

func newOverloadedWorld(t *testing.T) *overloadedWorld {
	w := &overloadedWorld{memory: NewMemory()}
	w.world = newWorld(t, func(c *Config) {
		c.Listener = w.memory
		c.OnOverload = func() { w.overloads.Add(1) }
		c.isProcessorBusy = func() bool { return true }
	})
	for range 16 {
		w.submit(t.Context(), []*block.Tx{w.tx(strings.Repeat("x", 40_000))})
	}
	time.Sleep(time.Second) // virtual: the pool ages
	t.Cleanup(w.requests.Wait)
	return w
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

func TestReadOfABlockTakesATurnOnlyWhileSubmissionsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOverloadedWorld(t)
		w.grow(w.tx("old"))

		for _, submissions := range []int{0, 5} {
			w.flood(submissions)
			start := time.Now()
			status, body := w.get("/v1/blocks/1")
			w.want("the block", status, body, http.StatusOK)

			if accepted := w.accepted.Load(); (time.Since(start) > 0) != (submissions > 0) || accepted > 1 {
				t.Errorf("beside %d submissions, the read takes %v, and %d go first", submissions, time.Since(start), accepted)
			}
		}
		w.requests.Wait()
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
