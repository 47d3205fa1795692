package main

import (
	"context"
	"log/slog"

	"grapevine/internal/text/auditlog"
)

// logHandler passes lines to a lossyLog, by their kinds. It has a handler for each kind, since a handler holds a lock while it writes.
type logHandler struct {
	out    *lossyLog
	byKind [auditlog.Kinds]slog.Handler
}

// logger returns a logger that writes to l. The level does not apply to the audit log.
func (l *lossyLog) logger(level *slog.LevelVar) *slog.Logger {
	h := logHandler{out: l}
	for kind := range auditlog.Kinds {
		h.byKind[kind] = newLogger(kindWriter{l, kind}, l.format, level).Handler()
	}
	return slog.New(h)
}

// Enabled implements slog.Handler.
func (h logHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return auditlog.KindOf(ctx) != auditlog.Diagnostic || h.byKind[auditlog.Diagnostic].Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h logHandler) Handle(ctx context.Context, r slog.Record) error {
	kind := auditlog.KindOf(ctx)
	err := h.byKind[kind].Handle(ctx, r)
	if kind == auditlog.Operation { // outside that lock, so that the waits of several operations do not add up
		h.out.awaitAudit()
	}
	return err
}

// WithAttrs implements slog.Handler.
func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for kind, next := range h.byKind {
		h.byKind[kind] = next.WithAttrs(attrs)
	}
	return h
}

// WithGroup implements slog.Handler.
func (h logHandler) WithGroup(name string) slog.Handler {
	for kind, next := range h.byKind {
		h.byKind[kind] = next.WithGroup(name)
	}
	return h
}

// kindWriter writes lines of one kind.
type kindWriter struct {
	out  *lossyLog
	kind auditlog.Kind
}

// Write implements io.Writer. It never fails, since an error could not be logged either.
func (w kindWriter) Write(line []byte) (int, error) {
	w.out.add(w.kind, line)
	return len(line), nil
}
