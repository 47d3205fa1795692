package api

import (
	"bufio"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// net/http answers the last two requests without the handler, and waits for their bodies.
func TestStrangersConnectionsMakeRoom(t *testing.T) {
	for _, start := range []string{"GET / HTTP/1.1", "GET /healthz HTTP/1.1", "POST /v1/txs HTTP/1.1", "OPTIONS * HTTP/1.1", "GET / HTTP/1.1\r\nExpect: other"} {
		file := t.TempDir() + "/tokens"
		token, err := CreateToken(file, "", "read")
		check(t, err)
		inBubble(t, func(c *Config) { c.Access.TokenFile = file }, func(w *world) {
			ask := func(path string) *http.Response {
				conn := w.dials(1, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+token+"\r\n\r\n")[0]
				res, err := http.ReadResponse(bufio.NewReader(conn), nil)
				check(w.t, err)
				return res
			}
			stream := ask("/v1/blocks")
			for range maxConnsLoopback {
				go io.Copy(io.Discard, w.dials(1, start+"\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n")[0])
				synctest.Wait()
			}
			if res := ask("/v1/status"); res.StatusCode != http.StatusOK {
				w.t.Errorf("beside %q, a client with a token gets %s", start, res.Status)
			}
			w.grow(w.tx("a"))
			if _, err := bufio.NewReader(stream.Body).ReadString('\n'); err != nil {
				w.t.Errorf("beside %q, a stream ends with %v", start, err)
			}
		})
	}
}

func TestOpenRoutesTakeNoMemoryFromClients(t *testing.T) {
	inBubble(t, func(c *Config) { c.Access.Anonymous = "none" }, func(w *world) {
		begun := time.Now()
		conn := w.dials(1, "GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n{")[0]
		synctest.Wait()
		if !w.server.bodies.total.TryAcquire(maxRequestMemory) || !w.server.small.total.TryAcquire(maxSmallAnswers) {
			w.t.Error("a stranger has memory")
		}
		if io.Copy(io.Discard, conn); time.Since(begun) > refusedBodyTimeout {
			w.t.Errorf("the server has waited %v for the body", time.Since(begun))
		}
		conn = w.dials(1, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")[0]
		if res, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || res.StatusCode != http.StatusOK {
			w.t.Errorf("the page without memory: %v, %v", res, err)
		}
	})
}

func TestRefusedHostsAndOriginsAreCounted(t *testing.T) {
	var denied atomic.Int32
	w := newSecuredWorld(t, func(c *Config) {
		c.OnRefusal = func(code string) {
			if code == "permission_denied" {
				denied.Add(1)
			}
		}
	})
	w.open(getStatus, w.tokens["read"], "Host", "other.example").Body.Close()
	w.open(getStatus, w.tokens["read"], "Origin", "https://other.example").Body.Close()
	if denied.Load() != 2 {
		t.Errorf("%d of 2 refusals are counted", denied.Load())
	}
}
