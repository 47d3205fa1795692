package blocklog

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/internal/text/logline"
)

// recorder keeps the message and the first attributes of each line.
type recorder struct {
	slog.Handler
	mu    sync.Mutex
	lines []string
}

func (r *recorder) Enabled(context.Context, slog.Level) bool { return true }

func (r *recorder) Handle(_ context.Context, record slog.Record) error {
	line := record.Message
	for attr := range record.Attrs {
		line += " " + attr.String()
		if record.Message == logline.BlockAccepted {
			break
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, line)
	return nil
}

func TestFrequentBlocksAreSummarized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, height := &recorder{}, uint64(0)
		h := &Handler{Handler: out}
		accept := func(blocks int, every time.Duration) {
			for range blocks {
				height++
				a := arrival.Accepted{Height: height, Txs: 2, Bytes: 100, Latency: time.Duration(height) * time.Millisecond, Facts: arrival.Facts{Via: arrival.Push}}
				slog.New(h).Info(logline.BlockAccepted, a.Attrs()...)
				time.Sleep(every)
			}
		}
		own := func(from, to int) (lines []string) {
			for height := from; height <= to; height++ {
				lines = append(lines, fmt.Sprint("block accepted height=", height))
			}
			return lines
		}
		expect := func(what string, want ...string) {
			t.Helper()
			synctest.Wait()
			if !slices.Equal(out.lines, want) {
				t.Errorf("%s:\n got %q\nwant %q", what, out.lines, want)
			}
			out.lines = nil
		}
		accept(20, 100*time.Millisecond)
		expect("ten a second", own(1, 20)...)
		accept(100, 20*time.Millisecond)
		expect("fifty a second", append(own(21, 30),
			"blocks accepted from_height=31 to_height=70 txs=80 bytes=4000 latency_p50=50ms latency_max=70ms push=40",
			"blocks accepted from_height=71 to_height=120 txs=100 bytes=5000 latency_p50=95ms latency_max=120ms push=50")...)
		time.Sleep(time.Second)
		accept(12, 0)
		slog.New(h).Warn("other")
		h.Flush()
		expect("after a pause, and at the stop", append(own(121, 130), "other",
			"blocks accepted from_height=131 to_height=132 txs=4 bytes=200 latency_p50=131ms latency_max=132ms push=2")...)
	})
}

func TestBlockInTwoWindowsCountsOnce(t *testing.T) {
	var s Summarizer
	now := time.Unix(1, 0)
	for height := range uint64(maxShown + 1) {
		s.Add(now, Arrival{Height: height, Txs: 1})
	}
	now = now.Add(window)
	first, _ := s.Due(now)
	s.Add(now, Arrival{Height: maxShown, Txs: 1})
	s.Add(now, Arrival{Height: maxShown + 1, Txs: 1})
	if second, _ := s.Flush(); first.Txs != 1 || second.Txs != 1 || second.Arrivals != 2 {
		t.Errorf("the summaries are %+v and %+v: want one transaction in each", first, second)
	}
}
