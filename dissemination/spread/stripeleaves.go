package spread

import (
	"iter"
	"math/bits"
	"slices"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// stripeSet is a bit set of stripes.
type stripeSet uint64

func (s stripeSet) has(stripe int) bool { return s>>stripe&1 != 0 }
func (s stripeSet) count() int          { return bits.OnesCount64(uint64(s)) }

// stripeOf returns the stripe of a leaf. To keep proofs short, a stripe contains adjacent data leaves and small groups
// of adjacent parity leaves. The groups are small because usually only the first parity leaves are sent. The block's
// short ID rotates the assignment, so that small blocks load different stripes.
func (b *entry) stripeOf(part message.Part, leaf int) int {
	if part == message.PartBody && b.isBundled() {
		return b.bundleStripe(leaf)
	}
	data := b.part(part).geometry.DataLeaves()
	stripe := leaf // before the rotation
	switch {
	case part == message.PartIDList:
	case leaf < data:
		stripe = int(uint32(leaf*stripes) / uint32(data)) // some processors divide 32 bits several times faster than 64
	default:
		groupSize := max(1, data/512)
		stripe = int(uint32(leaf-data) / uint32(groupSize))
	}
	return int((uint64(stripe) + b.block.ShortID()) % stripes)
}

// stripeOfMessage returns the stripe along which a leaf of a message travels.
func (b *entry) stripeOfMessage(m *message.Shards, leaf int) int {
	if m.ViaStripe > 0 {
		return m.ViaStripe - 1
	}
	return b.stripeOf(m.Part, leaf)
}

// relayAlongStripe relays shards along the tree of their stripe. The shards go to this peer's children. If they came
// from a child or from the block's producer, they also go to this peer's parent. So the shards reach the whole tree,
// whichever peer has produced the block.
func (s *Spreader) relayAlongStripe(b *entry, from wire.PeerID, m *message.Shards) {
	var to []wire.PeerID
	add := func(n *neighbour) {
		if n.id != from && s.relaysTo(b, n) && !slices.Contains(to, n.id) {
			to = append(to, n.id)
		}
	}
	stripe := -1
	for leaf := m.Span.First; leaf < m.Span.First+m.Span.Leaves; leaf++ {
		previous := stripe
		if stripe = b.stripeOfMessage(m, leaf); stripe == previous {
			continue
		}
		t := &b.forest.byStripe[stripe]
		for n := range b.forest.receivers(stripe) {
			add(n)
		}
		if t.parent != nil && (m.Relay || b.forest.fromBelow(s.byID[from], m, stripe)) {
			add(t.parent)
		}
	}
	if len(to) > 0 && (!b.isDetour(m) || s.spendShare(b, m, len(to))) {
		s.stats.Relayed += uint64(len(to))
		out := *m
		out.Relay, out.Striped = false, true
		s.effects.Add(effect.Send{To: to, Msg: &out})
	}
}

// workingStripes returns the stripes of which the reporting peers have most leaves. It returns nil if there are no
// such stripes or no reports. All leaves then use their own stripes.
func (s *sender) workingStripes(b *entry, part message.Part) (list []int) {
	progress := b.source.part(part)
	missing := progress.missingCounts()
	var received, sent [stripes]int // number of leaves, summed over the reporting peers
	for leaf := range missing {
		if progress.planned.has(leaf) {
			i := b.stripeOf(part, leaf)
			received[i] += len(progress.reports) - missing[leaf]
			sent[i] += len(progress.reports)
		}
	}
	for i := range sent {
		if 2*received[i] > sent[i] {
			list = append(list, i)
		}
	}
	return list
}

// completeStripes is called when a block is complete. It reports this to parents from which leaves are still expected,
// so that they do not send these leaves any more. It sends to the children the leaves that had not arrived, which this
// peer has now rebuilt.
func (s *Spreader) completeStripes(now time.Time, b *entry) {
	if b.forest.isRootOrderer() || s.fullMesh() {
		return
	}
	if s.shared.refusesChildren && !s.shared.producesOften() {
		s.shared.scheduleAdvertise(now)
	}
	var awaited stripeSet
	for _, part := range parts {
		if part == message.PartIDList && b.isCold() { // the ID list of a cold block is not sent as shards
			continue
		}
		var missing [stripes][]int
		for leaf := range b.awaited(b.part(part)) {
			i := b.stripeOf(part, leaf)
			missing[i], awaited = append(missing[i], leaf), awaited|1<<i
		}
		for i, leaves := range missing {
			if len(leaves) == 0 {
				continue
			}
			for n := range b.forest.receivers(i) {
				if s.relaysTo(b, n) {
					s.sendRebuilt(b, n, part, leaves)
				}
			}
		}
	}
	s.requester.reviewParents(now, b, awaited)
}

// reviewParents reports the completion of a block to the parents of the awaited stripes, and excludes parents that had
// leaves to send and have sent none.
func (q *requester) reviewParents(now time.Time, b *entry, awaited stripeSet) {
	var parents []wire.PeerID
	for i := range stripes {
		p := b.forest.byStripe[i].parent
		cameFromOthers := !b.repair.lastShardAt[i].IsZero() && !b.repair.fromParent[i]
		hasDelivered := !awaited.has(i) && !cameFromOthers
		if p == nil || p.id == b.forest.root || hasDelivered {
			continue
		}
		isOverdue := !q.overdueAt(b, i).After(now)
		isUnderWay := b.isBundled() && !isOverdue // the parent has nothing else to send in this stripe
		if awaited.has(i) && !isUnderWay && !slices.Contains(parents, p.id) {
			parents = append(parents, p.id)
		}
		wasRepaired := cameFromOthers && b.repair.rounds > 0
		if isOverdue || wasRepaired {
			b.repair.noteOverdue(p)
		}
	}
	isSettling := b.forest.isSettling(now)
	for _, p := range b.repair.overdueParents {
		isBelow := b.forest.link(p).parentIn&b.repair.fromChildren != 0 // the producer is below this peer, so that the parent had nothing to send
		if b.stats.senders[p.id] > 0 || b.planned == 0 || isBelow || isSettling {
			continue
		}
		p.missedBlocks++
		if !b.isBundled() || p.missedBlocks >= maxMissedBlocks {
			b.forest.excludeParent(now, p, b.block.Height)
		}
	}
	q.sendAll(parents, &message.BlockComplete{ShortBlockID: b.block.ShortID()})
}

// sendRebuilt sends a child the rebuilt leaves of one stripe.
func (s *Spreader) sendRebuilt(b *entry, child *neighbour, part message.Part, leaves []int) {
	if part != message.PartBody || !b.isBundled() {
		s.sendShards(b, child, part, leaves)
		return
	}
	b.spans(part, leaves, func(span coding.Span) {
		m := b.shardsOf(part, span)
		m.Striped, m.ViaStripe = true, b.bundleStripe(span.First)+1
		s.effects.Send(child.id, m)
	})
}

// excludeParent excludes a neighbour as a parent for some blocks, because the neighbour advertises stripes but sends
// nothing.
func (f *forest) excludeParent(now time.Time, n *neighbour, height uint64) {
	f.link(n).excludedUntil = height + excludedBlocks
	for i := range f.byStripe {
		if f.byStripe[i].parent == n {
			f.pruneParent(now, i)
		}
	}
}

// plannedLeaves yields the leaves of a part that the producer sends unrequested.
func (b *entry) plannedLeaves(part message.Part) iter.Seq[int] {
	first, end := b.plannedRange(part)
	return func(yield func(int) bool) {
		for leaf := first; leaf < end && yield(leaf); leaf++ {
		}
	}
}

// plannedRange returns the first leaf of plannedLeaves, and the one after the last. Of a cold body, these are all data leaves and some
// parity. Of a warm body, they are only parity.
func (b *entry) plannedRange(part message.Part) (first, end int) {
	if part != message.PartBody {
		return 0, listLeaves(b.list.geometry)
	}
	if !b.isCold() {
		first = b.body.geometry.DataLeaves()
	}
	return first, min(first+b.planned, b.body.geometry.Leaves())
}
