package dissemination

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer with an empty ledger need not fetch all blocks: it can begin at a snapshot (see chain.Snapshot), which a neighbour sends in
// one or more pages. Each page is a snapshot with some of the closing blocks. Package catchup decides when a snapshot is needed, and
// whom to ask. The driver verifies each page as soon as it has arrived, and installs the complete snapshot in the ledger.

// allowSnapshot allows the core to request a snapshot if the ledger is empty. The snapshot must be below the block that the operator
// trusts, since this peer checks that block when it appends it.
func (l *loop) allowSnapshot() {
	if maxHeight := l.maxSnapshot(); maxHeight > 0 {
		l.core.AllowSnapshot(l.cfg.Ledger.State().Rules().Limits.MaxLifetime, maxHeight)
	}
}

// maxSnapshot returns the maximum height of a snapshot at which this peer may begin. Zero means that it may not.
func (d *Driver) maxSnapshot() uint64 {
	if trusted := d.cfg.Trust.Height; trusted > 0 {
		return min(d.cfg.MaxSnapshot, trusted-1)
	}
	return d.cfg.MaxSnapshot
}

// beginAnew makes this peer look for a snapshot at which it can continue, if the ledger need not keep the blocks that it has. First is the height of the
// neighbours' oldest block. It returns false if the peer may not do that, or if it is looking already and no neighbour can send a snapshot.
func (l *loop) beginAnew(first uint64) bool {
	ledger, now := l.cfg.Ledger, time.Now()
	if l.maxSnapshot() < first || !ledger.MaySkipTo(first, now) {
		return false
	}
	if !l.core.NewBase(now, ledger.State().Rules().Limits.MaxLifetime, l.maxSnapshot()) {
		return false
	}
	l.log.Warn("no peer has the next block any more: the chain continues at a snapshot", "height", ledger.Tip().Height, "oldest_of_neighbours", first, "keep", ledger.Keep())
	return true
}

// snapshotInterval is the minimum interval between two snapshots for one peer. All closing blocks are read from the disk.
const snapshotInterval = 4 * rangeInterval

// readSnapshot returns the page of a snapshot that a peer has requested, or nothing if the snapshot cannot be read.
func (d *Driver) readSnapshot(m *message.GetRange) [][]byte {
	s, err := d.cfg.Ledger.Snapshot(m.Upto)
	if err != nil {
		d.log.Error("reading blocks to serve them", "snapshot", m.Upto, "err", err)
		return nil
	}
	maxBytes, bytes := min(m.MaxBytes, catchup.MaxSnapshotPage), 0
	page := s.Closing[:0:0]
	for _, c := range s.Closing {
		if c.Height < m.From {
			continue
		}
		if bytes += c.Size(); bytes > maxBytes && len(page) > 0 {
			break
		}
		page = append(page, c)
	}
	s.Closing = page
	return [][]byte{s.Encode()}
}

// maxSnapshotReply returns the maximum size of a page of a snapshot, and its maximum number of messages.
func maxSnapshotReply() (bytes, messages int) {
	const maxClosingBlock = block.SignedHeaderSize + block.MaxConfigTxBytes + block.MaxSealSize
	const maxRoots = 64 * len(block.ID{})
	bytes = catchup.MaxSnapshotPage + maxClosingBlock + maxRoots + block.SignedHeaderSize + block.MaxSealSize
	return bytes, 2 + bytes/message.PayloadBytes
}

// snapshotPages holds the verified pages of a snapshot. It is immutable.
type snapshotPages struct {
	state    *chain.State // with the rules after the last closing block; if the snapshot is complete: the state after its last block
	closing  []chain.Sealed
	complete *chain.Snapshot // nil: closing blocks are missing
}

// add verifies the next page of the snapshot that ends with the block at a height.
func (p *snapshotPages) add(raw []byte, height uint64) (*snapshotPages, error) {
	page, err := chain.DecodeSnapshot(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	last := page.Last
	if last.Height != height {
		return nil, fmt.Errorf("%w: a snapshot at height %d, want %d", wire.ErrMalformed, last.Height, height)
	}
	next := &snapshotPages{state: p.state, closing: append(p.closing[:len(p.closing):len(p.closing)], page.Closing...)}
	for _, c := range page.Closing {
		if next.state, err = next.state.Skip(c); err != nil {
			return nil, fmt.Errorf("snapshot at height %d: %w", height, err)
		}
	}
	isMissing := last.Params > next.state.Rules().Number && last.Header.ID() != next.state.Tip.ID
	if isMissing && len(page.Closing) > 0 { // the next page has more closing blocks
		return next, nil
	}
	if next.state, err = next.state.Join(&chain.Snapshot{Roots: page.Roots, Last: last}); err != nil {
		return nil, fmt.Errorf("snapshot at height %d: %w", height, err)
	}
	next.complete = &chain.Snapshot{Closing: next.closing, Roots: page.Roots, Last: last}
	return next, nil
}

// maxLifetime returns the greatest max_lifetime of all rules so far. Every transaction that can still be submitted again is in so many
// blocks below the tip.
func maxLifetime(s *chain.State) (blocks uint64) {
	for _, height := range append(s.ChangedAt(), 0) {
		r, _ := s.RulesAt(height + 1)
		blocks = max(blocks, r.Limits.MaxLifetime)
	}
	return blocks
}

// handleSnapshotPage passes a valid page to the core, and installs the snapshot if the core wants that.
func (l *loop) handleSnapshotPage(now time.Time, from wire.PeerID, requestID uint32, p *snapshotPages) {
	complete := p.complete != nil
	if l.core.SnapshotPage(now, from, requestID, p.state.Tip.Height, complete, maxLifetime(p.state)) {
		l.log.Info("beginning the chain at a snapshot", "height", p.state.Tip.Height, "id", p.state.Tip.ID, "closing_blocks", len(p.closing), "from", from)
		l.prefer(from)
		l.snapshots <- p // never blocks: the core wants only one snapshot until it has been installed
		return
	}
	if !complete {
		l.snapshotPages = p
	}
}

// errKeepsBlocks means that the ledger has got a block before the snapshot was complete, or has to keep more than before.
var errKeepsBlocks = errors.New("the ledger has blocks, and keeps them")

// install makes the ledger begin at a snapshot. It runs in the goroutine that writes to the ledger, and returns when the cores begin
// at the new tip, too.
func (d *Driver) install(p *snapshotPages) error {
	l := d.cfg.Ledger
	if !l.MaySkipTo(p.state.Tip.Height, time.Now()) {
		d.log.Info("the snapshot is not needed", "reason", errKeepsBlocks)
		d.post(func(l *loop, now time.Time) { l.core.SnapshotFailed(now) })
		return nil
	}
	if err := l.Install(p.complete, p.state); err != nil {
		return fmt.Errorf("installing the snapshot at height %d: %w", p.state.Tip.Height, err)
	}
	tip := l.Tip()
	d.limitExpiry(max(d.Progress().Target, tip.Height))
	d.cfg.Pool.Committed(time.Now(), tip.Height, nil)
	recovery := d.lastRecovery()
	rules := l.State().Rules()
	d.inLoop(func(l *loop, now time.Time) {
		l.setRules(rules)
		l.commitQueue = nil
		l.blocks.rejectAbove(0)
		l.finality.Restart(tip.Height)
		if recovery != nil {
			l.finality.Closed(recovery)
		}
		l.core.SnapshotInstalled(now, tip)
		l.updateAdmitted(now)
	})
	if d.cfg.OnRules != nil {
		d.cfg.OnRules(rules)
	}
	d.backfiller.joined <- struct{}{} // never blocks: a ledger begins at a snapshot once
	return nil
}

// expiryBounds are bounds for the expiry of transactions that may be in a block below the snapshot at which this peer's chain begins.
type expiryBounds struct {
	// possible is the greatest expiry that a transaction below the snapshot can have. An orderer must not include such a transaction.
	possible uint64
	// likely is the height of the chain when this peer began at the snapshot. Clients who retry submit such transactions. If
	// the neighbours had max_lifetime blocks above the snapshot, it equals possible.
	likely uint64
}

// limitExpiry sets the bounds if the ledger does not have the IDs of all transactions that can be submitted again. The argument height is that of the
// network's chain.
func (d *Driver) limitExpiry(height uint64) {
	l := d.cfg.Ledger
	if l.KnowsUnexpired() {
		return
	}
	possible := l.Base() - 1 + maxLifetime(l.State())
	d.unknownTxs.Store(&expiryBounds{possible, min(possible, height)})
}

// checkUncommitted returns an error if a transaction may be in a block below the snapshot, so that this peer cannot know whether the
// transaction is committed.
func (d *Driver) checkUncommitted(t *block.Tx) error {
	bounds := d.unknownTxs.Load()
	if bounds == nil {
		return nil
	}
	until := bounds.likely
	if d.isOrderer.Load() {
		until = bounds.possible
	}
	if t.Expiry > until {
		return nil
	}
	return fmt.Errorf("transaction %s may be in the chain already, and this peer does not have the blocks that would tell: submit it to another peer, or sign it anew with an expiry height above %d", t.ID().Short(), until)
}
