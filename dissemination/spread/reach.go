package spread

import (
	"math"
	"slices"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Members behind firewalls that allow only outgoing connections cannot reach each other, so the shards that one of them
// relays in a full mesh need a repair at all the others. Such a member reports its reach, the number of its neighbours.
// Producers then prefer other relays, and these take over its share (share.go). The report is a Stripes message for the
// highest forest ID, which older peers ignore. It can only leave out its own sender.

// SetKnownMembers is called at regular intervals with the number of members, including unverified ones. While some of
// them are no neighbours, it reports this peer's reach. Afterwards it withdraws the report with a zero.
func (s *Spreader) SetKnownMembers(known int) {
	reach := 0
	if s.fullMesh() && known > len(s.peers)+1 {
		reach = len(s.peers)
	}

	for _, n := range s.peers {
		report := reach
		if !s.orderers.Has(n.id) && !isIsolated(reach, known-1) {
			report = 0 // the shares of relays depend only on isolated members
		}
		if n.supportsForests && n.toldReach != report {
			n.toldReach = report
			s.effects.Send(n.id, &message.Stripes{Forest: math.MaxUint64, Latencies: noRoutes(), Children: report})
		}
	}
}

// isPartial reports whether a reported reach is less than seven eighths of the other members.
func isPartial(reach, others int) bool { return reach > 0 && 8*reach < 7*others }

// isIsolated reports whether a reported reach is at most half of the other members. Most peers would not get the
// shards that such a member relays.
func isIsolated(reach, others int) bool { return reach > 0 && 2*reach <= others }

// isolatedPeers returns the number of isolated neighbours in a full mesh if they are the majority, and otherwise zero.
// A minority is treated like other partial relays: the rest can carry its shares, and rateLeavingOut protects it.
func (v *view) isolatedPeers() (count int) {
	if !v.fullMesh() {
		return 0
	}
	for _, n := range v.peers {
		if isIsolated(n.reach, len(v.peers)) {
			count++
		}
	}
	if 2*count <= len(v.peers) {
		return 0
	}
	return count
}

// possibleRelays returns how many neighbours could have relayed a block of this peer. Late relays are at fault only if
// they are few among these: three orderers that carry a large block to thirty members are all late.
func (b *entry) possibleRelays() int { return b.source.neighbours - b.isolatedPeers }

// leaveOutPartial removes the relays of a block that do not reach all members, as far as the others can carry it.
// Several relays must remain, so that a member gains little by concealing its firewall. It returns false if relays are
// of no use, because nearly all of them are isolated.
func (r *meshRelays) leaveOutPartial(b *entry) (areUseful bool) {
	if !r.fullMesh() {
		return true
	}

	var complete, partial, connected []wire.PeerID // connected has both of the others
	for _, p := range b.source.relays {
		reach := r.byID[p].reach
		switch {
		case b.isolatedPeers > 0 && isIsolated(reach, len(r.peers)):
			continue
		case isPartial(reach, len(r.peers)):
			partial = append(partial, p)
		default:
			complete = append(complete, p)
		}
		connected = append(connected, p)
	}

	canCarry := len(complete) > 1 && relayShares*len(complete) > b.possibleRelays()
	switch {
	case canCarry && b.block.Height >= r.ignoreReachUntil:
		b.source.relays, b.source.leftOut = complete, partial
	case len(connected) > 1:
		b.source.relays = connected
	default:
		return b.isolatedPeers == 0
	}
	return true
}

// sendWithoutRelays sends every neighbour as many of a block's queued leaves as it needs, and takes the block out of
// the queue.
func (s *sender) sendWithoutRelays(b *entry) {
	all := s.idsOf(func(n *neighbour) bool { return s.relaysTo(b, n) })
	needed, _ := s.neededBatches(b)
	for _, batch := range needed {
		s.sendAll(all, b.shardsOf(batch.msg.Part, batch.msg.Span))
	}
	s.pacer.drop(func(batch *shardBatch) bool { return batch.block == b })

	// Additional leaves would go to relays too, so none may follow. A peer that lacks some requests them.
	for _, part := range parts {
		progress := b.source.part(part)
		progress.extra = len(progress.leaves)
	}
}

// rateLeavingOut makes the partial relays that were left out relay again if most of them have not completed a block in time. Faulty
// members can make honest ones report a firewall, by refusing their connections, and then withhold all shards.
func (r *meshRelays) rateLeavingOut(b *entry) {
	late := slices.DeleteFunc(slices.Clone(b.source.leftOut), func(p wire.PeerID) bool { return b.completePeers[p] })
	if 2*len(late) > len(b.source.leftOut) {
		r.ignoreReachUntil = b.block.Height + maxSlowBlocks
	}
}
