package txslice

import (
	"cmp"
	"maps"
	"slices"

	"grapevine/dissemination/message"
	"grapevine/internal/hooks/invariants"
	"grapevine/p2p/wire"
)

// CheckInvariants returns an error that names a broken invariant. Only tests and the event world call it.
func (c *Core) CheckInvariants() error {
	return cmp.Or(
		invariants.Check(c, neighboursAreIndexed, hubsAreCounted, streamsAreIndexed, whatIsKeptHasADeadline),
		invariants.Check(c, heldBytesAreSummed, heldBytesAreBounded, earlyBytesAreSummed),
		invariants.Check(&c.sent, sentBytesAreSummed, sentSlicesAreNumbered),
		invariants.Check(&c.pacer, pacedBytesAreSummed),
		invariants.CheckEach(c.streams, manifestsDoNotOverlap, missingSlicesAreCounted, waitingBytesAreSummed, slicesWaitOnlyForCredit),
	)
}

// Neighbours and origins.

func neighboursAreIndexed(c *Core) bool {
	readers := slices.DeleteFunc(slices.Clone(c.all), func(n *neighbour) bool { return n.isOlder })
	return slices.Equal(c.neighbours, readers) && invariants.Indexed(c.all, c.byID, func(n *neighbour) wire.PeerID { return n.id })
}

// The count includes this peer if it is a hub. It is zero until the core has learned anything.
func hubsAreCounted(c *Core) bool {
	hubs := 0
	if c.reach.unreached <= c.reach.usual {
		hubs++
	}
	for _, n := range c.neighbours {
		if c.isHub(n) {
			hubs++
		}
	}

	isNew := c.reach == reach{} && len(c.all) == 0
	return isNew || c.reach.hubs == hubs
}

func streamsAreIndexed(c *Core) bool {
	return invariants.Indexed(c.streams, c.byOrigin, func(s *stream) uint64 { return message.OriginID(s.origin) })
}

// Tick will request what is missing, and free the slices that are old.
func whatIsKeptHasADeadline(c *Core) bool {
	awaitsSlices := slices.ContainsFunc(c.streams, func(s *stream) bool { return len(s.incomplete) > 0 })
	if awaitsSlices && c.checkAt.IsZero() {
		return false
	}

	keepsSlices := len(c.sent.list) > 0 || slices.ContainsFunc(c.all, func(n *neighbour) bool { return len(n.early.list) > 0 })
	return !keepsSlices || !c.forgetAt.IsZero()
}

// Received slices.

// batchesOf returns each held batch of an origin once. An older origin's incomplete ones are in two lists.
func batchesOf(s *stream) []*heldBatch {
	queued := slices.DeleteFunc(slices.Clone(s.inOrder), func(b *heldBatch) bool { return b.missing > 0 })
	return slices.Concat(s.incomplete, queued, s.ready)
}

func heldBytesAreSummed(c *Core) bool {
	bytes, heldFor, heldOn := 0, map[wire.PeerID]int{}, map[way]int{}
	for _, s := range c.streams {
		for _, b := range batchesOf(s) {
			bytes += b.cost
			heldFor[b.From] += b.cost
			heldOn[b.way()] += b.cost
		}
	}
	return c.heldBytes == bytes && maps.Equal(c.heldFor, heldFor) && maps.Equal(c.heldOn, heldOn)
}

func heldBytesAreBounded(c *Core) bool { return c.heldBytes <= maxHeldBytes }

// A neighbour's share shrinks when others connect, so only the whole room bounds what it has.
func earlyBytesAreSummed(c *Core) bool {
	return invariants.All(c.all, func(n *neighbour) bool {
		bytes := invariants.Sum(n.early.list, func(s earlySlice) int { return earlyCost(s.Slice) })
		return n.early.bytes == bytes && bytes <= maxEarlyBytes
	})
}

// Both lists are searched by bisection.
func manifestsDoNotOverlap(s *stream) bool {
	return len(s.listed.ranges) <= rememberedManifests &&
		invariants.Ordered(s.listed.ranges, func(a, b numberRange) bool { return a.end <= b.first }) &&
		invariants.Ordered(s.incomplete, func(a, b *heldBatch) bool { return endOf(a.manifest) <= b.manifest.First })
}

// Incomplete batches lack slices, and ready ones lack none.
func missingSlicesAreCounted(s *stream) bool {
	isCounted := func(b *heldBatch) bool {
		missing := 0
		for _, data := range b.Slices {
			if data == nil {
				missing++
			}
		}
		return b.missing == missing
	}

	return invariants.All(s.incomplete, func(b *heldBatch) bool { return isCounted(b) && b.missing > 0 }) &&
		invariants.All(s.ready, func(b *heldBatch) bool { return isCounted(b) && b.missing == 0 })
}

// Forwarded slices.

func waitingBytesAreSummed(s *stream) bool {
	return s.account.waitingBytes == invariants.Sum(s.account.waiting, message.Size)
}

func slicesWaitOnlyForCredit(s *stream) bool {
	a := &s.account
	return a.credit <= maxCredit && (len(a.waiting) == 0 || a.credit <= 0)
}

func pacedBytesAreSummed(p *pacer) bool {
	return p.bytes == invariants.Sum(p.waiting, func(x Send) int { return wireCost(x.Msg) * len(x.To) }) &&
		p.own == invariants.Sum(p.waiting, func(x Send) int { return ownBytes(x.Msg) })
}

// This peer's own slices.

func sentBytesAreSummed(s *sentSlices) bool {
	return s.bytes <= maxHeldBytes && s.bytes == invariants.Sum(s.list, func(slice *sentSlice) int { return len(slice.msg.Data) })
}

// A request finds a slice by its number.
func sentSlicesAreNumbered(s *sentSlices) bool {
	return invariants.All(s.list, func(slice *sentSlice) bool { return s.get(slice.msg.Number) == slice })
}
