package api

import (
	"bufio"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// proxied puts a reverse proxy before the API that behaves like nginx by default: it uses HTTP/1 only, replaces the
// Host header by an address, and refuses requests above 1 MiB.
func proxied(w *world) *httptest.Server {
	to, _ := url.Parse(w.url(""))
	proxy := testkit.BufferRequests(httputil.NewSingleHostReverseProxy(to))
	s := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 1<<20 {
			rw.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		r.Host = to.Host
		proxy.ServeHTTP(rw, r)
	}))
	w.t.Cleanup(s.Close)
	return s
}

func TestClientGoesThroughProxies(t *testing.T) {
	w := newWorld(t, nil)
	c := Dial(proxied(w).URL)
	defer c.Close()
	var txs []*block.Tx
	for range 40 { // 2.5 MB
		txs = append(txs, w.tx(strings.Repeat("x", 65_000)))
	}
	if verdicts, err := c.Submit(t.Context(), txs...); err != nil || len(verdicts) != len(txs) || verdicts[39].Status != StatusAccepted {
		t.Fatalf("Submit: %d verdicts, %v", len(verdicts), err)
	}
	w.grow(txs[:3]...)
	for b, err := range c.Watch(t.Context(), &apipb.WatchBlocksRequest{From: 1}) {
		if err != nil || b.Header.Height != 1 {
			t.Errorf("Watch: %v, %v", b, err)
		}
		break
	}
}

func TestClientExplainsProxies(t *testing.T) {
	for status, want := range map[int]string{
		http.StatusRequestEntityTooLarge: "client_max_body_size",
		http.StatusBadGateway:            "does not reach the node behind it",
		http.StatusGatewayTimeout:        "proxy_read_timeout",
		http.StatusNotFound:              "with the path",
		http.StatusMovedPermanently:      "https://chain.example: use that address",
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "https://chain.example"+r.URL.Path)
			http.Error(w, "<html>", status)
		}))
		c := Dial(s.URL)
		_, err := c.Status(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), s.URL) {
			t.Errorf("%d: %v, want %q", status, err, want)
		}
		for _, err := range c.Watch(t.Context(), &apipb.WatchBlocksRequest{}) {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%d, stream: %v, want %q", status, err, want)
			}
		}
		c.Close()
		s.Close()
	}
}

// A page on one of the node's names may use the API though the proxy replaces the Host header; other pages may not.
func TestOwnPageBehindProxy(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Hosts = []string{"chain.example"} })
	for origin, want := range map[string]int{
		"https://chain.example": http.StatusOK, "http://CHAIN.example": http.StatusOK,
		"https://chain.example:8443": http.StatusForbidden, "https://evil.example": http.StatusForbidden, "https://chain.example.evil.example": http.StatusForbidden,
		"null": http.StatusForbidden, "https://": http.StatusForbidden,
	} {
		r := w.request(http.MethodPost, "/v1/txs", `{"txs":["AA=="]}`)
		r.Header.Set("Origin", origin)
		status, body := w.do(r)
		if want == http.StatusOK {
			w.want(origin, status, body, want)
		} else {
			w.want(origin, status, body, want, "other origins", "api_hosts", "proxy_set_header Host $http_host")
		}
	}
}

// TestStreamsAreNeverSilent keeps each kind of stream without data for longer than proxies wait.
func TestStreamsAreNeverSilent(t *testing.T) {
	inBubble(t, func(c *Config) { c.Events = NewEvents() }, func(w *world) {
		t := w.t
		const idle = 5 * time.Minute
		for _, path := range []string{"/v1/blocks", "/v1/events"} {
			res, err := w.client.Do(w.request(http.MethodGet, path, ""))
			if err != nil {
				t.Fatal(err)
			}
			if res.Header.Get("X-Accel-Buffering") != "no" {
				t.Errorf("%s: nginx holds it back: %v", path, res.Header)
			}
			body := bufio.NewReader(res.Body)
			for begun := time.Now(); time.Since(begun) < idle; {
				last := time.Now()
				if b, err := body.ReadByte(); err != nil || b != ' ' || time.Since(last) > 30*time.Second {
					t.Fatalf("%s: %q after %v, %v", path, b, time.Since(last), err)
				}
			}
			w.grow(w.tx("x"))
			w.cfg.Events.Add(&apipb.Event{PeerId: "x"})
			line, err := body.ReadBytes('\n')
			if err = errors.Join(err, json.Unmarshal(line, new(map[string]any))); err != nil {
				t.Errorf("%s: %v in %q", path, err, line)
			}
			res.Body.Close()
		}
		for name, c := range protocols(w) {
			stream, err := c.WatchBlocks(t.Context(), connect.NewRequest(&apipb.WatchBlocksRequest{Heartbeats: true}))
			if err != nil {
				t.Fatal(err)
			}
			events, err := c.WatchEvents(t.Context(), connect.NewRequest(&apipb.WatchEventsRequest{Heartbeats: true}))
			if err != nil {
				t.Fatal(err)
			}
			if stream.ResponseHeader().Get("X-Accel-Buffering") != "no" {
				t.Errorf("%s: nginx holds it back", name)
			}
			for begun := time.Now(); time.Since(begun) < idle; {
				last := time.Now()
				if !stream.Receive() || !events.Receive() || stream.Msg().Block != nil || events.Msg().PeerId != "" || time.Since(last) > 30*time.Second {
					t.Fatalf("%s: %v and %v after %v, %v", name, stream.Msg(), events.Msg(), time.Since(last), errors.Join(stream.Err(), events.Err()))
				}
			}
		}
		// The client's iterators leave out heartbeats.
		c := w.cfg.Listener.(*Memory).Client()
		defer c.Close()
		later := func(do func()) { time.AfterFunc(idle, do) }
		later(func() { w.grow(w.tx("later")) })
		for b, err := range c.Watch(t.Context(), &apipb.WatchBlocksRequest{}) {
			if err != nil || b == nil {
				t.Errorf("Watch: %v, %v", b, err)
			}
			break
		}
		later(func() { w.cfg.Events.Add(&apipb.Event{PeerId: "x"}) })
		for e, err := range c.WatchEvents(t.Context()) {
			if err != nil || e.PeerId != "x" {
				t.Errorf("WatchEvents: %v, %v", e, err)
			}
			break
		}
	})
}
