package spread

import (
	"grapevine/dissemination/message"
)

// The chain waits for the votes of the other orderers, and the trees take two or three trips to bring them a block. So outside a full mesh a
// leader also sends them the shards itself. They are the same as those in the trees, and so each orderer passes them on to its children.

// sendToVoters sends each other orderer as many of a proposed block's queued leaves as it needs. It does not if the copies would occupy the
// uplink for longer than the trip that they save.
func (s *sender) sendToVoters(b *entry) {
	if !s.isOneOfSeveral() || s.fullMesh() {
		return
	}
	var needed []*shardBatch
	bytes := 0
	for _, batch := range s.pacer.queue {
		isSpare := b.isCold() && batch.msg.Span.First >= b.body.geometry.DataLeaves()
		if batch.block == b && !isSpare {
			needed, bytes = append(needed, batch), bytes+batch.size
		}
	}
	voters := s.idsOf(func(n *neighbour) bool { return s.orderers.Has(n.id) })
	for _, id := range voters {
		n := s.byID[id]
		if float64(bytes*len(voters)) > s.pacer.sendRate()*n.latency.Seconds() {
			continue
		}
		for _, batch := range needed {
			if children := b.forest.byStripe[batch.group.stripe].children; len(children) == 0 || children[0] != n { // otherwise it is the first relay
				s.effects.Send(id, copyForVoter(b, batch.msg))
			}
		}
	}
}

// copyForVoter returns shards with a complete proof, which their receiver relays only downwards.
func copyForVoter(b *entry, m *message.Shards) *message.Shards {
	out := b.shardsOf(m.Part, m.Span)
	out.Striped, out.ViaStripe = true, m.ViaStripe
	return out
}
