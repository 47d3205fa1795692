package catchup

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// A valid chain summary can still strand a peer: a former orderer may have signed it, nobody may have the blocks above it, or it may omit a
// renewal, which no header shows. So no single neighbour chooses the summary. The engine asks one after another until two have sent the same
// last block, and takes the summary of that block with the most closing blocks.

const (
	// comparedSnapshots is the least number of chain summaries that are compared, if the peer has so many neighbours.
	comparedSnapshots = 3
	// maxAskedToCompare is the maximum number of neighbours that are asked, so that silent ones cannot delay the peer for long.
	maxAskedToCompare = 6
	// compareWait is how long a peer whose chain summary is unconfirmed waits for more neighbours (a guess: the time to learn of other members, and to
	// connect to one).
	compareWait = 2 * time.Second
)

// Offer describes a chain summary that a neighbour has sent in full, and that the driver has verified.
type Offer struct {
	Last     block.ID // of its last block
	Rules    uint32   // the number of the rules that this block's header names
	Closing  int      // the number of its closing blocks
	Lifetime uint64   // the number of blocks above it that the network's rules require
}

// comparison has the best chain summary so far.
type comparison struct {
	Offer
	height      uint64
	isConfirmed bool        // two neighbours have sent its last block
	seen        []block.Tip // the last block of each answer
	asked       []wire.PeerID
	waitUntil   time.Time
}

// OnOffer handles the last page of a valid chain summary. It reports whether the driver has to keep the summary, in place of any earlier one. The
// driver installs it when Progress.Installing is set.
func (e *Engine) OnOffer(now time.Time, from wire.PeerID, requestID uint32, o Offer) (keep bool) {
	n := e.acceptPage(now, from, requestID)
	if n == nil {
		return false
	}
	s, last := e.snapshot, block.Tip{Height: n.request.to, ID: o.Last}
	c := s.best
	isRepeated := c != nil && slices.Contains(c.seen, last)
	switch {
	case c == nil:
		isTooHigh := o.Lifetime > s.lifetime && last.Height > s.heightAt(n, o.Lifetime)
		if s.lifetime = max(s.lifetime, o.Lifetime); isTooHigh { // the engine requests a lower one
			return false
		}
		c, keep = &comparison{waitUntil: now.Add(compareWait)}, true
	case last == block.Tip{Height: c.height, ID: c.Last}:
		keep, c.isConfirmed = o.Closing > c.Closing, true
	case !c.isConfirmed: // until two agree, later rules exclude more former orderers, and more peers have the blocks above a higher chain summary
		keep = isRepeated || o.Rules > c.Rules || o.Rules == c.Rules && last.Height > c.height && s.suffices(n)
		c.isConfirmed = isRepeated
	}
	if s.best, c.seen = c, append(c.seen, last); keep {
		c.Offer, c.height = o, last.Height
	}
	if !slices.Contains(c.asked, from) { // it was asked before the comparison, and must not count twice
		c.asked = append(c.asked, from)
	}
	return keep
}

// OnCompleteSnapshot is OnOffer for a driver that knows only the heights of the closing blocks. Unless renewable is set, it ends the search.
//
// Deprecated: Use OnOffer, with which a former orderer cannot choose the chain summary.
func (e *Engine) OnCompleteSnapshot(now time.Time, from wire.PeerID, requestID uint32, lifetime uint64, closing []uint64, renewable bool) (keep bool) {
	if keep = e.OnOffer(now, from, requestID, Offer{Closing: len(closing), Lifetime: lifetime}); keep && !renewable {
		e.snapshot.chooseBest()
	}
	return keep
}

// chooseBest ends the search.
func (s *snapshotSearch) chooseBest() { s.complete, s.requested = true, s.best.height }

// compare requests another neighbour's chain summary, if possible at the greatest height of an earlier answer, or ends the search.
func (e *Engine) compare(now time.Time, s *snapshotSearch) {
	c := s.best
	if c.isConfirmed && len(c.seen) >= comparedSnapshots || len(c.asked) >= maxAskedToCompare {
		s.chooseBest()
		return
	}
	for _, n := range e.askable() {
		own, height := s.heightAt(n, s.lifetime), uint64(0)
		for _, last := range c.seen { // a much lower one would let its sender choose how many blocks this peer fetches
			if n.base <= last.Height && last.Height <= n.tip && own <= last.Height+s.lifetime {
				height = max(height, last.Height)
			}
		}
		if height = cmp.Or(height, own); n.snapshots && height > e.tip && !slices.Contains(c.asked, n.id) {
			c.asked = append(c.asked, n.id)
			e.requestSnapshot(now, n, pages{height: height})
			return
		}
	}
	if c.isConfirmed || !now.Before(c.waitUntil) {
		s.chooseBest()
	}
}
