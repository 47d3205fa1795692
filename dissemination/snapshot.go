package dissemination

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/internal/text/logline"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A peer with an empty ledger need not fetch all blocks: it can begin at a chain summary (see chain.Snapshot), which a neighbour sends in
// one or more pages. Each page is a summary with some of the closing blocks. Package catchup decides when a summary is needed, and
// whom to ask. The driver verifies each page as soon as it has arrived, and installs the complete summary in the ledger.

// maxSnapshot returns the maximum height of a chain summary at which this peer may begin. Zero means that it may not. The summary must be
// below the block that the operator trusts, since this peer checks that block when it appends it.
func (v *chainView) maxSnapshot() uint64 {
	if trusted := v.cfg.Trust.Height; trusted > 0 {
		return min(v.cfg.MaxSnapshot, trusted-1)
	}
	return v.cfg.MaxSnapshot
}

// beginAnew makes this peer look for a chain summary at which it can continue, if the ledger need not keep the blocks that it has. First is the height of the
// neighbours' oldest block, and the summary is as far above the tip as the ledger requires.
// It returns false if the peer may not skip to a summary, or if a search is running and no neighbour can send one.
func (l *loop) beginAnew(first uint64) bool {
	ledger, now := l.cfg.Ledger, time.Now()
	highest := min(max(l.view.progress.Load().Claimed, first), l.view.maxSnapshot(), ledger.MaxSkip())
	if highest < first || l.view.halted() != nil || !ledger.MaySkipTo(highest, now) {
		return false
	}
	// The minimum height stays for the whole search, and so it must follow from the ledger alone: first is a claim.
	tip := min(ledger.Tip().Height, highest)
	lowest := tip + uint64(sort.Search(int(min(highest-tip, math.MaxInt32)), func(i int) bool { return ledger.MaySkipTo(tip+uint64(i), now) }))
	if !l.core.NewBaseBetween(now, ledger.State().Rules().Limits.MaxLifetime, lowest, min(l.view.maxSnapshot(), ledger.MaxSkip())) {
		return false
	}
	l.log.Warn("no peer has the next block any more: the chain continues at a snapshot", "height", ledger.Tip().Height, "oldest_of_neighbours", first, "keep", ledger.Keep())
	l.drain(now)
	return true
}

// LaterState returns the latest verified state of the chain. If the ledger lacks its next block and may not skip, that is the state of
// a neighbour's chain summary. A call then also requests a newer one for later calls.
func (d *Driver) LaterState() *chain.State {
	state := d.cfg.Ledger.State()
	if later := d.view.laterState.Load(); later != nil && later.Tip.Height > state.Tip.Height {
		state = later
	}

	d.post(func(l *loop, now time.Time) {
		height := min(l.view.progress.Load().Confirmed, l.view.maxSnapshot())
		isStranded := l.view.firstAvailable.Load() > 0 && l.view.halted() == nil
		if isStranded && height > state.Tip.Height {
			l.core.NewBaseBetween(now, state.Rules().Limits.MaxLifetime, height, l.view.maxSnapshot())
		}
	})
	return state
}

// snapshotInterval is the minimum interval between two chain summaries for one peer. All closing blocks are read from the disk.
const snapshotInterval = 4 * rangeInterval

// readSnapshot returns the page of a chain summary that a peer has requested, or nothing if the summary cannot be read.
func (sv *server) readSnapshot(m *message.GetRange) [][]byte {
	s, err := sv.cfg.Ledger.Snapshot(m.Upto)
	if err != nil {
		if !errors.Is(err, ledger.ErrNotFound) { // otherwise the block has just been pruned
			sv.log.Error("reading blocks to serve them", "snapshot", m.Upto, "err", err)
		}
		return nil
	}
	// The page uses all the room that maxSnapshotReply gives it, since earlier software requests no further page for renewals.
	maxBytes, bytes := 2*min(m.MaxBytes, catchup.MaxSnapshotPage), 0
	page := s.Closing[:0:0]
	for _, c := range s.Closing {
		if c.Height < m.From {
			continue
		}
		const lengthPrefix = 4
		if bytes += lengthPrefix + len(block.AppendSeal(c.Bytes(), c.Seal)); bytes > maxBytes && len(page) > 0 {
			break
		}
		page = append(page, c)
	}
	s.Closing = page
	return [][]byte{s.Encode()}
}

// maxSnapshotReply returns the maximum size of a page of a chain summary, and its maximum number of messages.
func maxSnapshotReply() (bytes, messages int) {
	const maxClosingBlock = block.SignedHeaderSize + block.MaxConfigTxBytes + block.MaxSealSize
	const maxRoots = 64 * len(block.ID{})
	bytes = catchup.MaxSnapshotPage + maxClosingBlock + maxRoots + block.SignedHeaderSize + block.MaxSealSize
	return bytes, 2 + bytes/message.PayloadBytes
}

// snapshotPages holds the verified pages of a chain summary. It is immutable.
type snapshotPages struct {
	state    *chain.State // with the rules after the last closing block; if the chain summary is complete: the state after its last block
	closing  []chain.Sealed
	complete *chain.Snapshot // nil: closing blocks are missing
}

// add verifies the next page of the chain summary that ends with the block at a height.
func (p *snapshotPages) add(raw []byte, height uint64) (*snapshotPages, error) {
	page, err := chain.DecodeSnapshot(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	last := page.Last
	if last.Height != height {
		return nil, fmt.Errorf("%w: a chain summary at height %d, want %d", wire.ErrMalformed, last.Height, height)
	}
	next := &snapshotPages{state: p.state, closing: append(p.closing[:len(p.closing):len(p.closing)], page.Closing...)}
	for _, c := range page.Closing {
		if next.state, err = next.state.Skip(c); err != nil {
			return nil, fmt.Errorf("chain summary at height %d: %w", height, err)
		}
	}
	isFull := len(raw) > catchup.MaxSnapshotPage // renewals may follow, which no header shows
	hasMore := (isFull || last.Params > next.state.Rules().Number) && next.state.Tip.Height < height
	if hasMore && len(page.Closing) > 0 {
		return next, nil
	}
	if next.state, err = next.state.Join(&chain.Snapshot{Roots: page.Roots, Last: last}); err != nil {
		return nil, fmt.Errorf("chain summary at height %d: %w", height, err)
	}
	next.complete = &chain.Snapshot{Closing: next.closing, Roots: page.Roots, Last: last}
	return next, nil
}

// noteCatchupVersion tells the core what a new neighbour can send besides blocks.
func (l *loop) noteCatchupVersion(now time.Time, p wire.PeerID, hello wire.Hello) {
	if hello.VersionHigh >= p2p.VersionTxIDs {
		l.core.SupportsTxIDs(now, p)
		l.knowsRefutations[p] = true
	}
	if hello.VersionHigh >= p2p.VersionSnapshot {
		l.core.SupportsSnapshots(now, p)
	}
}

// prepareRange prepares for the answer to a request of the core, and returns the request to send. A chain summary is verified from the ledger's
// last closing block on, so that former orderers cannot undo rules that this peer has verified.
func (l *loop) prepareRange(to wire.PeerID, m message.GetRange) *message.GetRange {
	isOld := l.view.isOld(&m)
	if m.Snapshot && m.From == 1 && !isOld {
		state := l.cfg.Ledger.StartState()
		if own := l.cfg.Ledger.State(); own.Rules() != state.Rules() {
			closing := own.ChangedAt()
			state = own.WithTip(block.Tip{Height: closing[len(closing)-1]})
			m.From = state.Tip.Height + 1
		}
		maps.DeleteFunc(l.snapshotPages, func(p wire.PeerID, _ *snapshotPages) bool {
			return !slices.Contains(l.neighbours, p) && l.peers.unadmitted.get(p) == nil
		})
		l.snapshotPages[to] = &snapshotPages{state: state}
	}
	pages := l.snapshotPages[to]
	if isOld {
		pages = l.oldSnapshotPages
	} else if m.Snapshot {
		delete(l.snapshotPages, to) // a valid page returns them
	}
	l.peers.rangeReplies.add(to, &m, pages, isOld)
	bytes, messages := maxRangeReply(&m, l.limits())
	l.peers.credits.grant(to, bytes, messages)
	return &m
}

// handleSnapshotPage passes a valid page to the core, and keeps a complete chain summary if the core wants that.
func (l *loop) handleSnapshotPage(now time.Time, from wire.PeerID, requestID uint32, p *snapshotPages) {
	lifetime := p.state.LongestLifetime()
	if p.complete == nil {
		l.core.SnapshotPage(now, from, requestID, p.state.Tip.Height, false, lifetime)
		l.snapshotPages[from] = p
		return
	}
	offer := catchup.Offer{Last: p.state.Tip.ID, Rules: p.complete.Last.Params, Closing: len(p.state.ChangedAt()), Lifetime: lifetime}
	if l.core.OfferSnapshot(now, from, requestID, offer) {
		l.bestSnapshot, l.bestSnapshotFrom = p, from
	}
}

// beginInstall passes the chain summary that the core has chosen to the committer.
func (l *loop) beginInstall() {
	p, from := l.bestSnapshot, l.bestSnapshotFrom
	l.bestSnapshot = nil
	clear(l.snapshotPages)
	l.log.Info(logline.BeginningAtSnapshot, "height", p.state.Tip.Height, "id", p.state.Tip.ID, "closing_blocks", len(p.closing), "from", from)
	l.prefer(from)
	l.committer.snapshots <- p // never blocks: the core wants only one chain summary until it has been installed
}

// install makes the ledger begin at a chain summary. It runs in the goroutine that writes to the ledger, and returns when the cores begin
// at the new tip, too.
func (cm *committer) install(p *snapshotPages) error {
	l := cm.cfg.Ledger
	err := ledger.ErrKeepsBlocks
	if p.state.Extends(l.State()) {
		cm.view.laterState.Store(p.state)
		err = l.Install(p.complete, p.state)
	}
	if errors.Is(err, ledger.ErrKeepsBlocks) { // it has got a block before the chain summary was complete, or has to keep more than before
		cm.log.Info("the snapshot is not needed", "reason", err)
		cm.post(func(l *loop, now time.Time) { l.core.SnapshotFailed(now) })
		return nil
	}
	if err != nil {
		return fmt.Errorf("installing the chain summary at height %d: %w", p.state.Tip.Height, err)
	}
	tip := l.Tip()
	cm.cfg.Pool.Committed(time.Now(), tip.Height, nil)
	recovery := cm.view.lastRecovery()
	rules := l.State().Rules()
	cm.inLoop(func(l *loop, now time.Time) {
		l.setRules(rules)
		l.commitQueue = nil
		l.blocks.rejectAbove(0)
		l.finality.Restart(tip.Height, p.complete.Last.Producer)
		if recovery != nil {
			l.finality.Closed(recovery)
		}
		l.finality.Advanced(&p.complete.Last.Header)
		l.publishFinality()
		l.core.SnapshotInstalled(now, tip)
		l.cfg.Ledger.SetJoining(true)
		l.updateAdmitted(now)
	})
	if cm.cfg.OnRules != nil {
		cm.cfg.OnRules(rules)
	}
	signal(cm.joined)
	return nil
}
