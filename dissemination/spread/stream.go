package spread

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// A single block finds idle links, so that small shards, much parity and many announcements make it faster at no cost. In a stream
// of small blocks they would be half of all bytes. So in stripes, a block that closely follows another one is sent differently:
//
//   - Its leaves travel in bundles, which share a proof and a message. Shards name the bundle's stripe in ViaStripe, so peers that
//     do not know bundles relay them correctly.
//   - It has less parity.
//   - Its announcement follows three trees.
//
// All this relies on the trees. While they fail, blocks are sent as single ones, which also shows sooner which parents are faulty.
const (
	// maxBundledLeaves is the maximum size of a body in bundles. The stripes of larger ones have long spans anyway.
	maxBundledLeaves = 512
	// cautionTime is how long a peer treats blocks as single ones after it has had to request shards, and a producer after a
	// quarter of its neighbours has reported missing leaves (guesses).
	cautionTime = 2 * time.Second
	// maxMissedBlocks is the number of blocks in bundles after which a parent that sends nothing is excluded. It often has a single
	// bundle to send, which may be missing further up.
	maxMissedBlocks = 3
)

// continuesStream reports whether a block closely follows a lower one, and the trees have been reliable.
func (v *view) continuesStream(now time.Time, height uint64) bool {
	for _, b := range slices.Backward(v.byHeight) {
		if b.block.Height < height {
			return !v.fullMesh() && now.Sub(b.firstSeen) < tuning.StreamGap && !now.Before(v.cautiousUntil)
		}
	}
	return false
}

// noteLoss makes the producer cautious once a quarter of its neighbours lack leaves that left in time. Leaves that have waited in the pacer are
// overdue everywhere, but say nothing about the trees, and single blocks would make them wait longer.
func (s *sender) noteLoss(now time.Time, b *entry, report *missingReport) {
	inTime, isLost := b.firstSeen.Add(s.pacer.medianRTT+minSlack), false
	report.missing.each(func(leaf int) {
		ackedAt := b.source.body.leaves[leaf].ackedAt
		leftInTime := !ackedAt.IsZero() && !ackedAt.After(inTime)
		isLost = isLost || leftInTime
	})
	if !isLost {
		return
	}
	if b.source.lossReports++; 4*b.source.lossReports >= b.source.neighbours {
		s.cautiousUntil = now.Add(cautionTime)
	}
}

// bundleLevel returns the level of the spans that are bundles. The parity of a block is at least one bundle, so small blocks have
// small bundles.
func (b *entry) bundleLevel() int {
	if b.body.geometry.DataLeaves() < 32 {
		return 1
	}
	return 2
}

// bundleStripe returns the stripe of the bundle that has a leaf of the body.
func (b *entry) bundleStripe(leaf int) int {
	level, data := b.bundleLevel(), b.body.geometry.DataLeaves()
	bundle := leaf >> level
	if leaf >= data {
		bundle = (data-1)>>level + 1 + (leaf-data)>>level
	}
	const stride = 5 // adjacent stripes often have the same parents; it has no factor in common with their number
	return int((uint64(stride*bundle) + b.block.ShortID()) % stripes)
}

// isBundled reports whether the body's leaves travel in bundles.
func (b *entry) isBundled() bool { return b.bundleVotes > 0 }

// noteBundles finds out from new shards whether a block travels in bundles. No signature covers that, so the majority decides.
func (b *entry) noteBundles(m *message.Shards) {
	switch {
	case !m.Striped || m.Part != message.PartBody || b.body.geometry.DataLeaves() > maxBundledLeaves:
	case m.ViaStripe == b.bundleStripe(m.Span.First)+1:
		b.bundleVotes++
	default:
		b.bundleVotes--
	}
}

// isDetour reports whether shards travel along another stripe than their own.
func (b *entry) isDetour(m *message.Shards) bool {
	return m.ViaStripe > 0 && !(b.isBundled() && m.Part == message.PartBody && m.ViaStripe == b.bundleStripe(m.Span.First)+1)
}

// streamLeaves returns how many leaves of a cold body to send in bundles.
func (m *sendModel) streamLeaves(b *entry) int {
	g, size := b.body.geometry, 1<<b.bundleLevel()
	spare := m.lossShare * float64(g.DataLeaves())
	bundles := max(int(spare/float64(size)+0.5), 1)
	return min(g.DataLeaves()+bundles*size, g.Leaves())
}

// AnnouncementTargets returns the neighbours to which this peer relays the announcement of a coded block in a stream:
//
//   - its children in the trees of two stripes, which vary from block to block;
//   - each child that gets its fastest stripe from this peer;
//   - neighbours that lack stripes.
//
// So each peer gets about three announcements, one of them before any shard. It reports false if the
// announcement has to go to random neighbours.
func (s *Spreader) AnnouncementTargets(now time.Time, d message.Block) (to []wire.PeerID, ok bool) {
	f := s.forestFor(d.Signer)
	if !s.continuesStream(now, d.Height) || !f.hasRoutes() || !f.canUse() {
		return nil, false
	}
	trees := stripeSet(1)<<(d.ShortID()%stripes) | stripeSet(1)<<((d.ShortID()+stripes/2+1)%stripes)
	return s.idsOf(func(n *neighbour) bool {
		link := f.link(n)
		return n.id != f.root && (link.childIn&(trees|1<<link.earliest) != 0 || trees&^link.routes != 0)
	}), true
}
