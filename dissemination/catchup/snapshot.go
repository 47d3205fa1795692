package catchup

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer whose chain is empty need not fetch all blocks. If the chains of its neighbours are long, or if none of them has
// the first block any more, the peer begins its own chain at a chain summary: see chain.Snapshot. It then fetches only the
// blocks above the summary, with ranges as usual.
//
//	newcomer                              neighbour, whose tip is 1,000,000
//	   │ GetRange(summary at 990,000) ──────────▶│
//	   │◀───────── closing blocks, header ───────│ verified by the driver, page by page
//	   │ GetRange(990,001–990,032) ─────────────▶│
//
// The engine asks one neighbour at a time, and the next one if an answer is invalid or late. Only a neighbour's own failure discards its pages.
// No other can continue them: they may omit a renewal, or be a fork by former orderers.

// snapshotWait is how long a peer waits for a neighbour that can send a chain summary, before it fetches all blocks. It waits as
// long before it takes a summary from a neighbour that can send neither enough blocks above it nor the transaction IDs below. In this time
// it connects to most of its neighbours. The wait is short compared with the time for a long chain (a guess).
const snapshotWait = 5 * time.Second

// snapshotSearch is the state of a peer whose chain is empty, and may begin at a chain summary.
type snapshotSearch struct {
	lifetime  uint64 // number of blocks that the peer needs above the chain summary
	minHeight uint64 // minimum height of the summary
	maxHeight uint64 // maximum height of the summary

	isNewBase bool // the chain is not empty: see NewBase

	since     time.Time   // since when no neighbour can send a chain summary; zero: one can, or none is needed
	waiting   bool        // the search is under way
	requested uint64      // height of the last requested summary; zero: none yet
	best      *comparison // nil: no complete summary has arrived
	complete  bool        // the driver is installing a summary
}

// pages describes the verified pages that a neighbour has sent. A request takes them from the neighbour, and a valid answer returns them.
type pages struct {
	search        *snapshotSearch // the search that they belong to; nil: there are none
	height, after uint64          // of the chain summary, and of the last closing block
	delay         time.Duration   // how much longer they have taken than on a slow link
}

// AllowSnapshot allows a peer with an empty ledger to bootstrap from a chain summary, at a height of at most maxHeight.
// Lifetime is the number of recent blocks that the peer needs for replay protection, since their transactions have not expired.
func (e *Engine) AllowSnapshot(lifetime, maxHeight uint64) {
	if e.tip == 0 {
		e.snapshot = &snapshotSearch{lifetime: lifetime, maxHeight: maxHeight}
	}
}

// NewBase makes a peer look for a chain summary above its chain, after all others have deleted the next block. It loses the blocks that it has. The
// arguments are those of AllowSnapshot. NewBase returns false if the peer is looking for one already.
func (e *Engine) NewBase(now time.Time, lifetime, maxHeight uint64) (begun bool) {
	return e.NewBaseBetween(now, lifetime, 0, maxHeight)
}

// NewBaseBetween is like NewBase, for a peer that may give up its blocks only for a chain summary of at least minHeight.
func (e *Engine) NewBaseBetween(now time.Time, lifetime, minHeight, maxHeight uint64) (begun bool) {
	if e.snapshot != nil || e.tip == 0 {
		return false
	}
	e.snapshot = &snapshotSearch{lifetime: lifetime, minHeight: minHeight, maxHeight: maxHeight, isNewBase: true}
	e.step(now)
	return true
}

// SupportsSnapshots records that a neighbour can send chain summaries.
func (e *Engine) SupportsSnapshots(now time.Time, p wire.PeerID) {
	if n := e.peers.get(p); n != nil && !n.snapshots {
		n.snapshots = true
		e.step(now)
	}
}

// IsDeadEnd reports whether a peer whose chain is empty has to ignore a neighbour's block, since the neighbour has deleted it and has
// it only in memory. With that block the peer could no longer begin at a chain summary, and the neighbour cannot send all later ones.
func (e *Engine) IsDeadEnd(p wire.PeerID, height uint64) bool {
	n := e.peers.get(p)
	return e.snapshot != nil && e.tip == 0 && n != nil && n.base > height
}

// OnSnapshot handles a valid page of a chain summary, with the closing blocks up to height after. If the summary is complete, lifetime
// is the number of blocks above it that the network's rules require. OnSnapshot reports whether the driver has to install the
// summary. The driver then calls Accepted or SnapshotFailed. For the last page, OnOffer is safer.
func (e *Engine) OnSnapshot(now time.Time, from wire.PeerID, requestID uint32, after uint64, complete bool, lifetime uint64) (install bool) {
	if complete {
		return e.OnCompleteSnapshot(now, from, requestID, lifetime, nil, false)
	}
	if n := e.acceptPage(now, from, requestID); n != nil {
		n.request.pages.search, n.request.pages.after = e.snapshot, after
	}
	return false
}

// keepPages is called at the end of an answer with a valid page. The neighbour gives way after maxHold, so that short pages cannot keep the turn.
func (n *neighbour) keepPages(now time.Time, r *request) {
	r.pages.delay += now.Sub(r.sent) - slowLinkTime(r.bytes)
	if r.pages.delay > maxHold {
		n.penalize(now, minPenalty)
		return
	}
	n.note().pages = r.pages
}

// acceptPage records a valid page of a chain summary, and returns its sender. It returns nil if the page is not expected.
func (e *Engine) acceptPage(now time.Time, from wire.PeerID, requestID uint32) *neighbour {
	n := e.peers.answerer(from, requestID)
	isSearching := e.snapshot != nil && !e.snapshot.complete
	if !isSearching || n == nil || !n.request.expects(n.request.to) {
		return nil
	}

	n.request.next++
	n.note().penalty = 0
	e.extendRequest(now, n.request, 0)
	return n
}

// SnapshotFailed records that the peer cannot begin at a chain summary. It then fetches all blocks.
func (e *Engine) SnapshotFailed(now time.Time) {
	e.snapshot = nil
	e.step(now)
}

// heightAt returns the height of the chain summary to request from a neighbour, or zero if the neighbour has none. If
// possible, the neighbour has lifetime blocks above it.
func (s *snapshotSearch) heightAt(n *neighbour, lifetime uint64) uint64 {
	lowest := max(n.base, s.minHeight)
	height := min(max(n.tip-min(n.tip, lifetime), lowest), n.tip, s.maxHeight)
	if height < lowest {
		return 0
	}
	return height
}

// stepSnapshot requests a chain summary if the peer needs one. It reports whether ranges must not be requested yet. A search for a new base rests
// on claims, so ranges go on beside it.
func (e *Engine) stepSnapshot(now time.Time) bool {
	s := e.snapshot
	if s == nil {
		return false
	}

	hasBegun := e.tip > 0
	if s.isNewBase {
		hasBegun = s.complete && e.tip >= s.requested
	}
	if hasBegun {
		e.snapshot = nil
		return false
	}

	s.waiting = s.complete || e.searchSnapshot(now, s)
	return s.excludesRanges()
}

func (s *snapshotSearch) excludesRanges() bool {
	return s != nil && s.waiting && (!s.isNewBase || s.complete)
}

// searchSnapshot is stepSnapshot for a peer that has no complete chain summary.
func (e *Engine) searchSnapshot(now time.Time, s *snapshotSearch) bool {
	if e.peers.awaitsPage() {
		return true
	}

	// Finish a partly received summary first, and then compare it with those of other neighbours.
	for _, n := range e.peers {
		if n.past().pages.search == s && n.canBeAsked() {
			e.requestSnapshot(now, n, n.past().pages)
			return true
		}
	}
	if s.best != nil {
		e.compare(now, s)
		return true
	}

	if !s.isNewBase && !e.needsSnapshot() {
		s.since = time.Time{}
		return false
	}

	// A source that does not suffice is asked only after snapshotWait.
	if s.since.IsZero() {
		s.since = now
	}
	mayWait := now.Before(s.since.Add(snapshotWait))
	n := e.snapshotSource()
	if n == nil || (mayWait && !s.suffices(n)) {
		return mayWait
	}

	s.since = time.Time{}
	e.requestSnapshot(now, n, pages{height: s.heightAt(n, s.lifetime)})
	return true
}

// suffices reports whether a neighbour can send the transaction IDs below its chain summary, or lifetime blocks above it.
func (s *snapshotSearch) suffices(n *neighbour) bool {
	return n.txIDs || s.heightAt(n, s.lifetime)+s.lifetime <= n.tip
}

// awaitsPage reports whether a request for a chain summary is under way, and has not timed out.
func (l peerList) awaitsPage() bool {
	return slices.ContainsFunc(l, func(n *neighbour) bool { return n.request != nil && n.request.snapshot && !n.request.late })
}

// needsSnapshot reports whether the neighbours' chains are so long that a chain summary saves at least half of the blocks, or
// whether no neighbour has the first block.
func (e *Engine) needsSnapshot() bool {
	var longest, firstBlock uint64
	for n := range e.counted((*neighbour).answers) {
		if n.tip == 0 {
			continue
		}
		longest = max(longest, n.tip)
		if firstBlock == 0 || n.base < firstBlock {
			firstBlock = n.base
		}
	}

	savesHalf := longest > 2*e.snapshot.lifetime && e.snapshot.maxHeight > 0
	return savesHalf || firstBlock > 1
}

// snapshotSource returns the neighbour to ask for a chain summary, or nil. It chooses at random, but preferred neighbours come first,
// and before that those that can send the transaction IDs or enough blocks. A claim of more blocks would always win the choice.
func (e *Engine) snapshotSource() (best *neighbour) {
	s := e.snapshot
	for _, n := range e.askable() {
		canSend := n.snapshots && s.heightAt(n, s.lifetime) > e.tip
		isBetter := best == nil || (s.suffices(n) && !s.suffices(best))
		if canSend && isBetter {
			best = n
		}
	}
	return best
}

// requestSnapshot requests the page that follows some pages.
func (e *Engine) requestSnapshot(now time.Time, n *neighbour, p pages) {
	e.send(now, n, &message.GetRange{From: p.after + 1, Upto: p.height, MaxBytes: MaxSnapshotPage, Snapshot: true})
	e.snapshot.requested = p.height

	// The request takes the pages from the neighbour.
	n.note().pages = pages{}
	n.request.pages = pages{height: p.height, delay: p.delay}
}

// MaxSnapshotPage is the requested size of the closing blocks in an answer. They may take twice as much.
const MaxSnapshotPage = 1 << 20

// snapshotDeadline returns when the peer stops waiting for a neighbour that can send a chain summary; the zero time means never.
func (e *Engine) snapshotDeadline() time.Time {
	switch s := e.snapshot; {
	case s == nil || !s.waiting || s.complete || e.peers.awaitsPage():
	case s.best != nil:
		return s.best.waitUntil
	case !s.since.IsZero():
		return s.since.Add(snapshotWait)
	}
	return time.Time{}
}
