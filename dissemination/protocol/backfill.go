package protocol

import (
	"time"

	"grapevine/p2p/wire"
)

// BackfillSnapshot requests the chain summary below old blocks: see catchup.Engine.BackfillSnapshot.
func (p *Peer) BackfillSnapshot(now time.Time, height uint64) {
	p.catchup.BackfillSnapshot(now, height)
}

// Backfill fetches old blocks: see catchup.Engine.Backfill.
func (p *Peer) Backfill(now time.Time, tip, last uint64) {
	p.catchup.Backfill(now, tip, last)
}

// StopBackfill ends the last Backfill or BackfillSnapshot.
func (p *Peer) StopBackfill() {
	p.catchup.StopBackfill()
}

// BackfillRefused records that old blocks were not all of this peer's chain: see catchup.Engine.BackfillRefused.
func (p *Peer) BackfillRefused() {
	p.catchup.BackfillRefused()
}

// BackfillCommitted records that the driver has committed the old blocks up to a height.
func (p *Peer) BackfillCommitted(now time.Time, height uint64) {
	p.catchup.BackfillCommitted(now, height)
}

// OldBlock handles a valid old block, and reports whether the driver has to keep the block.
func (p *Peer) OldBlock(now time.Time, from wire.PeerID, requestID uint32, height uint64, size int) bool {
	return p.catchup.OnBlock(now, from, requestID, height, size)
}

// OldSnapshot handles a valid chain summary, and reports whether it is the one below the old blocks.
func (p *Peer) OldSnapshot(from wire.PeerID, requestID uint32, height uint64) bool {
	return p.catchup.OnBackfillSnapshot(from, requestID, height)
}

// FirstBackfill returns the lowest height from which on neighbours can send old blocks: see catchup.Engine.FirstBackfill.
func (p *Peer) FirstBackfill() uint64 {
	return p.catchup.FirstBackfill()
}

// BackfillIDs fetches the transaction IDs of old blocks: see catchup.Engine.BackfillIDs.
func (p *Peer) BackfillIDs(now time.Time, tip, last uint64) {
	p.catchup.BackfillIDs(now, tip, last)
}

// SupportsTxIDs records that a neighbour can send the transaction IDs of blocks.
func (p *Peer) SupportsTxIDs(now time.Time, id wire.PeerID) {
	p.catchup.SupportsTxIDs(now, id)
}

// OldBlockRefused records that an old block of a neighbour is not of this peer's chain.
func (p *Peer) OldBlockRefused(now time.Time, from wire.PeerID) {
	p.catchup.OldBlockRefused(now, from)
}
