package protocol

import (
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// ReplacesShards reports whether the ID list in an announcement replaces the shards for which this peer waits. The driver then calls
// Displace, and handles the announcement as the block's first.
func (p *Peer) ReplacesShards(from wire.PeerID, m *message.Announce) bool {
	return p.fresh.ReplacesShards(from, m)
}

// ServedFromLedger records that the driver has answered a request for transactions of a stored block.
func (p *Peer) ServedFromLedger() { p.fresh.ServedFromLedger() }

// SetSliceWait sets the function that returns how long a new block waits for transactions that are on their way to the
// pool as slices. Without it, a block requests them at once.
func (p *Peer) SetSliceWait(wait func(now time.Time) time.Duration) {
	p.fresh.SetSliceWait(wait)
	p.spread.SetSliceWait(wait)
}
