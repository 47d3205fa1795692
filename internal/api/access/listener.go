package access

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// handshakeRecord is the first byte that a TLS client sends. No HTTP request begins with it.
	handshakeRecord = 22
	// firstByteTimeout is how long a new connection may be silent.
	firstByteTimeout = 10 * time.Second
)

// Listen returns a listener whose connections are a *tls.Conn if the client begins a handshake, and clear text otherwise. So probes and the
// local operator need no certificate, and other clients get an error that they can read. The server has to check each request for TLS.
// If config is nil, Listen returns inner.
func Listen(inner net.Listener, config *tls.Config) net.Listener {
	if config == nil {
		return inner
	}
	l := &listener{Listener: inner, config: config, accepted: make(chan accepted)}
	l.open, l.cancel = context.WithCancel(context.Background())
	return l
}

type listener struct {
	net.Listener
	config   *tls.Config
	accepted chan accepted
	open     context.Context // done when the listener is closed
	cancel   func()
	start    sync.Once
	running  sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.start.Do(func() { l.running.Go(l.acceptAll) })
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

// acceptAll starts a goroutine for each connection, so that a silent client delays no other. The inner listener limits their number.
func (l *listener) acceptAll() {
	for l.open.Err() == nil {
		conn, err := l.Listener.Accept()
		if err != nil {
			l.deliver(accepted{err: err})
			continue
		}
		l.running.Go(func() {
			if c := l.detect(conn); c == nil || !l.deliver(accepted{conn: c}) {
				conn.Close()
			}
		})
	}
}

func (l *listener) deliver(a accepted) bool {
	select {
	case l.accepted <- a:
		return true
	case <-l.open.Done():
		return false
	}
}

// detect returns the connection for the protocol of its first byte, or nil if none arrives.
func (l *listener) detect(conn net.Conn) net.Conn {
	defer context.AfterFunc(l.open, func() { conn.Close() })()
	c := &peekedConn{conn, make([]byte, 1)}
	conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	if _, err := io.ReadFull(conn, c.first); err != nil {
		return nil
	}
	conn.SetReadDeadline(time.Time{})
	if c.first[0] == handshakeRecord {
		return tls.Server(c, l.config)
	}
	return c
}

// Close implements net.Listener. It returns when the listener's goroutines have ended.
func (l *listener) Close() error {
	l.start.Do(func() {})
	l.cancel()
	defer l.running.Wait()
	return l.Listener.Close()
}

// peekedConn is a connection whose first byte was read already.
type peekedConn struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (c *peekedConn) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}

// Unwrap returns the inner listener's connection for one of Listen.
func Unwrap(conn net.Conn) net.Conn {
	if c, ok := conn.(*tls.Conn); ok {
		conn = c.NetConn()
	}
	if c, ok := conn.(*peekedConn); ok {
		return c.Conn
	}
	return conn
}
