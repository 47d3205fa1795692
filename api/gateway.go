package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/block"
	"grapevine/internal/api/gateway"
	"grapevine/ledger"
)

// The patterns of the gateway for CometBFT's RPC.
const (
	gatewayJSON = "POST /{$}"
	gatewayURI  = "GET /{method}"
	gatewayForm = "POST /{method}"
)

// hasGateway is an Application of a node that may have a gateway.
type hasGateway interface{ Gateway() *gateway.Gateway }

// handleGateway registers the gateway, if the node has one.
func (s *Server) handleGateway(mux *router, n *node) {
	a, ok := s.cfg.App.(hasGateway)
	if !ok || a.Gateway() == nil {
		return
	}
	serve := func(w http.ResponseWriter, r *http.Request) {
		budget := budgetOf(r.Context())
		budget.inParts = true
		c := &gatewayClient{s: s, n: n, r: r, budget: budget, results: budget.body.limiter.open(budget.body.address)}
		defer c.results.release()
		if r.Pattern != gatewayJSON {
			a.Gateway().ServeURI(w, r, r.PathValue("method"), c)
			return
		}
		body, _ := io.ReadAll(r.Body) // it is in memory
		a.Gateway().ServeJSON(w, r, body, c)
	}
	for _, pattern := range []string{gatewayJSON, gatewayURI, gatewayForm} {
		mux.HandleFunc(pattern, serve)
	}
}

// acceptTokenAsPassword lets a client of the gateway send its token as the password of the user "token". CometBFT's Go client, and so
// the command lines of chains, can send no other credentials.
func acceptTokenAsPassword(r *http.Request, pattern string) {
	isGateway := pattern == gatewayJSON || pattern == gatewayURI || pattern == gatewayForm
	if user, password, _ := r.BasicAuth(); isGateway && user == "token" {
		r.Header.Set("Authorization", "Bearer "+password)
	}
}

// gatewayClient implements gateway.Client.
type gatewayClient struct {
	s       *Server
	n       *node
	r       *http.Request
	budget  *requestBudget
	results *lease // for what the current answer has read from the application
}

// isBrowser reports whether a request may be a browser's. Without TLS a browser sends no Sec-Fetch headers.
func isBrowser(r *http.Request) bool {
	for name := range r.Header {
		if strings.HasPrefix(name, "Sec-Fetch-") {
			return true
		}
	}
	return strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

func (c *gatewayClient) MaySubmit() error {
	// Any page or link can make a browser send a GET, and after a redirect no header says which.
	if c.r.Method != http.MethodPost && isBrowser(c.r) {
		c.s.cfg.OnRefusal(connect.CodePermissionDenied.String())
		return errors.New("a page of another origin may have caused this GET: broadcast by POST")
	}
	client, err := c.s.decide(c.s.authority.Last(), c.s.callerOf(c.r), "POST /v1/txs")
	if err != nil {
		c.s.accessLog.refusal(requester{"gateway", client.Name, c.r.RemoteAddr}, err)
		c.s.cfg.OnRefusal(connect.CodeOf(err).String())
	}
	return err
}

func (c *gatewayClient) AwaitTurn(bytes int) (func(), error) { return awaitTurn(c.r.Context(), bytes) }

func (c *gatewayClient) Yield(ctx context.Context, bytes int) {
	yieldToSubmissions(ctx, minAnswerCost+bytes)
}

func (c *gatewayClient) Hold(bytes int) error { return c.take(c.budget.body, bytes) }

func (c *gatewayClient) Grow(bytes int) error { return c.take(c.results, bytes) }

func (c *gatewayClient) take(l *lease, bytes int) error {
	if !l.tryAcquire(int64(bytes)) {
		return c.budget.busyError("requests")
	}
	return nil
}

func (c *gatewayClient) Reserve(ctx context.Context, bytes int) error {
	c.results.shrinkTo(0)
	return c.budget.acquireSoon(ctx, bytes)
}

func (c *gatewayClient) Wait(ctx context.Context, d time.Duration) (context.Context, func(), error) {
	return c.n.startWait(ctx, d.Nanoseconds())
}

func (c *gatewayClient) Place(ctx context.Context, t *block.Tx) (ledger.Place, error) {
	return c.n.awaitPlace(ctx, t)
}
