package apiconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"
)

// proxy is the proxy through which a client reaches its node.
type proxy struct {
	url *url.URL    // for net/http; its scheme is never https
	tls *tls.Config // nil: the proxy has no TLS
}

// proxyFor returns the proxy that a function such as http.ProxyFromEnvironment selects for a node's URL, or nil. A node without TLS has
// none, since the proxy could read its token.
func proxyFor(base string, choose func(*http.Request) (*url.URL, error)) *proxy {
	node, err := url.Parse(base)
	if err != nil || node.Scheme != "https" || isLoopback(node.Hostname()) {
		return nil
	}
	chosen, _ := choose(&http.Request{URL: node}) // it fails only for http
	if chosen == nil {
		return nil
	}
	if chosen.Scheme != "https" {
		return &proxy{url: chosen}
	}
	// Net/http would verify the proxy by the node's name, CA and fingerprint.
	host := chosen.Hostname()
	return &proxy{&url.URL{Scheme: "http", User: chosen.User, Host: net.JoinHostPort(host, cmp.Or(chosen.Port(), "443"))}, &tls.Config{ServerName: host}}
}

// greet prepares a new connection to the proxy for the request of a tunnel.
func (p *proxy) greet(ctx context.Context, conn net.Conn) (net.Conn, error) {
	conn.SetReadDeadline(time.Now().Add(connectTimeout)) // net/http waits a minute for CONNECT, and for ever for SOCKS
	if p.tls != nil {
		secured := tls.Client(conn, p.tls)
		if err := secured.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, fmt.Errorf("TLS with %s: %v", p.url.Host, err) // it is not wrapped, since it says nothing of the node's certificate
		}
		conn = secured
	}
	return &firstRead{Conn: conn, check: func(_ []byte, err error) error {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return proxyError(fmt.Errorf("%s has not answered within %v", p.url.Host, connectTimeout))
		}
		return err
	}}, nil
}

// checkTunnel returns an error if a proxy refuses to connect.
func checkTunnel(_ context.Context, proxy *url.URL, _ *http.Request, res *http.Response) error {
	if res.StatusCode == http.StatusOK {
		return nil
	}
	return proxyError(fmt.Errorf("%s answers %s", proxy.Host, res.Status))
}

// proxyError reports a proxy's failure in the way in which net/http reports a proxy that it cannot reach.
func proxyError(err error) error { return &net.OpError{Op: "proxyconnect", Net: "tcp", Err: err} }
