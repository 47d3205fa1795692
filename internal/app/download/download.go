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

	window       = 5 * time.Second // over which a rate is measured
	rateLifetime = time.Minute
	slowFactor   = 3 // a source is slow if another one is so many times as fast

	// A source that has never been asked gets the next chunk at this interval, since all preferred ones may be slow.
	scoutEvery = 10 * time.Second
	// A transfer that needs longer than longWait is given up for a source of unknown rate. On a slow link that is in vain, so such
	// trials discard at most a part of the download's bytes.
	longWait      = 20 * time.Second
	trialsPart    = 8
	minTrialBytes = 1 << 20

	firstRetry   = time.Second // doubles with each strike
	stallStrikes = 3

	// A source is dropped after so many faults since its last chunk.
	maxStrikes      = 6
	maxRefusals     = 16
	maxReplacements = 8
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

	trialBytes int64     // that trials may still discard
	scoutAt    time.Time // zero before the first step
}

type source struct {
	number   int
	transfer *transfer // nil: it is idle
	wasAsked bool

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
	s := &Schedule{pending: slices.Clone(missing), trialBytes: minTrialBytes}
	for _, chunk := range missing {
		s.trialBytes += chunk.Size / trialsPart
	}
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

	if free == 0 {
		return nil
	}

	for _, src := range s.scoutFirst(now, s.available(now)) {
		i := slices.IndexFunc(s.pending, src.mayHave)
		if i < 0 || len(starts) == free {
			continue
		}
		chunk := s.pending[i]
		s.pending = slices.Delete(s.pending, i, i+1)
		src.transfer = &transfer{chunk: chunk, began: now, windowBegan: now}
		src.wasAsked = true
		starts = append(starts, Start{src.number, chunk.Index})
	}
	return starts
}

// scoutFirst moves a source that has never been asked to the front, if that is due.
func (s *Schedule) scoutFirst(now time.Time, sources []*source) []*source {
	i := slices.IndexFunc(sources, func(src *source) bool { return !src.wasAsked })
	if i < 0 || now.Before(s.scoutAt) {
		return sources
	}
	s.scoutAt = now.Add(scoutEvery)
	return slices.Concat(sources[i:i+1], sources[:i], sources[i+1:])
}

// available returns the sources that can be asked now: first those with the fewest faults, by preference, and last the slow ones, by rate.
func (s *Schedule) available(now time.Time) []*source {
	best := 0.0
	for _, src := range s.sources {
		if src.hasRate(now) {
			best = max(best, src.rate)
		}
	}

	var good, slow []*source
	for _, src := range s.sources {
		switch {
		case src.transfer != nil || src.isDropped() || now.Before(src.retryAt):
		case src.hasRate(now) && (src.replacements > 0 || src.rate*slowFactor < best):
			slow = append(slow, src)
		default:
			good = append(good, src)
		}
	}

	slices.SortStableFunc(good, func(a, b *source) int { return cmp.Compare(a.faults(), b.faults()) })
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

	t.successor = s.chooseSuccessor(now, t, src.rate)
	return t.successor != nil
}

// chooseSuccessor returns a source that may send a whole chunk well before a transfer has sent the rest, or nil.
func (s *Schedule) chooseSuccessor(now time.Time, t *transfer, rate float64) *source {
	secondsLeft := float64(t.chunk.Size-t.received) / rate
	// Bytes count at the present rate, so that a source cannot use up the trials by a fast beginning.
	discarded := min(t.received, int64(rate*now.Sub(t.began).Seconds()))
	isWorthATrial := secondsLeft > longWait.Seconds() && discarded <= s.trialBytes

	for _, other := range s.available(now) {
		switch {
		case !other.mayHave(t.chunk) || s.isSuccessor(other):
		case other.hasRate(now):
			if float64(t.chunk.Size)/other.rate < secondsLeft/2 {
				return other
			}
		case isWorthATrial:
			s.trialBytes -= discarded
			return other
		}
	}
	return nil
}

func (s *Schedule) isSuccessor(src *source) bool {
	return slices.ContainsFunc(s.sources, func(other *source) bool { return other.transfer != nil && other.transfer.successor == src })
}

func (src *source) hasRate(now time.Time) bool { return now.Before(src.rateExpires) }

func (src *source) faults() int { return src.replacements + src.strikes }

func (src *source) mayHave(chunk Chunk) bool { return !src.lacks[chunk.Index] }

func (src *source) isDropped() bool {
	return src.strikes >= maxStrikes || src.refusals >= maxRefusals || src.replacements >= maxReplacements
}

func (src *source) measure(now time.Time, bytes int64, since time.Time) {
	took := max(now.Sub(since), time.Millisecond)
	src.rate = float64(max(bytes, 1)) / took.Seconds()
	src.rateExpires = now.Add(rateLifetime)
}

func (src *source) strike(now time.Time, strikes int) {
	src.retryAt = now.Add(firstRetry << src.strikes)
	src.strikes += strikes
}
