// Package blocklog keeps logs readable when blocks are frequent. Up to ten blocks a second have lines of their own. Above that, one line
// summarizes each second.
//
// This package is for contributors.
package blocklog

import (
	"slices"
	"time"

	"grapevine/dissemination/arrival"
)

const (
	// window is the time that a summary covers.
	window = time.Second
	// maxShown is the number of blocks in a window that have lines of their own.
	maxShown = 10
)

// Arrival is the acceptance of a block by a peer.
type Arrival struct {
	Height     uint64
	Txs, Bytes int
	Latency    time.Duration
	Via        arrival.Via // a peer's own block counts for no way
	Newcomer   bool
	Peer       int
}

// Way counts the arrivals that came in one way.
type Way struct {
	Arrivals int
	Peers    []int // in the order of their first arrivals
}

// Summary describes the arrivals of a window that have no lines of their own.
type Summary struct {
	At                 time.Time // of the last arrival
	From, To           uint64    // the lowest and the highest height
	Blocks, Txs, Bytes int       // each block counts once, however many peers have accepted it
	Arrivals           int
	P50, Max           time.Duration            // of the latencies; zero if there are none
	Ways               [arrival.CatchUp + 1]Way // by arrival.Via
}

// Summarizer decides which arrivals have lines of their own, and summarizes the others. It reads no clock. The zero value is ready to use.
type Summarizer struct {
	end       time.Time       // of the window; zero: no window is open
	busyUntil time.Time       // a window that begins before this follows a busy one
	afterBusy bool            // this window follows a busy one, and shows no block
	shown     map[uint64]bool // the heights in this window, and whether they have lines of their own
	before    map[uint64]bool // the same for the last window
	summary   Summary
	latencies []time.Duration
}

// Add records an arrival, and reports whether it has a line of its own. The caller calls [Summarizer.Due] with the same time before.
func (s *Summarizer) Add(at time.Time, a Arrival) (show bool) {
	if s.end.IsZero() {
		s.end, s.afterBusy, s.shown = at.Add(window), at.Before(s.busyUntil), map[uint64]bool{}
	}
	show, known := s.shown[a.Height]
	if !known {
		show = !s.afterBusy && len(s.shown) < maxShown
		s.shown[a.Height] = show
	}
	if show {
		return true
	}
	sum := &s.summary
	if sum.Arrivals == 0 || a.Height < sum.From {
		sum.From = a.Height
	}
	sum.At, sum.To, sum.Arrivals = at, max(sum.To, a.Height), sum.Arrivals+1
	if _, isCounted := s.before[a.Height]; !known && !isCounted {
		sum.Blocks, sum.Txs, sum.Bytes = sum.Blocks+1, sum.Txs+a.Txs, sum.Bytes+a.Bytes
	}
	if arrival.IsDelivery(a.Via, a.Newcomer) {
		s.latencies = append(s.latencies, a.Latency)
	}
	if a.Via != arrival.Own {
		sum.Ways[a.Via].add(a.Peer)
	}
	return false
}

func (w *Way) add(peer int) {
	w.Arrivals++
	if !slices.Contains(w.Peers, peer) {
		w.Peers = append(w.Peers, peer)
	}
}

// Due ends the window if its time has passed, or if the clock was set back. It returns the window's summary, if there is one.
func (s *Summarizer) Due(now time.Time) (Summary, bool) {
	if left := s.end.Sub(now); left > 0 && left <= 2*window {
		return Summary{}, false
	}
	return s.Flush()
}

// Flush ends the window, and returns its summary, if there is one.
func (s *Summarizer) Flush() (Summary, bool) {
	if s.end.IsZero() {
		return Summary{}, false
	}
	sum, exists := s.Take()

	next := Summarizer{before: s.shown}
	if len(s.shown) > maxShown {
		next.busyUntil = s.end.Add(window / 2)
	}
	*s = next
	return sum, exists
}

// Take returns the summary so far, if there is one. The window continues with an empty summary.
func (s *Summarizer) Take() (Summary, bool) {
	sum := s.summary
	if n := len(s.latencies); n > 0 {
		slices.Sort(s.latencies)
		sum.P50, sum.Max = s.latencies[(n-1)/2], s.latencies[n-1]
	}

	s.summary = Summary{}
	s.latencies = nil
	return sum, sum.Arrivals > 0
}
