package apiconn

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/internal/test/testkit"
)

// open returns a client that is closed when the test ends.
func open(t *testing.T, addr string, cfg Config) *Conn {
	t.Helper()
	c, err := New(addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestHTTP2IsUsedIfPossibleAndTriedOnce(t *testing.T) {
	for _, major := range []int{1, 2} {
		var prefaces atomic.Int32 // of HTTP/2, which a server of HTTP/1 takes for requests
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.Method == "PRI" {
				prefaces.Add(1)
			}
		}))
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(true)
		s.Config.Protocols.SetUnencryptedHTTP2(major == 2)
		s.Start()
		t.Cleanup(s.Close)
		c := open(t, s.URL, Config{})
		for range 3 {
			res, err := c.HTTP.Post(c.URL, "text/plain", strings.NewReader("a"))
			if err != nil {
				t.Fatal(err)
			}
			if res.Body.Close(); res.ProtoMajor != major {
				t.Errorf("a server of HTTP/%d answers in %s", major, res.Proto)
			}
		}
		if prefaces.Load() > 1 {
			t.Errorf("the client has tried HTTP/2 %d times", prefaces.Load())
		}
	}
}

// A client that replaced its connections whenever a busy node answers late would soon have more than the node allows.
func TestOnlySilentConnectionsAreReplaced(t *testing.T) {
	held := make(chan struct{})
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if w.Header().Set("From", r.RemoteAddr); r.URL.Path == "/held" {
			held <- struct{}{}
			<-r.Context().Done()
		}
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	c := open(t, s.URL, Config{})
	from := func() string {
		res := testkit.Must(c.HTTP.Get(c.URL))
		res.Body.Close()
		return res.Header.Get("From")
	}
	for _, isBusy := range []bool{true, false} {
		before := from()
		ctx, cancel := context.WithCancelCause(t.Context())
		var request sync.WaitGroup
		request.Go(func() {
			if res, err := c.HTTP.Do(testkit.Must(http.NewRequestWithContext(ctx, "GET", c.URL+"/held", nil))); err == nil {
				res.Body.Close()
			}
		})
		if <-held; isBusy {
			from()
		}
		cancel(ErrSilent)
		request.Wait()
		if isKept := from() == before; isKept != isBusy {
			t.Errorf("the node answers other requests: %v; the connection is kept: %v", isBusy, isKept)
		}
	}
}
