package api

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/api/access"
	"grapevine/internal/text/auditlog"
)

// In each window, the first refusals have lines of their own, and one line counts the rest. So strangers cannot flood the log.
const (
	refusalWindow   = 10 * time.Second
	maxRefusalLines = 10
)

// requester is who has made a request, and for what. It has no secret.
type requester struct {
	route  string // the pattern of the mux
	client string // as in access.Client
	remote string
}

type requesterKey struct{}

func (r requester) attrs() []any {
	return []any{"route", r.route, "client", cmp.Or(r.client, "anonymous"), "remote", r.remote}
}

// accessLog records the operations that change a node or its network, and the refused requests. It is safe for concurrent use.
type accessLog struct {
	log *slog.Logger

	mu        sync.Mutex
	windowEnd time.Time
	lines     int         // of refusals in this window
	omitted   int         // refusals that no line has counted yet
	summary   *time.Timer // calls summarize; nil unless omitted is positive
}

// operation logs the end of the operation that ctx belongs to. The error is a pointer, so that the call can be deferred.
func (l *accessLog) operation(ctx context.Context, err *error, details ...any) {
	l.record(ctx, auditlog.OutcomeOf(ctx, *err), *err, details...)
}

// record logs an operation with an outcome. The error may be nil.
func (l *accessLog) record(ctx context.Context, outcome auditlog.Outcome, err error, details ...any) {
	who, _ := ctx.Value(requesterKey{}).(requester)
	if outcome == auditlog.Failed && scopeOf(who.route) != access.Operate { // every client that may submit can cause any number of these
		l.refusal(who, err)
		return
	}

	attrs := append(who.attrs(), details...)
	attrs = append(attrs, "outcome", string(outcome))
	if err != nil {
		attrs = append(attrs, "err", clipped(err))
	}
	auditlog.Logger(l.log, auditlog.Operation).Info("api operation", attrs...)
}

// refusal logs or counts a refused request.
func (l *accessLog) refusal(who requester, err error) {
	if l.hasRoom() {
		attrs := append(who.attrs(), "code", connect.CodeOf(err).String(), "err", clipped(err))
		auditlog.Logger(l.log, auditlog.Refusal).Info("api request refused", attrs...)
	}
}

// hasRoom reports whether a refusal gets a line, and otherwise counts it.
func (l *accessLog) hasRoom() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); !now.Before(l.windowEnd) {
		l.windowEnd, l.lines = now.Add(refusalWindow), 0
	}
	if l.lines < maxRefusalLines {
		l.lines++
		return true
	}

	l.omitted++
	if l.summary == nil {
		l.summary = time.AfterFunc(time.Until(l.windowEnd), l.summarize)
	}
	return false
}

// summarize logs the number of omitted refusals, if there are any.
func (l *accessLog) summarize() {
	l.mu.Lock()
	omitted := l.omitted
	if l.summary != nil {
		l.summary.Stop()
	}
	l.omitted, l.summary = 0, nil
	l.mu.Unlock()

	if omitted > 0 {
		auditlog.Logger(l.log, auditlog.Refusal).Info("more api requests refused", "count", omitted)
	}
}

// clipped returns the beginning of a value's text, which a client may have chosen.
func clipped(value any) string { return fmt.Sprintf("%.200s", fmt.Sprint(value)) }
