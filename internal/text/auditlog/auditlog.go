// Package auditlog marks the lines of the audit log, so that they pass the log level and a full queue. It also lets the code that carries out an
// operation say what has happened.
//
// This package is for contributors.
package auditlog

import (
	"context"
	"log/slog"
)

// Kind is the kind of a log line.
type Kind int

// The kinds. All but Diagnostic belong to the audit log.
const (
	Diagnostic Kind = iota
	Refusal         // of a request; strangers can cause these, so they give way to the following kinds
	Change          // of credentials or settings
	Operation       // of a client, whose answer waits for the line
	Kinds           // the number of kinds
)

type kindKey struct{}

// KindOf returns the kind of a line, from the context that a slog.Handler gets.
func KindOf(ctx context.Context) Kind {
	kind, _ := ctx.Value(kindKey{}).(Kind)
	return kind
}

// Logger returns a logger for lines of a kind. They keep their levels, but reach every handler that is enabled for errors.
func Logger(log *slog.Logger, kind Kind) *slog.Logger {
	return slog.New(handler{log.Handler(), kind})
}

type handler struct {
	next slog.Handler
	kind Kind
}

// Enabled implements slog.Handler.
func (h handler) Enabled(ctx context.Context, _ slog.Level) bool {
	return h.next.Enabled(context.WithValue(ctx, kindKey{}, h.kind), slog.LevelError)
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	return h.next.Handle(context.WithValue(ctx, kindKey{}, h.kind), r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.next.WithAttrs(attrs), h.kind}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler { return handler{h.next.WithGroup(name), h.kind} }
