package apiconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// pingAfter is for how long a connection may receive nothing before a ping. A node's streams have a heartbeat every 20 s.
	pingAfter = 30 * time.Second
	// pingTimeout is how long the answer to a ping may take.
	pingTimeout = 15 * time.Second
)

// transport uses HTTP/2, or HTTP/1.1 if a proxy does not support HTTP/2. Without TLS, client and server do not
// negotiate the version. So transport first tries HTTP/2, to which nginx may answer with an error.
type transport struct {
	http2, http1 *http.Transport
	http2Seen    atomic.Bool // the server has answered in HTTP/2
	http1Only    atomic.Bool // the server has answered only in HTTP/1.1
}

func newTransport(dial func(ctx context.Context, network, addr string) (net.Conn, error), tlsConfig *tls.Config) *transport {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	t := &transport{}
	t.http2 = &http.Transport{Protocols: new(http.Protocols), DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &http2Detector{Conn: conn, http2Seen: &t.http2Seen}, nil
	}}
	t.http2.Protocols.SetUnencryptedHTTP2(true)
	t.http1 = &http.Transport{Protocols: new(http.Protocols), DialContext: dial, TLSClientConfig: tlsConfig}
	t.http1.Protocols.SetHTTP1(true)
	t.http1.Protocols.SetHTTP2(true) // only with TLS, which negotiates the version
	return t
}

// closeSilent implements Config.CloseSilent. It must be called before the first request.
func (t *transport) closeSilent() {
	pings := &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout}
	t.http2.HTTP2, t.http1.HTTP2 = pings, pings
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "http" || t.http1Only.Load() {
		return t.http1.RoundTrip(r)
	}
	res, err := t.http2.RoundTrip(r)
	if err == nil {
		return res, nil
	}
	var netErr *net.OpError
	notConnected := errors.As(err, &netErr) && netErr.Op == "dial"
	canRepeat := r.Context().Err() == nil && (r.GetBody != nil || r.Body == nil)
	if notConnected || t.http2Seen.Load() || !canRepeat {
		return res, err
	}
	// The server does not support HTTP/2. So it has not processed the request, and repeating it is safe.
	retry := r.Clone(r.Context())
	if r.Body != nil {
		if retry.Body, err = r.GetBody(); err != nil {
			return nil, err
		}
	}
	if res, err = t.http1.RoundTrip(retry); err == nil {
		t.http1Only.Store(true)
	}
	return res, err
}

func (t *transport) closeIdle() {
	t.http2.CloseIdleConnections()
	t.http1.CloseIdleConnections()
}

// http2Detector is a connection that detects whether the server supports HTTP/2. Such a server first sends a
// SETTINGS frame. The frame begins with its length, of which the first byte is zero.
type http2Detector struct {
	net.Conn
	http2Seen *atomic.Bool
	started   bool // some data was read; used only by Read, which is not called concurrently
}

// Read implements net.Conn.
func (c *http2Detector) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.started {
		c.started = true
		if b[0] == 0 {
			c.http2Seen.Store(true)
		}
	}
	return n, err
}
