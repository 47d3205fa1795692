package protocol

import (
	"time"

	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Receive handles a message. PoolSize tells which transactions of the message's block are in the pool. The driver itself
// answers requests for stored blocks and for transactions in the pool, and does not pass them to Receive.
func (p *Peer) Receive(now time.Time, from wire.PeerID, m message.Message, poolSize fresh.PoolSize) {
	switch m := m.(type) {
	case *message.Announce:
		p.onAnnounce(now, from, m, poolSize)
	case *message.Pull:
		p.fresh.OnPull(now, from, m)
		p.catchup.PeerTip(now, from, m.Tip)
	case *message.Tip:
		p.onTip(now, from, m)
	case *message.Observe:
		p.observe.OnObserve(now, from, m)
	case *message.Arrivals:
		p.observe.OnArrivals(now, from, m)
	case *message.Fetch:
		p.fresh.OnFetch(now, from, m)
	case *message.FetchReply:
		newBytes := p.fresh.OnFetchReply(now, from, m, poolSize)
		p.progressed(from, message.ShortID(m.Block), newBytes)
	case *message.Shards:
		if p.spread.OnShards(now, from, m) {
			p.progressed(from, m.ShortBlockID, m.Bytes)
		}
	case *message.GetShards:
		p.spread.OnGetShards(now, from, m)
	case *message.BlockComplete:
		p.fresh.OnBlockComplete(from, m)
		p.spread.OnBlockComplete(now, from, m)
	case *message.ShardsAck:
		p.spread.OnShardsAck(now, from, m)
	case *message.Stripes:
		p.spread.OnStripes(now, from, m)
	case *message.Graft:
		p.spread.OnGraft(now, from, m)
	case *message.MissingShards:
		p.spread.OnMissingShards(now, from, m)
	case *message.AvailableShards:
		p.spread.OnAvailableShards(now, from, m)
	case *message.Chunk:
		p.catchup.OnChunk(now, from, m)
	case *message.Seal: // of an unknown block, so that the height is only a reason to pull: see Sealed
		p.fresh.SealMissed(now, from, m.Height)
	case *message.Relaying:
		p.fresh.OnRelaying(from, m)
	case *message.GetRange, *message.Evidence, *message.Ordering, *message.Inventory, *message.Want, *message.Txs,
		*message.Routes, *message.Manifest, *message.Slice, *message.GetSlices:
		// The driver handles these messages itself.
	}
}

// onTip passes a neighbour's height to both engines. If it shows that a pull cannot close a gap, catch-up does not wait for pulls.
func (p *Peer) onTip(now time.Time, from wire.PeerID, m *message.Tip) {
	needsRange := p.fresh.LeavesGapOpen(from, m)
	p.fresh.OnTip(now, from, m)
	p.catchup.PeerTip(now, from, m.Height)

	if needsRange {
		p.catchup.FetchGap(now)
	}
}

// onAnnounce passes an announcement to package fresh, and to package spread if the block's shards are needed.
func (p *Peer) onAnnounce(now time.Time, from wire.PeerID, m *message.Announce, poolSize fresh.PoolSize) {
	b := m.Block
	p.catchup.PeerTip(now, from, p.leastTip(m))
	if !p.seals.needed {
		p.catchup.Proven(now, b.Height)
	}
	if p.catchup.IsDeadEnd(from, b.Height) {
		return // with this block, an empty ledger could no longer begin at a chain summary
	}

	p.observe.Announced(p.believedHeight(m))
	newBytes := p.fresh.OnAnnounce(now, from, m, poolSize)
	p.progressed(from, b.ShortID(), newBytes)

	needsShards := p.fresh.ComesAsShards(b.ID) && p.fresh.Stage(b.ID) == fresh.Gathering
	if !needsShards {
		return
	}

	if m.Hop == 0 && !m.Pulled { // the neighbour claims to have produced the block
		b.Producer = from
	}
	p.spread.Announced(now, from, b, m.PlannedShards, m.Complete)
	if m.Admission == message.Private {
		p.spread.KeepPrivate(b.ID)
	}
}
