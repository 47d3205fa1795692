package spread

import (
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// OnShards handles a message with shards. If the block is known, the driver has verified the shards against the root
// in the block's header. OnShards reports whether any leaf was new.
func (s *Spreader) OnShards(now time.Time, from wire.PeerID, m *message.Shards) (isNew bool) {
	b, n := s.blocks[m.ShortBlockID], s.byID[from]
	if n == nil {
		return false
	}

	isRefusal := m.Bytes == 0
	if isRefusal {
		if b != nil {
			s.requester.requestRefused(now, b, from, m.Part)
		}
		return false
	}

	s.stats.Shards++
	if b == nil { // the shards may have overtaken the announcement
		s.stats.Early++
		s.early.keep(now, n, m)
		return false
	}

	if s.needsAck(b, from, m) {
		s.effects.Send(from, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
	}

	c := b.part(m.Part)
	if c.geometry.Check(m.Span) != nil { // cannot happen, since the driver has checked the span
		return false
	}
	n.missedBlocks = 0

	newLeaves := c.missing(m.Span)
	redundant := m.Bytes - newLeaves*c.geometry.LeafBytes()
	s.stats.DuplicateBytes += redundant
	b.stats.redundantBytes += redundant
	if newLeaves == 0 {
		s.stats.Redundant++
		s.onKnownShards(now, b, n, m)
		return false
	}

	b.stats.messages++
	b.stats.senders[from]++
	n.hasDelivered = true
	s.onNewShards(now, b, n, m)
	return true
}

// needsAck reports whether the sender of shards paces them by acknowledgements.
func (s *Spreader) needsAck(b *entry, from wire.PeerID, m *message.Shards) bool {
	// The signer counts too, since another orderer may claim its block.
	isFromProducer := from == s.producerOf(b) || from == s.orderers.Peers[b.block.Signer]
	if isFromProducer {
		return m.Relay || m.Striped
	}
	return m.Relay && !s.fullMesh()
}

// onKnownShards handles shards without any new leaf. It relays the shards if other peers may lack them.
func (s *Spreader) onKnownShards(now time.Time, b *entry, from *neighbour, m *message.Shards) {
	s.requester.closeRequests(now, b, from, m)

	// The producer sets both flags on leaves that many peers lack.
	isExtra := m.Relay && m.Striped && s.isProducerOf(b, from.id)

	// The children on a detour may lack the shards too. Only the parent is believed, or any member could repeat a block along a whole tree.
	isAwaited := b.isDetour(m) && b.forest.byStripe[m.ViaStripe-1].parent == from
	if !isExtra && !isAwaited {
		return
	}

	out := *m
	out.Data, out.Proof = nil, nil // the driver has not verified them, and attaches this peer's own copy
	if isExtra {
		s.relayShards(b, from.id, &out)
	}
	if isAwaited {
		s.relayAlongStripe(b, from.id, &out)
	}
}

// onNewShards adds shards to a block, relays them, and proceeds with the block.
func (s *Spreader) onNewShards(now time.Time, b *entry, from *neighbour, m *message.Shards) {
	b.part(m.Part).addSpan(m.Span)
	b.progress(now)
	s.requester.noteSender(now, b, from)
	b.noteBundles(m)
	s.requester.noteStripe(now, b, from, m)
	s.requester.closeRequests(now, b, from, m)

	s.relayShards(b, from.id, m)
	s.servePending(b, func(waiting *pendingRequest) bool { return waiting.part == m.Part && waiting.leaves.any(m.Span) })
	s.requester.rebuild(b)

	// While leaves arrive unrequested, it is early enough that Tick proceeds at checkAt.
	canWait := b.planned != 0 && now.Before(b.retry.checkAt)
	if !canWait {
		s.requester.proceed(now, b)
	}
}

// relayShards relays shards. If the producer has sent them to this peer as a relay, they go to all neighbours that may
// lack them. Otherwise they go along their stripes.
func (s *Spreader) relayShards(b *entry, from wire.PeerID, m *message.Shards) {
	if s.cfg.PullOnly {
		return
	}
	isRelay := m.Relay && s.isProducerOf(b, from)
	if !isRelay {
		s.relayAlongStripe(b, from, m)
		return
	}

	// A leaf is relayed only once.
	c := b.part(m.Part)
	if c.relayed.has(m.Span.First) {
		return
	}
	for i := range m.Span.Leaves {
		c.relayed.add(m.Span.First + i)
	}

	// Each relay begins with another neighbour, so that no neighbour is the last one for all relays.
	var to []wire.PeerID
	first, _ := s.find(s.cfg.Self)
	for i := range s.peers {
		n := s.peers[(first+i)%len(s.peers)]
		if n.id != from && s.relaysTo(b, n) {
			to = append(to, n.id)
		}
	}
	if len(to) == 0 {
		return
	}
	if !s.spendShare(b, m, len(to)) {
		return // the producer must not choose how much this peer uploads
	}

	s.stats.Relayed += uint64(len(to))
	out := *m // the proof stays as it is, since the receivers have the same earlier proofs as this peer
	out.Relay, out.Striped = false, false
	s.effects.Add(effect.Send{To: to, Msg: &out})
}
