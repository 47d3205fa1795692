package spread

import (
	"grapevine/block"
	"grapevine/dissemination/message"
)

// A sender names the relay of its shards, or their detour, but it does not choose how much that peer uploads. A relay forwards at most
// relayShares equal shares of a block to all its neighbours, and serves the rest on request. An honest producer needs more than one share
// for parity, and to replace relays that fail. Leaves along their own stripes do not count: the receiver computes these stripes.
// The limit also ends a detour that circulates in a temporary loop of a tree.
const relayShares = 3

// KeepPrivate records that only orderers admit an announced block: see message.Private.
func (s *Spreader) KeepPrivate(id block.ID) {
	if b := s.entry(id); b != nil {
		b.isPrivate = true
	}
}

// relaysTo reports whether a neighbour has a use for relayed shards of a block.
func (v *view) relaysTo(b *entry, n *neighbour) bool {
	return !b.completePeers[n.id] && (!b.isPrivate || v.orderers.Has(n.id))
}

// uploadLimit returns how many bytes of a block a peer relays at a sender's choice. Of a small block it relays one message of the largest size.
func (v *view) uploadLimit(b *entry) int {
	return max(v.withIsolated(b, relayShares*b.block.BodyBytes), message.ShardBytes*len(v.peers))
}

// withIsolated scales what a peer uploads of a block, so that the peers which are not isolated make up for those that
// are. False reports of a minority change nothing. Even if all are false, no neighbour gets more than about a body.
func (v *view) withIsolated(b *entry, amount int) int {
	connected := max(len(v.peers)-b.isolatedPeers, relayShares)
	return max(amount, amount*len(v.peers)/connected)
}

// spendShare counts shards for a number of receivers, and reports whether this peer relays them.
func (s *Spreader) spendShare(b *entry, m *message.Shards, receivers int) bool {
	if b.relayedBytes+receivers*m.Bytes > s.uploadLimit(b) {
		return false
	}
	b.relayedBytes += receivers * m.Bytes
	return true
}

// hasShare reports whether a relay in a full mesh would forward the group of a batch of this peer's block.
func (p *pacer) hasShare(n *neighbour, batch *shardBatch) bool {
	return (batch.block.source.assigned[n.id]+len(batch.group.batches)*batch.msg.Bytes)*len(p.peers) <= p.uploadLimit(batch.block)
}
