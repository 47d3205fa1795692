package apiconn

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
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
