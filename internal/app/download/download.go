// Package download decides which source is asked for which chunk of a snapshot. It is a core.
//
// This package is for contributors.
//
// A source sends one chunk at a time, and a chunk comes from one source, so a false chunk names its liar. No fixed rate tells a source
// that trickles from a slow link. Therefore a slow source loses its chunk only to one that was faster, or that has not been measured.
package download

import (
	"cmp"
	"slices"
	"time"
)

// The numbers are guesses.
const (
	maxParallel = 4

	window       = 5 * time.Second  // over which a rate is measured
	longWait     = 20 * time.Second // for the rest of a chunk: beyond it, a source of unknown rate is worth a try
	rateLifetime = time.Minute      // doubles with each replacement of the source, so that the tries end on a slow link

	firstRetry   = time.Second // doubles with each strike
	maxStrikes   = 6           // since the source's last chunk
	stallStrikes = 3
	maxRefusals  = 16 // since the source's last chunk
)

// Chunk is a chunk that is missing.
type Chunk struct {
	Index int
	Size  int64
}

// Result is the end of a transfer.
type Result int

// The results.
const (
	Stored  Result = iota
	Refused        // the source lacks this chunk, and may have others
	Failed         // the stream has broken, or was cancelled
	Stalled
	Useless // the source has lied, or serves no snapshots
)

// Start tells the driver to ask a source for a chunk.
type Start struct{ Source, Index int }

// Schedule is the state of one download. Sources are numbered from 0, in the order of preference.
type Schedule struct {
	pending []Chunk
	sources []*source
}

type source struct {
	number   int
	transfer *transfer // nil: it is idle

	strikes  int
	refusals int
	retryAt  time.Time
	lacks    map[int]bool // by index

	rate         float64 // in bytes a second
	rateExpires  time.Time
	replacements int // since its last chunk
}

type transfer struct {
	chunk    Chunk
	began    time.Time
	received int64

	windowBegan  time.Time
	beforeWindow int64   // bytes
	successor    *source // not nil: the transfer is being cancelled
}

// New returns the schedule for some chunks and a number of sources.
func New(missing []Chunk, sources int) *Schedule {
	s := &Schedule{pending: slices.Clone(missing)}
	for number := range sources {
		s.sources = append(s.sources, &source{number: number, lacks: map[int]bool{}})
	}
	return s
}

// Pending returns the number of missing chunks that no source is sending.
func (s *Schedule) Pending() int { return len(s.pending) }

// IsOver reports whether no transfer runs, and none will start.
func (s *Schedule) IsOver() bool {
	return !slices.ContainsFunc(s.sources, func(src *source) bool {
		return src.transfer != nil || !src.isDropped() && slices.ContainsFunc(s.pending, src.mayHave)
	})
}

// Received notes how many bytes of its chunk a source has sent.
func (s *Schedule) Received(source int, bytes int64) { s.sources[source].transfer.received = bytes }

// Ended notes the end of a source's transfer, also of a cancelled one.
func (s *Schedule) Ended(now time.Time, source int, result Result) {
	src := s.sources[source]
	t := src.transfer
	src.transfer = nil
	if result != Stored {
		s.pending = slices.Insert(s.pending, 0, t.chunk)
	}

	switch {
	case result == Stored:
		src.strikes, src.refusals, src.replacements = 0, 0, 0
		src.measure(now, t.chunk.Size, t.began)
	case result == Useless:
		src.strikes = maxStrikes
	case result == Refused:
		src.refusals++
		src.lacks[t.chunk.Index] = true
	case result == Stalled:
		src.strike(now, stallStrikes)
	case t.successor != nil:
		src.replacements++
		src.retryAt = now.Add(firstRetry)
	default:
		src.strike(now, 1)
	}
}

// Step returns the transfers to start, and the sources whose transfers to cancel. The driver calls it after Ended, and once a second.
func (s *Schedule) Step(now time.Time) (starts []Start, cancels []int) {
	starts = s.start(now)
	for _, src := range s.sources {
		if s.review(now, src) {
			cancels = append(cancels, src.number)
		}
	}
	return starts, cancels
}

func (s *Schedule) start(now time.Time) (starts []Start) {
	free := maxParallel
	for _, src := range s.sources {
		if src.transfer != nil {
			free--
		}
	}

	for _, src := range s.available(now) {
		i := slices.IndexFunc(s.pending, src.mayHave)
		if i < 0 || len(starts) == free {
			continue
		}
		chunk := s.pending[i]
		s.pending = slices.Delete(s.pending, i, i+1)
		src.transfer = &transfer{chunk: chunk, began: now, windowBegan: now}
		starts = append(starts, Start{src.number, chunk.Index})
	}
	return starts
}

// available returns the sources that can be asked now, by preference. Those that were replaced come last, the fastest first.
func (s *Schedule) available(now time.Time) []*source {
	var good, slow []*source
	for _, src := range s.sources {
		switch {
		case src.transfer != nil || src.isDropped() || now.Before(src.retryAt):
		case src.replacements > 0 && now.Before(src.rateExpires):
			slow = append(slow, src)
		default:
			good = append(good, src)
		}
	}

	// A rate that has expired must not put its source before one that has never had a chance.
	slices.SortStableFunc(good, func(a, b *source) int { return cmp.Compare(a.replacements+a.strikes, b.replacements+b.strikes) })
	slices.SortStableFunc(slow, func(a, b *source) int { return cmp.Compare(b.rate, a.rate) })
	return append(good, slow...)
}

// review measures a transfer at the end of each window, and reports whether another source is to take over.
func (s *Schedule) review(now time.Time, src *source) bool {
	t := src.transfer
	if t == nil || t.successor != nil || now.Sub(t.windowBegan) < window {
		return false
	}
	src.measure(now, t.received-t.beforeWindow, t.windowBegan)
	t.windowBegan, t.beforeWindow = now, t.received

	secondsLeft := float64(t.chunk.Size-t.received) / src.rate
	for _, other := range s.available(now) {
		if other.mayHave(t.chunk) && !s.isSuccessor(other) && other.mayBeat(now, t.chunk, secondsLeft) {
			t.successor = other
			return true
		}
	}
	return false
}

func (s *Schedule) isSuccessor(src *source) bool {
	return slices.ContainsFunc(s.sources, func(other *source) bool { return other.transfer != nil && other.transfer.successor == src })
}

// mayBeat reports whether the source is likely to send a whole chunk well before another one has sent the rest.
func (src *source) mayBeat(now time.Time, chunk Chunk, secondsLeft float64) bool {
	if now.Before(src.rateExpires) {
		return float64(chunk.Size)/src.rate < secondsLeft/2
	}
	return secondsLeft > longWait.Seconds()
}

func (src *source) mayHave(chunk Chunk) bool { return !src.lacks[chunk.Index] }

func (src *source) isDropped() bool { return src.strikes >= maxStrikes || src.refusals >= maxRefusals }

func (src *source) measure(now time.Time, bytes int64, since time.Time) {
	const maxDoublings = 10
	took := max(now.Sub(since), time.Millisecond)
	src.rate = float64(max(bytes, 1)) / took.Seconds()
	src.rateExpires = now.Add(rateLifetime << min(src.replacements, maxDoublings))
}

func (src *source) strike(now time.Time, strikes int) {
	src.retryAt = now.Add(firstRetry << src.strikes)
	src.strikes += strikes
}
