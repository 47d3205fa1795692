package blocklog

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/internal/text/logline"
)

// SummaryMessage is the message of a line that summarizes blocks.
const SummaryMessage = "blocks accepted"

// Handler summarizes a node's lines about accepted blocks, and passes all other lines on. The handlers that WithAttrs and WithGroup derive
// from it summarize nothing.
type Handler struct {
	slog.Handler

	mu         sync.Mutex
	summarizer Summarizer  // guarded by mu
	timer      *time.Timer // guarded by mu; writes the summary if no further block comes; nil: not running
}

// Handle implements slog.Handler.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Message != logline.BlockAccepted {
		return h.Handler.Handle(ctx, r)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.write(h.summarizer.Due(r.Time))
	if h.summarizer.Add(r.Time, arrivalOf(r)) {
		return h.Handler.Handle(ctx, r)
	}
	if h.timer == nil {
		h.timer = time.AfterFunc(time.Until(h.summarizer.end), h.writeIfDue)
	}
	return nil
}

func (h *Handler) writeIfDue() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.write(h.summarizer.Due(time.Now()))
}

// Flush writes the summary of the blocks that have no line yet.
func (h *Handler) Flush() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.write(h.summarizer.Flush())
}

// write writes a summary if there is one. The caller must hold mu.
func (h *Handler) write(s Summary, exists bool) {
	if !exists {
		return
	}
	h.timer.Stop()
	h.timer = nil

	attrs := []any{"from_height", s.From, "to_height", s.To, "txs", s.Txs, "bytes", s.Bytes, "latency_p50", s.P50, "latency_max", s.Max}
	for via := arrival.Push; via <= arrival.CatchUp; via++ {
		if s.Ways[via].Arrivals > 0 {
			attrs = append(attrs, strings.ReplaceAll(via.String(), "-", "_"), s.Ways[via].Arrivals)
		}
	}
	slog.New(h.Handler).Info(SummaryMessage, attrs...)
}

// arrivalOf reads the attributes of arrival.Accepted.Attrs.
func arrivalOf(r slog.Record) (a Arrival) {
	for attr := range r.Attrs {
		switch value := attr.Value; attr.Key {
		case "height":
			a.Height = value.Uint64()
		case "txs":
			a.Txs = int(value.Int64())
		case "bytes":
			a.Bytes = int(value.Int64())
		case "latency":
			a.Latency = value.Duration()
		case "newcomer":
			a.Newcomer = value.Bool()
		case "via":
			a.Via, _ = value.Any().(arrival.Via)
		}
	}
	return a
}
