package clientsuite

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// relay passes connections of TCP on, so TLS and HTTP/2 go through it unchanged.
type relay struct {
	addr string

	mu       sync.Mutex // guards all below
	listener net.Listener
	target   string
	fault    string
	conns    map[*relayed]bool
	most     int // connections at a time
}

type relayed struct {
	near  *net.TCPConn
	muted atomic.Bool // it stays open, but passes nothing on, not even the peer's end
}

// slowUplink is in bytes per second. A payload of 1 MB then takes longer than a peer may be silent.
const slowUplink = 130_000

func newRelay(t *testing.T, target string) *relay {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	r := &relay{addr: l.Addr().String(), listener: l, target: target, conns: map[*relayed]bool{}}
	near, far := must(net.Dial("tcp", r.addr)), must(l.Accept()) // they keep the port from other listeners while the relay is down
	t.Cleanup(func() { r.set("down", ""); near.Close(); far.Close() })
	go r.accept(l)
	return r
}

// set changes the fault, and the target unless that is "". The faults are:
//
//	down    it resets its connections and refuses new ones, as the system does for a killed process
//	silent  it accepts connections and passes nothing on, as the system does for a suspended process
//	moved   the open connections go silent and new ones work, as when a host name gets a new address
//	slow    the uplink is slow
//	closed  it closes its connections, and new ones work
func (r *relay) set(fault, target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if fault == "down" {
		r.listener.Close()
	} else if r.fault == "down" {
		r.listener = must(net.Listen("tcp", r.addr))
		go r.accept(r.listener)
	}
	if r.fault = fault; target != "" {
		r.target = target
	}
	for c := range r.conns {
		switch fault {
		case "down":
			c.near.SetLinger(0)
			c.near.Close()
		case "closed":
			c.near.Close()
		case "silent", "moved":
			c.muted.Store(true)
		}
	}
}

func (r *relay) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go r.serve(&relayed{near: conn.(*net.TCPConn)})
	}
}

func (r *relay) serve(c *relayed) {
	defer c.near.Close()
	r.mu.Lock()
	r.conns[c] = true
	r.most = max(r.most, len(r.conns))
	target, fault := r.target, r.fault
	c.muted.Store(fault == "silent")
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, c)
	}()
	far, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	if fault == "down" { // it was accepted just before
		return
	}
	go func() {
		if c.pass(c.near, far, false); !c.muted.Load() {
			c.near.CloseWrite()
		}
	}()
	c.pass(far, c.near, fault == "slow")
}

// pass copies up to the end of the source. It goes on reading if the destination has closed, as a proxy with buffers does.
func (c *relayed) pass(to io.Writer, from io.Reader, isSlow bool) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := from.Read(buffer)
		if isSlow {
			time.Sleep(time.Duration(n) * time.Second / slowUplink)
		}
		if !c.muted.Load() {
			to.Write(buffer[:n])
		}
		if err != nil {
			return
		}
	}
}

func (r *relay) mostConnections() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.most
}

// startTunnel starts a proxy for HTTPS_PROXY, and returns its URL. It connects only to tunnelledHost, which is loopback. So every other
// case with TLS shows that clients use no proxy for loopback.
func startTunnel(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Hostname() != tunnelledHost || r.Header.Get("Proxy-Authorization") != "Basic dXNlcjpwQHNz" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		far, err := net.Dial("tcp", "127.0.0.1:"+r.URL.Port())
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer far.Close()
		near, _, _ := http.NewResponseController(w).Hijack()
		defer near.Close()
		defer context.AfterFunc(t.Context(), func() { near.Close() })()
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(near, far)
		io.Copy(far, near)
	}))
	t.Cleanup(s.Close)
	return "http://user:p%40ss@" + s.Listener.Addr().String()
}
