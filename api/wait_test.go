package api

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/block"
	"grapevine/internal/client/apicall"
)

// waitingClient returns a client of a world in virtual time, which waits for 10 s.
func (w *world) waitingClient() *Client {
	c := w.cfg.Listener.(*Memory).Client()
	w.t.Cleanup(c.Close)
	return c.WithWait(10 * time.Second)
}

func TestSubmitWaits(t *testing.T) {
	for name, c := range map[string]struct {
		after func(w *world, a, b *block.Tx) // a second after the submission
		took  time.Duration
		want  string // of a, a forged one, b and one that was committed before
	}{
		"two blocks": {func(w *world, a, b *block.Tx) { w.grow(w.tx("x"), b); time.Sleep(time.Second); w.grow(a) },
			2 * time.Second, "committed 3 0, refused 0 0, committed 2 1, committed 1 0, "},
		"time-out": {func(w *world, _, b *block.Tx) { w.grow(b) },
			10 * time.Second, "accepted 0 0, refused 0 0, committed 2 0, committed 1 0, "},
		"expired": {func(w *world, a, _ *block.Tx) {
			w.grow(a)
			synctest.Wait()
			w.cfg.Pool.Committed(time.Now(), 1000, nil)
		},
			time.Second + poolCheckInterval, "committed 2 0, refused 0 0, accepted 0 0, committed 1 0, "},
		"the node stops": {func(w *world, _, _ *block.Tx) { w.server.stop() },
			time.Second, "accepted 0 0, refused 0 0, accepted 0 0, committed 1 0, "},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, nil, func(w *world) {
				a, b, earlier := w.tx("a"), w.tx("b"), w.tx("earlier")
				w.grow(earlier)
				time.AfterFunc(time.Second, func() { c.after(w, a, b) })
				begun := time.Now()
				verdicts, err := w.waitingClient().Submit(w.t.Context(), a, a.TxFields.WithSignature(block.Signature{}), b, earlier)
				got := ""
				for _, v := range verdicts {
					got += fmt.Sprintf("%s %d %d, ", v.Status, v.Height, v.Index)
				}
				if took := time.Since(begun); err != nil || got != c.want || took != c.took {
					w.t.Errorf("after %v: %s%v; want after %v: %s", took, got, err, c.took, c.want)
				}
			})
		})
	}
}

func TestPromptRefusalsEndTheWait(t *testing.T) {
	inBubble(t, nil, func(w *world) {
		node := apicall.Of(w.waitingClient())
		wait := apicall.Wait{Time: time.Minute, PromptRefusals: true}
		forged := w.tx("a").TxFields.WithSignature(block.Signature{})

		for want, txs := range map[time.Duration][]*block.Tx{0: {w.tx("b"), forged}, wait.Time: {w.tx("c"), w.tx("d")}} {
			begun := time.Now()
			verdicts, err := node.SubmitWith(w.t.Context(), wait, txs)
			if err != nil || verdicts[0].Status != StatusAccepted || time.Since(begun) != want {
				w.t.Errorf("after %v: %v, %v; want an acceptance after %v", time.Since(begun), verdicts, err, want)
			}
		}
	})
}

func TestLookUpWaitsWhilePending(t *testing.T) {
	inBubble(t, nil, func(w *world) {
		tx, client := w.tx("a"), w.waitingClient()
		lookUp := func(status string, took time.Duration) {
			begun := time.Now()
			if got, err := client.Tx(w.t.Context(), tx.ID()); err != nil || got.Status != status || time.Since(begun) != took {
				w.t.Errorf("after %v: %v, %v; want %s after %v", time.Since(begun), got, err, status, took)
			}
		}
		lookUp(StatusUnknown, 0)
		w.submit(w.t.Context(), []*block.Tx{tx})
		lookUp(StatusPending, 10*time.Second)
		time.AfterFunc(1100*time.Millisecond, func() { w.grow(tx) })
		lookUp(StatusCommitted, 1100*time.Millisecond)
	})
}

func TestWaitInTheQuery(t *testing.T) {
	inBubble(t, nil, func(w *world) {
		tx := w.tx("a")
		post := func(query string) (int, string) {
			res, err := w.client.Do(w.request(http.MethodPost, "/v1/txs"+query, `{"txs":["`+base64.StdEncoding.EncodeToString(tx.Bytes())+`"]}`))
			if err != nil {
				w.t.Fatal(err)
			}
			defer res.Body.Close()
			body, _ := io.ReadAll(res.Body)
			return res.StatusCode, string(body)
		}
		for query, want := range map[string]string{"?wait=10": "such as 500ms", "?wait": "such as 500ms", "?wait=-1s": "want 0 to 1m0s", "?wait=61s": "want 0 to 1m0s", "?wiat=1s": "want wait"} {
			status, body := post(query)
			w.want(query, status, body, http.StatusBadRequest, want)
		}
		if w.cfg.Pool.Has(tx.ID()) {
			w.t.Error("a refused request has submitted its transaction")
		}
		time.AfterFunc(time.Second, func() { w.grow(w.tx("b"), tx) })
		status, body := post("?wait=1min")
		w.want("a minute", status, body, http.StatusOK, `"status":"committed"`, `"height":1`, `"index":1`)
	})
}

// One address cannot take all places for waiting requests, and a place is free again when its request has ended.
func TestWaitingRequestsAreLimited(t *testing.T) {
	n := &node{waiting: newLimiter(2), stopping: t.Context()}
	start := func(address string) (func(), error) {
		budget := &requestBudget{body: &lease{address: netip.MustParseAddr(address)}}
		_, done, err := n.startWait(context.WithValue(t.Context(), requestBudgetKey{}, budget), int64(time.Second))
		return done, err
	}
	if _, err := start("192.0.2.1"); err != nil {
		t.Fatal(err)
	}
	if _, err := start("192.0.2.1"); connect.CodeOf(err) != connect.CodeUnavailable {
		t.Errorf("the second request of an address: %v, want unavailable", err)
	}
	done, err := start("192.0.2.2")
	if err != nil {
		t.Fatal(err)
	}
	done()
	if _, err := start("192.0.2.3"); err != nil {
		t.Errorf("after a request has ended: %v", err)
	}
}
