package client_test

import (
	"context"
	"io"
	"iter"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/internal/test/testkit"
)

// proxy starts a reverse proxy for all peers that speaks only HTTP/1.1, as nginx does by default. It returns the function that connects to it.
func (n *network) proxy(edit func(*http.Response) error) func(ctx context.Context, network, addr string) (net.Conn, error) {
	upstream, memory, quiet := &http.Transport{DialContext: n.dial}, api.NewMemory(), log.New(io.Discard, "", 0)
	forward := testkit.BufferRequests(&httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: r.In.Host}) },
		Transport: upstream, FlushInterval: -1, ModifyResponse: edit, ErrorLog: quiet,
	})
	server := &http.Server{ErrorLog: quiet, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "PRI" { // the preface of HTTP/2
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	})}
	go server.Serve(memory)
	n.t.Cleanup(func() { server.Close(); upstream.CloseIdleConnections() })
	return memory.DialContext
}

// This is TestStreamsNoticeASilentConnection behind a proxy, and with a second peer. HTTP/1.1 has no pings, but the stream has heartbeats.
func TestStreamsNoticeASilentConnectionToAProxy(t *testing.T) {
	for name, stream := range streams {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, "test", "a", "b")
				n.grow("1")
				toProxy := n.proxy(nil)
				var dialed, mutedUpTo atomic.Int32
				dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := toProxy(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					number := dialed.Add(1)
					muted := &mutedConn{Conn: conn, muted: func() bool { return number <= mutedUpTo.Load() }, closed: make(chan struct{})}
					context.AfterFunc(t.Context(), func() { muted.Close() })
					return muted, nil
				}
				c := testkit.Must(client.New(client.Config{Peers: []string{"a.localhost", "b.localhost"}, Patience: patience, Dial: dial}))
				defer c.Close()
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				next, stop := iter.Pull2(stream(ctx, c, 1))
				defer stop()
				if got, err, _ := next(); got != "1" {
					t.Fatalf("got %q, %v", got, err)
				}
				mutedUpTo.Store(dialed.Load()) // new connections work
				time.AfterFunc(time.Minute, func() { n.grow("2") })
				start := time.Now()
				if got, err, _ := next(); got != "2" || err != nil {
					t.Errorf("got %q, %v after %v, want the block that both peers have, by a new connection", got, err, time.Since(start))
				}
			})
		})
	}
}

// connect-go gives an answer that it cannot decode the code invalid_argument, which a peer uses for a request that it has refused.
func TestDamagedAnswerIsNoRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		var cut atomic.Bool
		dial := n.proxy(func(res *http.Response) error {
			if strings.HasSuffix(res.Request.URL.Path, "/SubmitTxs") && !cut.Swap(true) { // the first answer ends early
				res.Header.Del("Content-Length")
				res.ContentLength, res.Body = -1, struct {
					io.Reader
					io.Closer
				}{io.LimitReader(res.Body, 20), res.Body}
			}
			return nil
		})
		c := testkit.Must(client.New(client.Config{Peers: []string{"a.localhost"}, Key: sig.NewKey([32]byte{2}), Patience: patience, Dial: dial}))
		defer c.Close()
		_, err := c.Submit(t.Context(), []byte("pay"))
		if got := outcome(err); got != "committed" && got != "unknown" {
			t.Errorf("the outcome is %q, and the chain has the payload %d times: %v", got, n.count("pay"), err)
		}
	})
}
