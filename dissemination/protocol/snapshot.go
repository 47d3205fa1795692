package protocol

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/catchup"
	"grapevine/p2p/wire"
)

// AllowSnapshot allows a peer whose chain is empty to begin at a chain summary: see catchup.Engine.AllowSnapshot.
func (p *Peer) AllowSnapshot(lifetime, maxHeight uint64) {
	p.catchup.AllowSnapshot(lifetime, maxHeight)
}

// NewBase makes a peer look for a chain summary above its chain: see catchup.Engine.NewBase.
func (p *Peer) NewBase(now time.Time, lifetime, maxHeight uint64) (begun bool) {
	return !p.noCatchup && p.catchup.NewBase(now, lifetime, maxHeight)
}

// NewBaseBetween is like NewBase, with a minimum height: see catchup.Engine.NewBaseBetween.
func (p *Peer) NewBaseBetween(now time.Time, lifetime, minHeight, maxHeight uint64) (begun bool) {
	return !p.noCatchup && p.catchup.NewBaseBetween(now, lifetime, minHeight, maxHeight)
}

// SupportsSnapshots records that a neighbour can send chain summaries.
func (p *Peer) SupportsSnapshots(now time.Time, id wire.PeerID) {
	p.catchup.SupportsSnapshots(now, id)
}

// SnapshotPage handles a valid page of a chain summary: see catchup.Engine.OnSnapshot. It reports whether the driver has to install the
// summary. The driver then calls SnapshotInstalled or SnapshotFailed.
func (p *Peer) SnapshotPage(now time.Time, from wire.PeerID, requestID uint32, after uint64, complete bool, lifetime uint64) (install bool) {
	return p.catchup.OnSnapshot(now, from, requestID, after, complete, lifetime)
}

// OfferSnapshot handles the last page of a valid chain summary: see catchup.Engine.OnOffer.
func (p *Peer) OfferSnapshot(now time.Time, from wire.PeerID, requestID uint32, o catchup.Offer) (keep bool) {
	return p.catchup.OnOffer(now, from, requestID, o)
}

// CompleteSnapshot calls catchup.Engine.OnCompleteSnapshot.
//
// Deprecated: Use OfferSnapshot.
func (p *Peer) CompleteSnapshot(now time.Time, from wire.PeerID, requestID uint32, lifetime uint64, closing []uint64, renewable bool) (keep bool) {
	return p.catchup.OnCompleteSnapshot(now, from, requestID, lifetime, closing, renewable)
}

// SnapshotInstalled records that the chain now begins after a block. All blocks that this peer knows are
// rejected, since they may be below that block.
func (p *Peer) SnapshotInstalled(now time.Time, tip block.Tip) {
	p.dropCandidates(tip)
	p.observe.Announced(tip.Height)
	p.fresh.RejectAboveTip(now)
	p.fresh.Accepted(now, tip)
	p.catchup.RejectAboveTip(now)
	p.catchup.Accepted(now, tip.Height)
}

// SnapshotFailed records that the chain cannot begin at a chain summary.
func (p *Peer) SnapshotFailed(now time.Time) {
	p.catchup.SnapshotFailed(now)
}

// Progress returns how far this peer has caught up.
func (p *Peer) Progress() catchup.Progress {
	return p.catchup.Progress()
}

// IsPaused reports whether this peer wants nothing large pushed to it, since it is behind and fetches ranges.
func (p *Peer) IsPaused() bool { return p.Progress().Behind && !p.noCatchup }

// PeerBase records the height of a neighbour's first block, as the neighbour has published it.
func (p *Peer) PeerBase(now time.Time, id wire.PeerID, base uint64) {
	p.catchup.PeerBase(now, id, base)
}
