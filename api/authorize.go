package api

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/api/access"
)

// caller is what a request shows of its client.
type caller struct {
	token     string // the bearer token, unless it is the cookie
	chain     []*x509.Certificate
	operator  bool // it has sent the cookie
	cleartext bool // it does not use TLS, although the node has it
}

func (s *Server) callerOf(r *http.Request) caller {
	c := caller{cleartext: s.hasTLS && r.TLS == nil}
	if r.TLS != nil && s.mayUseCertificate(r) {
		c.chain = r.TLS.PeerCertificates
	}
	// Other schemes are meant for a proxy, which may pass the header on.
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		c.token = strings.TrimSpace(token)
	}
	if s.cookie.matches(c.token) && (!c.cleartext || isLocal(r.Context())) {
		c.token, c.operator = "", true
	}
	return c
}

// errInvalid marks the refusal of credentials that the node does not know, as opposed to missing ones.
type errInvalid struct{ error }

// decide returns the client, and an error if a policy does not let it use a pattern of the mux. For an open pattern there is no error, and
// a client with invalid credentials has no scope.
func (s *Server) decide(p *access.Policy, c caller, pattern string) (access.Client, error) {
	need := scopeOf(pattern)
	client := access.Client{Scope: access.Submit}
	var err error
	switch {
	case c.operator:
		client = access.Client{Name: "cookie", Scope: access.Operate}
	case c.cleartext && isProbe(pattern):
		return access.Client{}, nil
	case c.cleartext:
		return access.Client{}, connect.NewError(connect.CodePermissionDenied, errors.New("this API requires TLS: use https://"))
	case p.Secured:
		client, err = p.Identify(time.Now(), c.token, c.chain)
	}
	switch {
	case need == access.None:
		return client, nil
	case errors.Is(err, access.ErrUnavailable) || errors.Is(err, access.ErrChanging):
		return client, connect.NewError(connect.CodeUnavailable, err)
	case err != nil:
		return client, connect.NewError(connect.CodeUnauthenticated, errInvalid{err})
	case !p.Secured && need == access.Operate:
		return client, s.checkOperator(c, pattern)
	case client.Scope >= need:
		return client, nil
	case client.Name == "":
		return client, connect.NewError(connect.CodeUnauthenticated, fmt.Errorf(
			"this request needs the scope %s: send a token as \"Authorization: Bearer TOKEN\" (peer: --token-file or GRAPEVINE_TOKEN); the node's operator makes one with peer token create --scope %[1]s", need))
	}
	return client, connect.NewError(connect.CodePermissionDenied, fmt.Errorf(
		"this request needs the scope %s, and the %s has the scope %s: ask the node's operator for a token from peer token create --scope %[1]s", need, client.Name, client.Scope))
}

// isProbe reports whether a pattern is that of a health check.
func isProbe(pattern string) bool { return pattern == "GET /healthz" || pattern == "GET /readyz" }

// authorize returns the client, or an error if it may not make a request. Otherwise it watches the request until done is called: cancel is called
// with the refusal if the client loses its scope meanwhile.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request, pattern string, cancel context.CancelCauseFunc) (_ access.Client, done func(), err error) {
	c, p := s.callerOf(r), s.authority.Last()
	if scopeOf(pattern) != access.None { // a probe does not wait for the disk
		p = s.authority.Refresh()
	}
	client, err := s.decide(p, c, pattern)
	if err != nil {
		err = s.deny(w, r, err)
		s.accessLog.refusal(requester{pattern, client.Name, r.RemoteAddr}, err)
		return access.Client{}, nil, err
	}
	if isGuess := p.Secured && (c.token != "" || len(c.chain) > 0) && client.Name == ""; isGuess { // at an open route
		s.throttle(w, r)
	}
	if scopeOf(pattern) == access.None {
		return client, func() {}, nil
	}
	markClient(r.Context())
	running := &runningRequest{c, pattern, cancel}
	s.running.Store(running, nil)
	if last := s.authority.Last(); last != p { // reconsider may have missed the request
		s.reconsiderOne(last, running)
	}
	return client, func() { s.running.Delete(running) }, nil
}

// deny counts a refusal and sets its headers. It returns the error for the client.
func (s *Server) deny(w http.ResponseWriter, r *http.Request, err error) error {
	s.offerCookie(w, r)
	if _, isGuess := errors.AsType[errInvalid](err); isGuess && s.throttle(w, r) {
		w.Header().Set("Retry-After", "1")
		err = connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("too many invalid credentials from this address: %w", errors.Unwrap(err)))
	}
	code := connect.CodeOf(err)
	if code == connect.CodeUnauthenticated {
		w.Header().Set("WWW-Authenticate", `Bearer realm="grapevine"`)
	}
	s.cfg.OnRefusal(code.String())
	return err
}

// throttle counts invalid credentials, and reports whether their address is over the limit. Then the guess costs its client the connection.
// Valid credentials never get here, so that guessing locks nobody out. The answer is not delayed, since waiting guesses would take the
// connections of their address.
func (s *Server) throttle(w http.ResponseWriter, r *http.Request) bool {
	if s.guesses.Allow(time.Now(), sourceOf(r.RemoteAddr)) {
		return false
	}
	w.Header().Set("Connection", "close")
	return true
}

// runningRequest is an authorized request that has not ended.
type runningRequest struct {
	caller  caller
	pattern string
	cancel  context.CancelCauseFunc
}

// reconsider ends the running requests that a policy refuses now.
func (s *Server) reconsider(p *access.Policy) {
	for r := range s.running.Range {
		s.reconsiderOne(p, r.(*runningRequest))
	}
}

func (s *Server) reconsiderOne(p *access.Policy, r *runningRequest) {
	if _, err := s.decide(p, r.caller, r.pattern); err != nil && !errors.Is(err, access.ErrChanging) {
		r.cancel(err)
	}
}

// lostAccess returns the refusal for a request whose client has lost its scope, or nil.
func lostAccess(ctx context.Context) error {
	if err, ok := errors.AsType[*connect.Error](context.Cause(ctx)); ok {
		return err
	}
	return nil
}

// CertificateExpiry returns the end of the certificate that the server presents now, or the zero time if it does not use TLS.
func (s *Server) CertificateExpiry() time.Time { return s.authority.Expiry() }

// warnOfExposure logs what a public API lacks.
func (s *Server) warnOfExposure() {
	switch {
	case !s.cfg.Public:
	case !s.authority.Last().Secured:
		s.cfg.Logger.Warn("the API is public and has no authentication: whoever reaches it can read the chain and submit transactions", "api", s.Addr(),
			"advice", "run peer token create, or confirm it with api_anonymous")
	case !s.hasTLS && s.authority.Last().Anonymous < access.Submit:
		s.cfg.Logger.Warn("the API is public and has no TLS: tokens cross the network in clear text", "api", s.Addr(), "advice", "run peer cert create")
	}
}

// serveReady answers /readyz. A client that may not read gets the status alone.
func (s *Server) serveReady(w http.ResponseWriter, r *http.Request) {
	p := s.authority.Last()
	client, _ := s.decide(p, s.callerOf(r), r.Pattern)
	mayRead := client.Scope >= access.Read
	switch err := errors.Join(s.cfg.Ready(), p.Err()); {
	case err != nil && mayRead:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		s.offerCookie(w, r)
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ok")
		// The failure of another peer does not change the HTTP status: this node accepts transactions and
		// serves the chain, and so must not be restarted or taken out of service.
		if note := s.cfg.Note(); note != "" && mayRead {
			fmt.Fprintln(w, "note: "+note)
		}
	}
}
