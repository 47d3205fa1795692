package apiconn

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
)

// Attempts decides whether a node may have carried out a request without its client's knowledge. An attempt is in doubt from the moment
// at which it has a connection, until the node itself answers it. A request can have several, since this package and net/http repeat it.
type Attempts struct {
	open      atomic.Bool // the last attempt has no answer
	abandoned atomic.Bool // an earlier one has none
}

type attemptsKey struct{}

// Track returns a context that records the attempts of its requests, which must not overlap. It returns ctx itself if that does so already.
func Track(ctx context.Context) (context.Context, *Attempts) {
	if a, ok := ctx.Value(attemptsKey{}).(*Attempts); ok {
		return ctx, a
	}
	a := new(Attempts)
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		if a.open.Swap(true) {
			a.abandoned.Store(true)
		}
	}}
	return httptrace.WithClientTrace(context.WithValue(ctx, attemptsKey{}, a), trace), a
}

// Answered notes that the caller has read the node's answer to the last attempt.
func (a *Attempts) Answered() { a.open.Store(false) }

// InDoubt reports whether some attempt has had a connection, and no answer of the node.
func (a *Attempts) InDoubt() bool { return a.open.Load() || a.Abandoned() }

// Abandoned reports whether that holds for an attempt before the last one. The last answer then does not tell all.
func (a *Attempts) Abandoned() bool { return a.abandoned.Load() }

// refusalCodes are the codes of errors that a node sends only before it carries a submission out. An HTTP status proves nothing: a proxy
// also sends 403, 404 or 405 in place of an answer that it has lost or withheld.
var refusalCodes = []string{"invalid_argument", "not_found", "permission_denied", "resource_exhausted", "unauthenticated", "unimplemented"}

// maxRefusalBytes exceeds the size of a node's errors.
const maxRefusalBytes = 16 << 10

// noteRefusal notes a response as the answer to a tracked request if it is the node's own refusal. The body remains readable.
func noteRefusal(ctx context.Context, res *http.Response) {
	a, ok := ctx.Value(attemptsKey{}).(*Attempts)
	if !ok || res.StatusCode < http.StatusBadRequest {
		return
	}
	var read bytes.Buffer
	var refusal struct{ Code string }
	err := json.NewDecoder(io.TeeReader(io.LimitReader(res.Body, maxRefusalBytes), &read)).Decode(&refusal)
	if err == nil && slices.Contains(refusalCodes, refusal.Code) {
		a.Answered()
	}
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&read, res.Body), res.Body}
}
