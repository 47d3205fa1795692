package spread

import (
	"slices"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// pendingRequest is the part of a neighbour's GetShards that this peer cannot answer yet.
type pendingRequest struct {
	neighbourLeaves           // requested leaves that this peer has not sent
	deadline        time.Time // when to refuse the request
}

// saveUplinkFor is how long a producer refuses requests for its block, to save upload bandwidth (a guess: a few rounds). A single orderer
// refuses for longer, until most neighbours report that they have the block. The refusal must end, since the requester may have no other
// source: those reports may be false, their senders may not be its neighbours, and with several orderers every honest holder may refuse too.
const saveUplinkFor = 3 * time.Second

// savesUplink reports whether this peer has produced a block, and leaves requests for it to others.
func (s *Spreader) savesUplink(now time.Time, b *entry) bool {
	if b.source == nil {
		return false
	}
	isRecent := now.Sub(b.firstSeen) < saveUplinkFor
	awaitsMajority := !s.orderers.NeedSeal && !s.mostHave(b)
	return isRecent || awaitsMajority
}

// mostHave reports whether most neighbours claim to have a whole block.
func (v *view) mostHave(b *entry) bool { return 2*len(b.completePeers) > len(v.peers) }

// OnGetShards handles a request for leaves of a block.
func (s *Spreader) OnGetShards(now time.Time, from wire.PeerID, m *message.GetShards) {
	b, n := s.blocks[m.ShortBlockID], s.byID[from]
	if n == nil {
		return
	}
	isOutside := func(r message.Run) bool { return r.First+r.Count > b.part(m.Part).geometry.Leaves() }
	if b == nil || slices.ContainsFunc(m.Leaves, isOutside) {
		s.refuse(from, m.ShortBlockID, m.Part)
		return
	}
	c := b.part(m.Part)
	waiting := &pendingRequest{neighbourLeaves{n, m.Part, bitsetOf(m.Leaves, c.geometry.Leaves())}, now.Add(m.Wait / 2)}
	if s.savesUplink(now, b) { // the producer serves no leaf twice, and few leaves that other peers have
		served := b.source.part(m.Part).servedTo(from)
		for i := range served {
			waiting.leaves[i] &^= served[i]
		}
		count := waiting.leaves.count()
		tooLarge := count*c.geometry.LeafBytes() > maxDirectBytes && b.othersHave(from)
		if count == 0 || tooLarge {
			s.refuse(from, m.ShortBlockID, m.Part)
			return
		}
		for i := range served {
			served[i] |= waiting.leaves[i]
		}
	}
	b.pending = slices.DeleteFunc(b.pending, func(x *pendingRequest) bool { return x.from == n && x.part == m.Part })
	if !s.serve(b, waiting) {
		b.pending = append(b.pending, waiting)
		s.watchDeadline(b)
	}
}

// Dropped handles shards that were not sent because the neighbour's queue was full. If the neighbour had requested
// the shards, it gets a refusal instead.
func (s *Spreader) Dropped(to wire.PeerID, m *message.Shards) {
	isAnswer := m.Bytes > 0 && !m.Relay
	if isAnswer {
		if b := s.blocks[m.ShortBlockID]; b != nil && b.source != nil {
			b.source.part(m.Part).servedTo(to).take(m.Span)
		}
		s.refuse(to, m.ShortBlockID, m.Part)
	}
}

// refuse answers a GetShards with a refusal: shards without bytes.
func (s *Spreader) refuse(to wire.PeerID, shortID uint64, part message.Part) {
	s.effects.Send(to, &message.Shards{ShortBlockID: shortID, Part: part, Span: coding.Span{First: 0, Leaves: 1}})
}

// serve sends the requested leaves that this peer has, and removes them from the request. It reports whether no
// requested leaf is left.
func (s *Spreader) serve(b *entry, waiting *pendingRequest) (all bool) {
	var available []int
	waiting.leaves.each(func(leaf int) {
		if b.part(waiting.part).has(leaf) {
			available = append(available, leaf)
			waiting.leaves.remove(leaf)
		}
	})
	s.sendShards(b, waiting.from, waiting.part, available)
	return waiting.leaves.count() == 0
}

// servePending calls serve for the pending requests that match.
func (s *Spreader) servePending(b *entry, match func(*pendingRequest) bool) {
	b.pending = slices.DeleteFunc(b.pending, func(waiting *pendingRequest) bool { return match(waiting) && s.serve(b, waiting) })
}

// expirePending refuses the pending requests whose deadline has passed.
func (s *Spreader) expirePending(now time.Time, b *entry) {
	b.pending = slices.DeleteFunc(b.pending, func(waiting *pendingRequest) bool {
		if deadline.Due(waiting.deadline, now) {
			s.refuse(waiting.from.id, b.block.ShortID(), waiting.part)
		}
		return deadline.Due(waiting.deadline, now)
	})
}

// sendShards sends leaves in spans that are as large as a message allows. Leaves must be ascending.
func (s *Spreader) sendShards(b *entry, n *neighbour, part message.Part, leaves []int) {
	b.spans(part, leaves, func(span coding.Span) {
		s.stats.Served++
		m := b.shardsOf(part, span)
		m.ShardLane = n.relay.lane
		n.relay.nextLane()
		s.effects.Send(n.id, m)
	})
}

// spans divides leaves into spans that are as large as a message allows, and calls f for each span. Leaves must be
// ascending.
func (b *entry) spans(part message.Part, leaves []int, f func(coding.Span)) {
	g := b.part(part).geometry
	for len(leaves) > 0 {
		span := coding.Span{First: leaves[0], Leaves: 1}
		for level := 1; ; level++ {
			next, ok := g.Span(leaves[0], level)
			if !ok || next.Leaves > len(leaves) || next.Leaves*g.LeafBytes() > message.ShardBytes {
				break
			}
			if leaves[next.Leaves-1] != leaves[0]+next.Leaves-1 { // the leaves have a gap within the span
				break
			}
			span = next
		}
		f(span)
		leaves = leaves[span.Leaves:]
	}
}
