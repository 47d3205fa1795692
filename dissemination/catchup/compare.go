package catchup

import (
	"slices"
	"time"

	"grapevine/p2p/wire"
)

// Headers count the administrators' changes, but not the orderers' renewals. So a snapshot that omits a renewal is valid by itself. Nobody can
// invent a renewal, since its block has a seal. The engine therefore asks several neighbours, and takes the snapshot with the most closing
// blocks. One honest neighbour among them suffices.

const (
	// comparedSnapshots is the number of neighbours whose snapshots are compared, if the peer has so many.
	comparedSnapshots = 3
	// maxAskedToCompare is the maximum number of neighbours that are asked, so that silent ones cannot delay the peer for long.
	maxAskedToCompare = 6
	// compareWait is how long a peer that has one snapshot waits for a second neighbour (a guess: the time to learn of other members, and to
	// connect to one).
	compareWait = 2 * time.Second
)

// comparison is the best complete snapshot so far.
type comparison struct {
	height  uint64
	closing []uint64 // heights of its closing blocks, ascending

	asked     []wire.PeerID
	answers   int
	waitUntil time.Time
}

// OnCompleteSnapshot handles the last page of a valid snapshot. Lifetime is the number of blocks above it that the network's rules require, and
// closing has the heights of its closing blocks. Renewable means that the network has had several orderers. OnCompleteSnapshot reports whether
// the driver has to keep the snapshot, in place of any earlier one. The driver installs it when Progress.Installing is set.
func (e *Engine) OnCompleteSnapshot(now time.Time, from wire.PeerID, requestID uint32, lifetime uint64, closing []uint64, renewable bool) (keep bool) {
	n := e.acceptPage(now, from, requestID)
	if n == nil {
		return false
	}
	s, height := e.snapshot, n.request.to
	if c := s.best; c != nil {
		if c.answers++; !slices.Contains(c.asked, from) { // it was asked before the comparison, and must not count twice
			c.asked = append(c.asked, from)
		}
		common := min(height, c.height)
		if keep = countUpTo(closing, common) > countUpTo(c.closing, common); keep {
			c.height, c.closing = height, closing
		}
		return keep
	}
	isTooHigh := lifetime > s.lifetime && height > s.heightAt(n, lifetime)
	if s.lifetime = max(s.lifetime, lifetime); isTooHigh { // the engine requests a lower one
		return false
	}
	s.best = &comparison{height: height, closing: closing, asked: []wire.PeerID{from}, answers: 1, waitUntil: now.Add(compareWait)}
	if !renewable {
		s.chooseBest()
	}
	return true
}

// countUpTo returns how many of the ascending heights are at most last.
func countUpTo(heights []uint64, last uint64) int {
	n, _ := slices.BinarySearch(heights, last+1)
	return n
}

// chooseBest ends the search.
func (s *snapshotSearch) chooseBest() { s.complete, s.requested = true, s.best.height }

// compare requests another neighbour's snapshot, or ends the search. A neighbour that has deleted the block of the best snapshot sends a
// higher one, which has the same closing blocks and perhaps more.
func (e *Engine) compare(now time.Time, s *snapshotSearch) {
	c := s.best
	if c.answers >= comparedSnapshots || len(c.asked) >= maxAskedToCompare {
		s.chooseBest()
		return
	}
	for _, n := range e.askable() {
		if height := max(c.height, n.base); n.snapshots && height <= min(n.tip, s.maxHeight) && !slices.Contains(c.asked, n.id) {
			c.asked = append(c.asked, n.id)
			e.requestSnapshot(now, n, pages{height: height})
			return
		}
	}
	if c.answers > 1 || !now.Before(c.waitUntil) {
		s.chooseBest()
	}
}
