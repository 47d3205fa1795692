package apiconn

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// connectTimeout limits each step of a new connection: TCP, a proxy's answer, the handshake of TLS, and the server's first frame of HTTP/2.
	connectTimeout = 10 * time.Second
	// pingAfter is for how long a connection may receive nothing before a ping. A node's streams have a heartbeat every 20 s.
	pingAfter = 30 * time.Second
	// pingTimeout is how long the answer to a ping may take.
	pingTimeout = 15 * time.Second
	// idleTimeout ends a connection without requests. It is shorter than that of a node, which could close it under a new request.
	idleTimeout = 90 * time.Second
)

// ErrSilent is matched by the cause with which a caller cancels a request that has had no answer in time. Later requests then use a
// new connection, since the old one may be dead, or the host name may have a new address. The old connection is kept if the server has
// answered another request meanwhile: then the server is only busy.
var ErrSilent = errors.New("has not answered")

// transport uses HTTP/2, or HTTP/1.1 if a proxy does not support HTTP/2. Without TLS, client and server do not
// negotiate the version. So transport first tries HTTP/2, to which nginx may answer with an error.
type transport struct {
	cfg       Config
	tls       *tls.Config
	proxy     *proxy               // nil: none
	pool      atomic.Pointer[pool] // for new requests
	http2Seen atomic.Bool          // the server has answered in HTTP/2
	http1Only atomic.Bool          // the server has answered only in HTTP/1.1
}

// pool has connections. It is replaced as a whole, since net/http cannot keep new requests from a connection that has a stream.
type pool struct {
	http2, http1 *http.Transport
	presented    atomic.Pointer[tls.Certificate] // the client's, in the first handshake
	answers      atomic.Uint64                   // number of responses
	connecting   chan struct{}                   // full while a request waits for a connection
	dialling     chan struct{}                   // full while a dial runs, which may outlast that wait
}

func newTransport(cfg Config, tlsConfig *tls.Config, proxy *proxy) *transport {
	t := &transport{cfg: cfg, tls: tlsConfig, proxy: proxy}
	t.pool.Store(t.newPool())
	return t
}

func (t *transport) newPool() *pool {
	p := &pool{
		connecting: make(chan struct{}, 1),
		dialling:   make(chan struct{}, 1),
		http2:      &http.Transport{Protocols: new(http.Protocols), DialContext: t.dialHTTP2, IdleConnTimeout: idleTimeout},
		http1:      &http.Transport{Protocols: new(http.Protocols), DialContext: t.dial, IdleConnTimeout: idleTimeout, TLSClientConfig: t.tls.Clone()},
	}
	p.http2.Protocols.SetUnencryptedHTTP2(true)
	p.http1.Protocols.SetHTTP1(true)
	p.http1.Protocols.SetHTTP2(true) // only with TLS, which negotiates the version
	if t.proxy != nil {
		p.http1.Proxy, p.http1.DialContext, p.http1.OnProxyConnectResponse = http.ProxyURL(t.proxy.url), t.dialProxy, checkTunnel
	}
	if t.cfg.CloseSilent {
		pings := &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout}
		p.http2.HTTP2, p.http1.HTTP2, p.http1.TLSHandshakeTimeout = pings, pings, connectTimeout
	}
	if t.tls.GetClientCertificate != nil {
		p.http1.TLSClientConfig.GetClientCertificate = func(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			cert, err := t.tls.GetClientCertificate(info)
			p.presented.CompareAndSwap(nil, cert)
			return cert, err
		}
	}
	return p
}

func (t *transport) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if turn, ok := ctx.Value(turnKey{}).(*turn); ok {
		select {
		case turn.pool.dialling <- struct{}{}:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
		defer func() { <-turn.pool.dialling }()
		if turn.isOver.Load() {
			return nil, errors.New("the request needs no connection any more") // nobody waits for this error
		}
	}

	if t.cfg.Dial != nil {
		return t.cfg.Dial(ctx, network, addr)
	}
	return (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, addr)
}

func (t *transport) dialProxy(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := t.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return t.proxy.greet(ctx, conn)
}

func (t *transport) dialHTTP2(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := t.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if t.cfg.CloseSilent {
		conn.SetReadDeadline(time.Now().Add(connectTimeout))
	}
	// A server of HTTP/2 first sends a SETTINGS frame. The frame begins with its length, of which the first byte is zero.
	return &firstRead{Conn: conn, check: func(data []byte, err error) error {
		if len(data) > 0 && data[0] == 0 {
			t.http2Seen.Store(true)
		}
		return err
	}}, nil
}

// RoundTrip implements http.RoundTripper. If the node refuses a client certificate that has been renewed since the handshake, RoundTrip
// repeats the request with the new one. The node has not carried out such a request.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	p := t.pool.Load()
	answers := p.answers.Load()
	res, err := t.sendInTurn(p, r)
	if err != nil {
		if errors.Is(context.Cause(r.Context()), ErrSilent) && p.answers.Load() == answers {
			t.retire(p)
		}
		return nil, err
	}
	p.answers.Add(1)
	isRefused := res.StatusCode == http.StatusUnauthorized || res.StatusCode == http.StatusTooManyRequests // after many refusals
	if !isRefused || !t.hasNewerCertificate(p) {
		return res, nil
	}
	again := repeated(r)
	if again == nil {
		return res, nil
	}
	res.Body.Close()
	t.retire(p)
	return t.sendInTurn(t.pool.Load(), again)
}

func (t *transport) hasNewerCertificate(p *pool) bool {
	presented := p.presented.Load()
	if presented == nil {
		return false
	}
	current, err := t.tls.GetClientCertificate(nil)
	return err == nil && !bytes.Equal(current.Certificate[0], presented.Certificate[0])
}

// retire replaces a pool, unless another request has. Its running requests continue.
func (t *transport) retire(p *pool) {
	t.pool.CompareAndSwap(p, t.newPool())
	p.closeIdle()
}

// turn is a request's wait for a connection. Net/http continues its dial even if another connection serves the request
// meanwhile. In a burst such dials would add up, so they run one at a time, and only while they are needed.
type turn struct {
	pool   *pool
	isOver atomic.Bool
}

type turnKey struct{}

// sendInTurn implements Config.ConnectInTurn. Net/http dials for each request that finds no connection, although one connection of HTTP/2
// serves many.
func (t *transport) sendInTurn(p *pool, r *http.Request) (*http.Response, error) {
	if !t.cfg.ConnectInTurn || t.http1Only.Load() {
		return t.send(p, r)
	}
	select {
	case p.connecting <- struct{}{}:
	case <-r.Context().Done():
		return t.send(p, r) // it closes the body, and returns the context's error
	}
	connected := sync.OnceFunc(func() { <-p.connecting })
	defer connected()

	own := &turn{pool: p}
	defer own.isOver.Store(true)
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { own.isOver.Store(false) }, // net/http may repeat the request
		GotConn: func(httptrace.GotConnInfo) {
			own.isOver.Store(true)
			connected()
		},
	}
	ctx := context.WithValue(httptrace.WithClientTrace(r.Context(), trace), turnKey{}, own)

	res, err := t.send(p, r.WithContext(ctx))
	if err == nil && res.ProtoMajor == 1 {
		t.http1Only.Store(true)
	}
	return res, err
}

func (t *transport) send(p *pool, r *http.Request) (res *http.Response, err error) {
	defer func() {
		if err == nil {
			noteRefusal(r.Context(), res)
		}
	}()
	if r.URL.Scheme != "http" || t.http1Only.Load() {
		return p.http1.RoundTrip(r)
	}
	res, err = p.http2.RoundTrip(r)
	if err == nil || NotConnected(err) || errors.Is(err, os.ErrDeadlineExceeded) || t.http2Seen.Load() {
		return res, err
	}
	// The server does not support HTTP/2. So it has not processed the request, and repeating it is safe.
	again := repeated(r)
	if again == nil {
		return nil, err
	}
	if res, err = p.http1.RoundTrip(again); err == nil {
		t.http1Only.Store(true)
	}
	return res, err
}

// NotConnected reports whether the last attempt of a request has failed before it had a connection. See Attempts for the earlier ones.
func NotConnected(err error) bool {
	netErr, ok := errors.AsType[*net.OpError](err)
	return ok && (netErr.Op == "dial" || netErr.Op == "proxyconnect" || netErr.Op == "socks connect") || errors.Is(err, ErrTLS)
}

// withOwnBody returns a request whose repetitions each have their own reader. Connect rewinds one reader for all, and after an early
// answer the first attempt may still be reading it.
func withOwnBody(r *http.Request) (*http.Request, error) {
	if r.ContentLength <= 0 || r.GetBody == nil {
		return r, nil
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	r = r.Clone(r.Context())
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, _ = r.GetBody()
	return r, err
}

// repeated returns a copy of a request that has been sent, or nil if it cannot be sent again.
func repeated(r *http.Request) *http.Request {
	hasBody := r.Body != nil && r.Body != http.NoBody
	if r.Context().Err() != nil || hasBody && r.GetBody == nil {
		return nil
	}
	again := r.Clone(r.Context())
	if hasBody {
		var err error
		if again.Body, err = r.GetBody(); err != nil {
			return nil
		}
	}
	return again
}

func (p *pool) closeIdle() {
	p.http2.CloseIdleConnections()
	p.http1.CloseIdleConnections()
}

// firstRead is a connection whose read deadline applies only to the first read.
type firstRead struct {
	net.Conn
	check func(data []byte, err error) error // gets the result of the first read, and returns its error; nil afterwards
}

// Read implements net.Conn. It is not called concurrently.
func (c *firstRead) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.check != nil && (n > 0 || err != nil) {
		err, c.check = c.check(b[:n], err), nil
		c.SetReadDeadline(time.Time{})
	}
	return n, err
}
