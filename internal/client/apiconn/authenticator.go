package apiconn

import (
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
)

// authenticator adds a client's credentials to its requests.
type authenticator struct {
	next       http.RoundTripper
	base       string        // Conn.URL
	user       *url.Userinfo // credentials for a proxy; nil: none
	caFile     string
	token      string
	usesCookie bool
	cookie     atomic.Pointer[cookie] // the last one that was read; nil: none
}

// RoundTrip implements http.RoundTripper. If the node asks for its cookie and this process can read it, RoundTrip repeats the request with
// the cookie. The node has not carried out such a request.
func (a *authenticator) RoundTrip(r *http.Request) (*http.Response, error) {
	if u, err := url.Parse(a.base); err != nil || r.URL.Scheme != u.Scheme || !strings.EqualFold(r.URL.Host, strings.TrimSuffix(u.Host, ":")) {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, fmt.Errorf("this client is for %s, and sends nothing to %s://%s", a.base, r.URL.Scheme, r.URL.Host)
	}
	r, err := withOwnBody(r)
	if err != nil {
		return nil, err
	}
	if !a.usesCookie {
		return a.send(r, nil)
	}
	var connected atomic.Pointer[string] // the server's address, if it is on this machine
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if connected.Store(nil); IsLocal(c.Conn) {
			connected.Store(new(c.Conn.RemoteAddr().String()))
		}
	}}
	sent := a.cookie.Load()
	res, err := a.send(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)), sent)
	if err != nil || res.Header.Get(CookieHeader) == "" || connected.Load() == nil {
		return res, err
	}
	c := readCookie(res.Header.Get(CookieHeader), *connected.Load())
	if c == nil || sent != nil && *sent == *c {
		return res, nil
	}
	if r = repeated(r); r == nil {
		return res, nil
	}
	res.Body.Close()
	a.cookie.Store(c)
	return a.send(r, c)
}

// send sends a request with the cookie, or with the client's own credentials if c is nil.
func (a *authenticator) send(r *http.Request, c *cookie) (*http.Response, error) {
	if r.Header.Get("Authorization") == "" && (c != nil || a.token != "" || a.user != nil) {
		r = r.Clone(r.Context())
		switch {
		case c != nil:
			r.URL.Host = c.addr // a host name may resolve to another server next time
			r.Header.Set("Authorization", "Bearer "+c.token)
		case a.token != "":
			r.Header.Set("Authorization", "Bearer "+a.token)
		default:
			password, _ := a.user.Password()
			r.SetBasicAuth(a.user.Username(), password)
		}
	}
	res, err := a.next.RoundTrip(r)
	if err != nil {
		a.cookie.CompareAndSwap(c, nil) // the node may return at another address of its host name
		return nil, explainTLS(err, a.caFile)
	}
	return res, nil
}
