package clientsuite

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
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
	muted atomic.Bool  // it stays open, but passes nothing on, not even the peer's end
	sent  atomic.Int64 // bytes from the client
}

// isOpen asks the kernel whether the client's socket is still connected. On a busy machine the relay's reader sees EOF much later.
func (c *relayed) isOpen() (open bool) {
	testkit.Must(c.near.SyscallConn()).Control(func(fd uintptr) {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		open = n > 0 || err == syscall.EAGAIN
	})
	return open
}

// garbledAfter is in bytes. It is more than a handshake of TLS and some requests without a payload.
const garbledAfter = 10_000

// slowUplink is in bytes per second. A payload of 1 MB then takes longer than a peer may be silent.
const slowUplink = 130_000

func newRelay(t *testing.T, target string) *relay {
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	r := &relay{addr: l.Addr().String(), listener: l, target: target, conns: map[*relayed]bool{}}
	near, far := testkit.Must(net.Dial("tcp", r.addr)), testkit.Must(l.Accept()) // they keep the port from other listeners while the relay is down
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
//	garbles once the client has sent garbledAfter bytes, it gets an error in clear text instead of the peer's bytes
//	closed  it closes its connections, and new ones work
func (r *relay) set(fault, target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if fault == "down" {
		r.listener.Close()
	} else if r.fault == "down" {
		r.listener = testkit.Must(net.Listen("tcp", r.addr))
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
	if len(r.conns) > r.most {
		r.most = max(r.most, len(slices.DeleteFunc(slices.Collect(maps.Keys(r.conns)), func(c *relayed) bool { return !c.isOpen() })))
	}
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
		if c.pass(c.near, far, fault); !c.muted.Load() {
			c.near.CloseWrite()
		}
	}()
	c.pass(far, c.near, fault)
}

// pass copies up to the end of the source. It goes on reading if the destination has closed, as a proxy with buffers does.
func (c *relayed) pass(to, from net.Conn, fault string) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := from.Read(buffer)
		if from == c.near {
			if c.sent.Add(int64(n)); fault == "slow" {
				time.Sleep(time.Duration(n) * time.Second / slowUplink)
			}
		} else if fault == "garbles" && c.sent.Load() > garbledAfter {
			n = copy(buffer, "HTTP/1.1 502 Bad Gateway\r\n\r\n")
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
		go func() {
			io.Copy(near, far)
			near.Close() // the peer may have given up a slow handshake
		}()
		io.Copy(far, near)
	}))
	t.Cleanup(s.Close)
	return "http://user:p%40ss@" + s.Listener.Addr().String()
}
