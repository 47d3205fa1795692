package api

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
)

// wantTxLines checks the first messages of a stream of transactions.
func (w *world) wantTxLines(query string, want ...string) {
	w.t.Helper()
	next := w.txLines("?" + query)
	for _, want := range want {
		if got := next(); got != want {
			w.t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

// wantStream checks the whole answer to a stream that ends.
func (w *world) wantStream(path string, wantStatus int, parts ...string) {
	w.t.Helper()
	status, body := w.get(path)
	w.want(path, status, body, wantStatus, parts...)
}

func TestStreamsHaveExactlyTheirRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.Listener = NewMemory() })
		start := time.Now()
		second := func(n int) string { return timeView(start.Add(time.Duration(n) * time.Second)) }
		for range 4 { // block H is made at second 2H
			time.Sleep(2 * time.Second)
			w.grow(w.tx("x"))
		}

		for since := 1; since <= 9; since++ {
			for until := since; until <= 9; until++ {
				for _, page := range []string{"/v1/txs?", "/v1/blocks?"} {
					path := page + "since=" + second(since) + "&until=" + second(until)
					_, body := w.get(path)
					for made := 2; made <= 8; made += 2 {
						inRange := since <= made && made < until
						if strings.Contains(body, second(made)) != inRange || !strings.HasSuffix(body, `"end":true}`+"\n") {
							t.Fatalf("%s: wrong about second %d, or without an end:\n%s", path, made, body)
						}
					}
				}
			}
		}

		w.wantTxLines("to=1", "1 0=x", "1 end")
		w.wantTxLines("from=3&to=2", "2 end")
		w.wantTxLines("from=3&to=3&since="+second(1), "3 0=x", "3 end")
		w.wantTxLines("from=1&index=1&to=3&since="+second(5), "2", "3 0=x", "3 end")
		w.wantTxLines("to=1&since="+second(7), "1", "1 end")
		for _, query := range []string{"to=0", "from=4&to=2", "since=monday", "until=", "network=x", "since=" + second(2) + "&until=" + second(1)} {
			w.wantStream("/v1/txs?"+query, http.StatusBadRequest, "invalid_argument")
		}
	})
}

func TestStreamWaitsForARangeInTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.Listener = NewMemory() })
		since := time.Now().Add(10 * time.Second)
		until := since.Add(30 * time.Second)
		time.AfterFunc(5*time.Second, func() {
			w.grow(w.tx("early"))
			time.Sleep(10 * time.Second)
			w.grow(w.tx("within"))
		})

		w.wantTxLines("since="+timeView(since)+"&until="+timeView(until), "1", "2 0=within", "2", "2 end")
		if late := time.Since(until); late != settleTime {
			t.Errorf("it has ended %v after its end time, want %v", late, settleTime)
		}
	})
}

func TestNodeThatMayBeBehindEndsNoRangeByItsClock(t *testing.T) {
	for _, doubt := range []func(*Config){
		func(c *Config) { c.Ready = func() error { return errors.New("cut off") } },
		func(c *Config) { c.Note = func() string { return "cut off" } },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, func(c *Config) {
				c.Listener = NewMemory()
				doubt(c)
			})
			query := "until=" + timeView(time.Now())
			w.wantStream("/v1/txs?"+query, http.StatusOK, `"unavailable"`, "cut off")

			w.grow(w.tx("later"))
			w.wantTxLines(query, "0 end")
		})
	}
}

func TestRangeEndsByTheClockOnlyIfTheOrderersConfirmTheTip(t *testing.T) {
	for _, c := range []struct {
		orderer Member
		want    string
	}{
		{Member{State: "alive"}, `"end":true`},
		{Member{State: "alive", Height: 14}, "report later blocks"},
		{Member{State: "suspect"}, "are not heard"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, func(cfg *Config) {
				c.orderer.PeerID = cfg.Genesis.Ordering.Orderer
				cfg.Listener = NewMemory()
				cfg.Members = func() []Member { return []Member{{Self: true}, c.orderer} }
			})
			w.wantStream("/v1/txs?until="+timeView(time.Now()), http.StatusOK, c.want)
		})
	}
}

func TestStreamsRefuseACursorOfAnotherChain(t *testing.T) {
	w := newWorld(t, nil)
	first := w.grow(w.tx("a"), w.tx("b")).ID()
	other := block.ID{1}.String()

	for _, page := range []string{"/v1/txs?", "/v1/blocks?"} {
		w.wantStream(page+"from=500&network="+other, http.StatusBadRequest, "another chain")
		w.wantStream(page+"from=2&parent="+other, http.StatusOK, "another chain")
		w.wantStream(page+"from=2&to=1&parent="+other, http.StatusOK, "another chain")
		w.wantStream(page+"from=1&since=2100-01-01T00:00:00Z&parent="+other, http.StatusOK, "another chain")
	}
	w.wantStream("/v1/txs?from=1&index=1&block_id="+other, http.StatusOK, "another chain")
	w.wantTxLines(fmt.Sprintf("from=1&index=1&block_id=%s&network=%.16s", first, w.cfg.Genesis.ID()), "1 1=b")

	// The abandoned branch was longer than the chain is now.
	next, _ := w.lines("/v1/blocks?from=3&parent=" + other)
	w.grow(w.tx("c"))
	if line, _ := next(); !strings.Contains(line, "another chain") {
		t.Errorf("got %s", line)
	}
}

func TestStreamsWarnOfACursorBeyondTheTip(t *testing.T) {
	w := newWorld(t, nil)
	w.grow(w.tx("a"))
	w.wantTxLines("from=500", "499 warning")
	w.wantTxLines("from=2&index=1", "1 warning")

	for from, want := range map[string]bool{"2": false, "3": true} {
		res, err := w.client.Get(w.url("/v1/blocks?from=" + from))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if warning := res.Header.Get(warningHeader); (warning != "") != want {
			t.Errorf("from %s: the warning is %q", from, warning)
		}
	}
}
