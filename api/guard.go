package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/api/access"
	"grapevine/internal/app/execution"
	"grapevine/internal/client/apicall"
)

// guard passes allowed requests to next, and limits their memory and time.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		from := sourceOf(r.RemoteAddr)
		budget := &requestBudget{body: s.bodies.open(from), minimum: s.small.open(from), small: s.small.open(from), large: s.large.open(from), stall: s.cfg.Stall}
		defer budget.release()
		p := &pacedWriter{ResponseWriter: w, control: http.NewResponseController(w), stall: s.cfg.Stall, onLargeAnswer: budget.encoded}
		defer p.finish()
		if s.serveCORS(p, r) {
			return
		}
		ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), requestBudgetKey{}, budget))
		defer cancel(nil)
		_, pattern := s.mux.Handler(r)
		acceptTokenAsPassword(r, pattern)
		client, done, err := s.checkClient(p, r, pattern, cancel)
		if err != nil {
			s.refuse(p, r, err)
			return
		}
		defer done()
		ctx = execution.WithClient(ctx, cmp.Or(client.Name, from.String()))
		ctx = context.WithValue(ctx, requesterKey{}, requester{pattern, client.Name, r.RemoteAddr})
		if isProfile := strings.HasPrefix(pattern, "GET /debug/pprof/"); isProfile { // it changes nothing, but shows the node's insides
			s.accessLog.operation(ctx, new(error), "path", clipped(r.URL.Path))
		}
		if client.Scope >= access.Read {
			h.Set(apicall.NetworkHeader, s.network)
			h.Add("Access-Control-Expose-Headers", apicall.NetworkHeader)
		}
		if client.Scope < access.Submit {
			budget.body.release()
			budget.body = s.reads.open(from)
		}
		if err := cmp.Or(s.admit(p, r, pattern, budget), lostAccess(ctx)); err != nil {
			s.refuse(p, r, err)
			return
		}
		next.ServeHTTP(p, r.WithContext(ctx))
		if p.stalled {
			s.cfg.Logger.Info("api client disconnected: it does not read its answer", "remote", r.RemoteAddr, "path", r.URL.Path, "stall", s.cfg.Stall)
		}
	})
}

// refuse sends an error as the answer, in the form of the client's protocol.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	if werr := s.errors.Write(w, r, err); werr != nil {
		s.cfg.Logger.Debug("api answer not written", "path", r.URL.Path, "err", werr)
	}
}

// checkHost returns an error if the Host header is not a name of this node. This prevents DNS rebinding:
// the attacker's host name resolves to the address of this node, so that a browser treats the node and
// the attacker's page as the same origin. Only the Host header shows the attacker's name. IP addresses
// in the Host header are safe. Without Config.Public only loopback addresses are valid.
func (s *Server) checkHost(r *http.Request) error {
	if r.Host == "" { // as in the health checks of load balancers; every browser sends the header
		return nil
	}

	host := hostName(r.Host)
	if ip := net.ParseIP(host); ip != nil && (s.cfg.Public || ip.IsLoopback()) {
		return nil
	}
	isListenHost := host != "" && host == hostName(s.cfg.Listen)
	if host == "localhost" || isListenHost || s.isConfiguredHost(host) || s.authority.Certifies(host) {
		return nil
	}
	address := "its IP address"
	if addr := s.listener.Addr().String(); !net.ParseIP(hostName(addr)).IsUnspecified() {
		address = "its address, such as " + addr
	}
	return fmt.Errorf("host %q is not a name of this node: use %s, or add this name to its setting api_hosts", r.Host, address)
}

// isConfiguredHost reports whether a host is one of Config.Hosts.
func (s *Server) isConfiguredHost(host string) bool {
	return slices.ContainsFunc(*s.hosts.Load(), func(name string) bool { return strings.EqualFold(name, host) })
}

// hostName returns the host of an address host:port or host, in lower case, without the brackets of an IPv6
// address and without a final dot.
func hostName(hostPort string) string {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]") // no port
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// checkOrigin returns an error if a browser has sent the request for a page of another origin. Browsers
// send the header Origin with every request except simple GET requests. For these, newer browsers send
// Sec-Fetch-Site. Other clients send neither header. Following a link to this node's web page is allowed.
func (s *Server) checkOrigin(r *http.Request) error {
	if s.isAllowedOrigin(r) {
		return nil
	}
	if origin := r.Header.Get("Origin"); origin != "" {
		if s.isOwnOrigin(r) {
			return nil
		}
		return fmt.Errorf("origin %q: pages of other origins may not use this API, unless the setting api_origins lists them; if this is the node's own page behind a proxy, add its host to the setting api_hosts, and configure the proxy to pass on the header Host unchanged (nginx: proxy_set_header Host $http_host)", origin)
	}
	site := r.Header.Get("Sec-Fetch-Site")
	if site == "" || site == "none" || site == "same-origin" {
		return nil
	}
	navigates := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate" // a frame does that too
	if navigates && r.Header.Get("Sec-Fetch-Dest") == "document" && r.URL.Path == "/" {
		return nil
	}
	return fmt.Errorf("%s request: pages of other origins may not use this API", site)
}

// isOwnOrigin reports whether the header Origin names this node.
//
// A proxy can replace the Host header by an address, as nginx does by default. So an Origin without a
// port that is one of Config.Hosts is always valid, even if it differs from the Host header.
func (s *Server) isOwnOrigin(r *http.Request) bool {
	u, err := url.Parse(r.Header.Get("Origin"))
	return err == nil && (u.Host == r.Host || u.Port() == "" && s.isConfiguredHost(u.Hostname()))
}

// isMonitoring reports whether a request is for a monitoring page. The node answers such requests even if it
// is overloaded, because the monitoring pages show the reason.
func isMonitoring(r *http.Request) bool {
	return r.Method == http.MethodGet && (r.URL.Path == "/healthz" || r.URL.Path == "/readyz" || r.URL.Path == "/metrics")
}

// refusedBodyTimeout is how long the server discards the body of a request without the scope or for an open route, so that its client can read the answer.
const refusedBodyTimeout = time.Second

// checkClient checks a request's host, origin and credentials, by its headers alone. See authorize for cancel and done.
func (s *Server) checkClient(w http.ResponseWriter, r *http.Request, pattern string, cancel context.CancelCauseFunc) (client access.Client, done func(), err error) {
	if inReserve(r.Context()) {
		w.Header().Set("Connection", "close")
	}
	control := http.NewResponseController(w)
	if hasBody(r) { // set the deadline before any refusal, since the server also reads the rest of a refused request
		control.SetReadDeadline(time.Now().Add(s.cfg.Stall))
	}
	if err := cmp.Or(s.checkHost(r), s.checkOrigin(r)); err != nil {
		s.cfg.OnRefusal(connect.CodePermissionDenied.String())
		err = connect.NewError(connect.CodePermissionDenied, err)
		s.accessLog.refusal(requester{route: pattern, remote: r.RemoteAddr}, err)
		return access.Client{}, nil, err
	}
	if client, done, err = s.authorize(w, r, pattern, cancel); hasBody(r) && (err != nil || scopeOf(pattern) == access.None) {
		control.SetReadDeadline(time.Now().Add(min(refusedBodyTimeout, s.cfg.Stall)))
	}
	return client, done, err
}

func hasBody(r *http.Request) bool { return r.Body != nil && r.Body != http.NoBody }

// admit reads the body of a request, within the limits. If the request must be refused, admit returns the reason.
func (s *Server) admit(w http.ResponseWriter, r *http.Request, pattern string, budget *requestBudget) error {
	switch {
	case isMonitoring(r):
		return nil
	case inReserve(r.Context()):
		return budget.busyError(connLimits)
	case scopeOf(pattern) == access.None: // its answer is a constant, and strangers must not take the memory of clients
		return nil
	}
	// Do not read the body of a bidirectional stream here, since the client sends the rest of it only after
	// it has received answers. A call of an unknown method may also be such a stream.
	mayBeBidi := pattern == notFoundPattern || isBidi(pattern)
	if hasBody(r) && !mayBeBidi {
		control := http.NewResponseController(w)
		body, err := s.readBody(control, r.Body, maxRequest(pattern), budget)
		if err != nil {
			return err
		}
		control.SetReadDeadline(time.Time{})
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	if !budget.minimum.tryAcquire(minAnswerCost) {
		return budget.busyError("requests")
	}
	return nil
}

// minBodyBuffer is the initial size of the buffer for a body.
const minBodyBuffer = 512

// readBody reads the complete body of a request, in at most bodyTimeout. It acquires memory when its buffer
// grows, which has at most twice the size of the received data. So a client cannot reserve memory by a large
// Content-Length header.
func (s *Server) readBody(control *http.ResponseController, in io.Reader, limit int, budget *requestBudget) ([]byte, error) {
	end := time.Now().Add(bodyTimeout)
	var body []byte
	for {
		if len(body) == cap(body) {
			size := max(minBodyBuffer, 2*cap(body))
			// Do not wait for memory, since this could cause a deadlock: the memory may belong to another
			// request on the same connection, whose body cannot arrive before the rest of this body is read.
			if !budget.body.tryAcquire(int64(size - cap(body))) {
				return nil, budget.busyError("requests")
			}
			body = append(make([]byte, 0, size), body...)
		}
		deadline := time.Now().Add(s.cfg.Stall)
		if deadline.After(end) {
			deadline = end
		}
		control.SetReadDeadline(deadline)
		n, err := in.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		switch {
		case len(body) > limit:
			return nil, refuseTooLarge(in, limit)
		case err == io.EOF:
			return body, nil
		case errors.Is(err, os.ErrDeadlineExceeded) && s.listener.queue.IsLong(): // the body may be waiting in the socket
			return nil, budget.busyError("requests")
		case err != nil:
			return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("reading the request: %w", err))
		}
	}
}

// refuseTooLarge returns the error for a request that is too large. Before that it reads and discards more of the
// body, since many clients read the answer only after they have sent the whole request.
func refuseTooLarge(body io.Reader, limit int) error {
	io.CopyN(io.Discard, body, 4*int64(limit)) // ignore errors: the client then does not read the answer either
	err := fmt.Errorf("the request is larger than %d bytes", limit)
	if limit > maxSmallRequest {
		err = fmt.Errorf("%w: send the transactions in several requests", err)
	}
	return connect.NewError(connect.CodeResourceExhausted, err)
}

// pacedWriter returns an error if the client reads too slowly, or does not read at all. There is no deadline
// between two writes, since a stream may have no data for hours.
type pacedWriter struct {
	http.ResponseWriter
	control       *http.ResponseController
	stall         time.Duration
	onLargeAnswer func(size int) // called with the size of a large answer before the answer is written
	waited        time.Duration  // total time of all writes
	sent          int            // number of written bytes
	stalled       bool           // a write has timed out because the client did not read
}

const (
	// chunkSize is the number of bytes that a client must read within Config.Stall. Even a slow
	// client can do this.
	chunkSize = 64 << 10
	// minRate is the minimum average rate at which a client must read, in bytes per second (a guess:
	// half a Mbit/s). It applies only after all writes together have taken Config.Stall. Without this
	// limit, a slower client would occupy the memory for its answer for hours.
	minRate = 64 << 10
)

// Write implements http.ResponseWriter.
func (p *pacedWriter) Write(b []byte) (written int, err error) {
	if len(b) > chunkSize { // a large answer, which is written in one call; the data from which it was encoded is no longer needed
		p.onLargeAnswer(len(b) + minAnswerCost)
	}
	for err == nil {
		chunk := b[:min(len(b), chunkSize)]
		b = b[len(chunk):]
		err = p.withDeadline(func() error {
			n, err := p.ResponseWriter.Write(chunk)
			written += n
			p.sent += n
			return err
		})
		if len(b) == 0 {
			break
		}
	}
	return written, err
}

// Flush implements http.Flusher.
func (p *pacedWriter) Flush() { p.FlushError() }

// FlushError is called by http.ResponseController.
func (p *pacedWriter) FlushError() error { return p.withDeadline(p.control.Flush) }

// withDeadline calls write with a write deadline. The write may take at most Config.Stall, and at most the time that
// minRate still allows.
func (p *pacedWriter) withDeadline(write func() error) error {
	start := time.Now()
	allowed := p.stall + time.Duration(p.sent)*time.Second/minRate // for all writes together
	deadline := start.Add(min(p.stall, allowed-p.waited))
	p.control.SetWriteDeadline(deadline)
	err := write()
	p.waited += time.Since(start)
	if err != nil {
		timedOut := !time.Now().Before(deadline)
		p.stalled = p.stalled || timedOut
		return err
	}
	p.control.SetWriteDeadline(time.Time{})
	return nil
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (p *pacedWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// finish sets the deadline for data that is still in a buffer when the handler returns.
func (p *pacedWriter) finish() { p.control.SetWriteDeadline(time.Now().Add(p.stall)) }
