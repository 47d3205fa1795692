package spread

import (
	"cmp"
	"slices"

	"grapevine/p2p/wire"
)

// The chain waits for the votes of the other orderers, and shards take two trips or more to reach them through relays. So a leader also sends
// them the shards itself. In stripes they are the same as those in the trees, and each orderer passes them on to its children.

// minRelaysPerVoter is how many other relays a full mesh needs for each orderer. An orderer relays no shards that it has already, and its
// report of a block says little about the relays.
const minRelaysPerVoter = 3

// sendToVoters sends other orderers as many of a proposed block's queued leaves as they need.
func (s *sender) sendToVoters(b *entry) {
	if !s.isOneOfSeveral() {
		return
	}
	needed, bytes := s.neededBatches(b)
	voters := s.votersFor(bytes)
	if s.fullMesh() {
		others := slices.DeleteFunc(slices.Clone(b.source.relays), func(p wire.PeerID) bool { return slices.Contains(voters, p) })
		if len(others) < minRelaysPerVoter*len(voters) {
			return
		}
		b.source.relays = others
	}
	for _, id := range voters {
		for _, batch := range needed {
			if children := b.forest.byStripe[batch.group.stripe].children; batch.group.striped && len(children) > 0 && children[0].id == id {
				continue // it is the first relay
			}
			m := b.shardsOf(batch.msg.Part, batch.msg.Span) // with a complete proof
			m.Striped, m.ViaStripe = batch.group.striped, batch.msg.ViaStripe
			s.effects.Send(id, m)
		}
	}
}

// neededBatches returns the queued batches of a block that a peer needs if none is lost, and their size.
func (s *sender) neededBatches(b *entry) (needed []*shardBatch, bytes int) {
	for _, batch := range s.pacer.queue {
		isSpare := b.isCold() && batch.msg.Span.First >= b.body.geometry.DataLeaves()
		if batch.block == b && !isSpare {
			needed = append(needed, batch)
			bytes += batch.size
		}
	}
	return needed, bytes
}

// votersFor returns the other orderers to which the uplink carries some bytes within the trip that this saves, the nearest first. If these
// are too few for a quorum, it returns none.
func (s *sender) votersFor(bytes int) []wire.PeerID {
	voters := s.idsOf(func(n *neighbour) bool { return s.orderers.Has(n.id) })
	if len(voters) == 0 {
		return nil
	}
	slices.SortStableFunc(voters, func(p, q wire.PeerID) int { return cmp.Compare(s.byID[p].latency, s.byID[q].latency) })
	trip := s.byID[voters[len(voters)/2]].latency
	if count := int(s.pacer.sendRate()*trip.Seconds()) / max(bytes, 1); count >= s.orderers.Threshold-1 {
		return voters[:min(count, len(voters))]
	}
	return nil
}
