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
	s := e.snapshot
	last := block.Tip{Height: n.request.to, ID: o.Last}

	if s.best == nil {
		// The first summary tells how many blocks the rules require above it. If it leaves too few, the engine requests a lower one.
		isTooHigh := o.Lifetime > s.lifetime && last.Height > s.heightAt(n, o.Lifetime)
		s.lifetime = max(s.lifetime, o.Lifetime)
		if isTooHigh {
			return false
		}
		s.best = &comparison{waitUntil: now.Add(compareWait)}
	}

	c := s.best
	keep = c.prefers(o, last, s.suffices(n))
	if keep {
		c.Offer, c.height = o, last.Height
	}

	c.isConfirmed = c.isConfirmed || slices.Contains(c.seen, last)
	c.seen = append(c.seen, last)
	if !slices.Contains(c.asked, from) { // it was asked before the comparison, and must not count twice
		c.asked = append(c.asked, from)
	}
	return keep
}

// prefers reports whether an offer is better than the best one so far. SenderSuffices is the result of snapshotSearch.suffices.
func (c *comparison) prefers(o Offer, last block.Tip, senderSuffices bool) bool {
	switch {
	case len(c.seen) == 0:
		return true
	case last == block.Tip{Height: c.height, ID: c.Last}:
		return o.Closing > c.Closing
	case c.isConfirmed:
		return false
	}

	// Until two agree, later rules exclude more former orderers, and more peers have the blocks above a higher summary.
	isRepeated := slices.Contains(c.seen, last)
	hasLaterRules := o.Rules > c.Rules
	isHigher := o.Rules == c.Rules && last.Height > c.height && senderSuffices
	return isRepeated || hasLaterRules || isHigher
}

// OnCompleteSnapshot is OnOffer for a driver that knows only the heights of the closing blocks. Unless renewable is set, it ends the search.
//
// Deprecated: Use OnOffer, with which a former orderer cannot choose the chain summary.
func (e *Engine) OnCompleteSnapshot(now time.Time, from wire.PeerID, requestID uint32, lifetime uint64, closing []uint64, renewable bool) (keep bool) {
	keep = e.OnOffer(now, from, requestID, Offer{Closing: len(closing), Lifetime: lifetime})
	if keep && !renewable {
		e.snapshot.chooseBest()
	}
	return keep
}

// chooseBest ends the search.
func (s *snapshotSearch) chooseBest() { s.complete, s.requested = true, s.best.height }

// compare requests another neighbour's chain summary, or ends the search.
func (e *Engine) compare(now time.Time, s *snapshotSearch) {
	c := s.best
	hasSeenEnough := c.isConfirmed && len(c.seen) >= comparedSnapshots
	if hasSeenEnough || len(c.asked) >= maxAskedToCompare {
		s.chooseBest()
		return
	}

	for _, n := range e.askable() {
		height := s.heightToCompare(n)
		if n.snapshots && height > e.tip && !slices.Contains(c.asked, n.id) {
			c.asked = append(c.asked, n.id)
			e.requestSnapshot(now, n, pages{height: height})
			return
		}
	}

	// Nobody is left to ask, but further neighbours may connect.
	if c.isConfirmed || !now.Before(c.waitUntil) {
		s.chooseBest()
	}
}

// heightToCompare returns the height of the summary to request from a neighbour: if possible, the greatest one of an earlier answer.
func (s *snapshotSearch) heightToCompare(n *neighbour) (height uint64) {
	own := s.heightAt(n, s.lifetime)
	for _, last := range s.best.seen {
		hasBlock := n.base <= last.Height && last.Height <= n.tip
		isMuchLower := own > last.Height+s.lifetime // its sender would choose how many blocks this peer fetches
		if hasBlock && !isMuchLower {
			height = max(height, last.Height)
		}
	}
	return cmp.Or(height, own)
}
