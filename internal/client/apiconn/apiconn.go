// Package apiconn connects a client to a node's API. It parses the address, and returns an HTTP client that verifies the server and
// authenticates its requests. It knows no method of the API.
//
// This package is for contributors.
//
// An address is host:port, or a URL that begins with http:// or https://. Without a scheme it means https if the Config has a CA, a
// fingerprint or a client certificate, or has a token and the host is not loopback. Otherwise it means http.
//
// Credentials go only to that address: redirects are errors, and a token is not sent in clear text to another machine. A client without
// credentials authenticates as the operator if it runs on the node's machine and can read the node's cookie file.
package apiconn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Config has a client's credentials, and how it verifies the server. The zero value is an anonymous client that trusts the system's CAs.
type Config struct {
	// Token is the bearer token.
	Token string
	// CAFile is a PEM file with the certificates to trust instead of the system's.
	CAFile string
	// Fingerprint is the SHA-256 of the server's certificate in hexadecimal, or several with commas between them. Without CAFile it
	// replaces the checks of the certificate's issuer, names and dates.
	Fingerprint string
	// CertFile and KeyFile are PEM files with a client certificate and its key. An empty KeyFile means CertFile.
	CertFile, KeyFile string
	// AllowCleartext allows a token without TLS to a host that is not loopback.
	AllowCleartext bool
	// CloseSilent closes a connection that does not complete its handshake, or answers no ping of HTTP/2. Its requests then fail,
	// instead of waiting for a suspended node.
	CloseSilent bool
	// ConnectInTurn opens one connection at a time, so that a burst of requests stays within the node's limit on connections. The caller
	// must limit the time of its requests, since they wait for each other at a silent address.
	ConnectInTurn bool
	// Dial opens connections. Nil means TCP, with TLS through the proxy that HTTPS_PROXY and NO_PROXY select.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Conn is an HTTP client of one node. It connects at the first request, and is safe for concurrent use.
type Conn struct {
	HTTP *http.Client
	URL  string // with a scheme, and without credentials or a final slash
	Addr string // for messages: as it was given, with xxxxx in place of a password

	transport *transport
}

// New returns a client of the node at addr. If addr has user:password@ before the host, the client sends them by basic authentication,
// for a proxy. New reads the files of cfg. It returns no error for a Config that has at most Dial.
func New(addr string, cfg Config) (*Conn, error) {
	a := parseAddress(addr)
	base, err := cfg.baseURL(a)
	if err != nil {
		return nil, err
	}
	tlsConfig, err := cfg.tlsConfig(hostOf(base))
	if err != nil {
		return nil, err
	}
	var via *proxy
	if cfg.Dial == nil {
		via = proxyFor(base, http.ProxyFromEnvironment) // once, since a request with the cookie has the node's IP address in place of its name
	}
	t := newTransport(cfg, tlsConfig, via)
	auth := &authenticator{next: t, base: base, caFile: cfg.CAFile, user: a.user, token: cfg.Token, usesCookie: cfg.Token == "" && cfg.CertFile == ""}
	return &Conn{HTTP: &http.Client{Transport: auth, CheckRedirect: noRedirect}, URL: base, Addr: a.shown, transport: t}, nil
}

// Close closes the connections that have no request.
func (c *Conn) Close() { c.transport.pool.Load().closeIdle() }

// baseURL returns the URL of an address, or an error if the credentials do not fit it.
func (c Config) baseURL(a address) (string, error) {
	if err := checkToken(c.Token); err != nil {
		return "", err
	}
	if c.Token != "" && a.user != nil {
		return "", fmt.Errorf("address %s has a user name, and there is a token: a request can have only one of them", a.shown)
	}
	wantsTLS := c.CAFile != "" || c.Fingerprint != "" || c.CertFile != ""
	exposesToken := c.Token != "" && !c.AllowCleartext && !isLoopback(hostOf(a.url))
	scheme, rest, _ := strings.Cut(a.url, "://")
	switch {
	case strings.EqualFold(scheme, "https") || !wantsTLS && !exposesToken:
		return a.url, nil
	case !a.hasScheme:
		return "https://" + rest, nil
	case wantsTLS:
		return "", fmt.Errorf("address %s has no TLS, but there is a CA, a fingerprint or a client certificate: use https://%s", a.shown, rest)
	}
	return "", fmt.Errorf("address %s has no TLS, so the token would cross the network in clear text: use https://%s, or --allow-cleartext if the network itself is encrypted", a.shown, rest)
}

// checkToken returns an error, which does not quote the token, if a header cannot carry it.
func checkToken(token string) error {
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("the token has spaces or characters that are not printable ASCII: want it as peer token create has printed it")
	}
	return nil
}

// hostOf returns the host of a URL without its port, or "" if the URL is invalid.
func hostOf(base string) string {
	u, err := url.Parse(base)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// noRedirect returns an error for each redirect: net/http would repeat a request without its body, and another server would get the credentials.
func noRedirect(r *http.Request, _ []*http.Request) error {
	return fmt.Errorf("the server redirects to %s://%s: use that address", r.URL.Scheme, r.URL.Host)
}
