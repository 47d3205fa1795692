package spread

import (
	"math"
	"slices"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Members behind firewalls that allow only outgoing connections cannot reach each other, so the shards that one of them relays in a full mesh
// need a repair at all the others. Such a member reports its number of neighbours to the orderers, which then prefer other relays.
// The report is a Stripes message for the highest forest ID, which older peers ignore. It can only leave out its own sender.

// SetKnownMembers is called at regular intervals with the number of members, including unverified ones. While some of them are no
// neighbours, it reports the number of neighbours. Afterwards it withdraws the report with a zero.
func (s *Spreader) SetKnownMembers(known int) {
	m := &message.Stripes{Forest: math.MaxUint64, Latencies: noRoutes()}
	if s.fullMesh() && known > len(s.peers)+1 {
		m.Children = len(s.peers)
	}
	for _, n := range s.peers {
		if n.supportsForests && s.orderers.Has(n.id) && n.toldReach != m.Children {
			n.toldReach = m.Children
			s.effects.Send(n.id, m)
		}
	}
}

// leaveOutPartial removes the relays of a block that reach less than seven eighths of this peer's neighbours. Several relays must remain,
// and enough to carry the block within their shares, so that a member gains little by concealing its firewall.
func (r *meshRelays) leaveOutPartial(b *entry) {
	var rest, partial []wire.PeerID
	for _, p := range b.source.relays {
		if reach := r.byID[p].reach; reach > 0 && 8*reach < 7*len(r.peers) {
			partial = append(partial, p)
		} else {
			rest = append(rest, p)
		}
	}
	if r.fullMesh() && b.block.Height >= r.ignoreReachUntil && len(rest) > 1 && relayShares*len(rest) > len(r.peers) {
		b.source.relays, b.source.leftOut = rest, partial
	}
}

// rateLeavingOut makes all neighbours relays again if most of those that were left out have not completed a block in time. Faulty
// members can make honest ones report a firewall, by refusing their connections, and then withhold all shards.
func (r *meshRelays) rateLeavingOut(b *entry) {
	late := slices.DeleteFunc(slices.Clone(b.source.leftOut), func(p wire.PeerID) bool { return b.completePeers[p] })
	if 2*len(late) > len(b.source.leftOut) {
		r.ignoreReachUntil = b.block.Height + maxSlowBlocks
	}
}
