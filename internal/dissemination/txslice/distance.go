package txslice

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// A batch waits for its slowest slice, so one distant relay would delay every batch of a region. But the near relays upload
// what the distant ones are spared, and the rate of their links is unknown. So an origin omits as many distant relays as
// cost each of the others little. It omits more only while its batches commit sooner than they could with those.
const (
	// A relay's upload may grow by spareShare, or by spareRate if that is more. The latter is in bytes a second: 1 Mbit/s.
	spareShare = 0.25
	spareRate  = 1e6 / 8
	// A single batch counts as the load of burstTime, since narrow links take longer for a large one than a detour does.
	burstTime = 100 * time.Millisecond
	// A relay that is not needed is still used if it is at most a quarter and nearMargin more distant than the needed ones.
	nearMargin = 10 * time.Millisecond
	// shortcutDelays is what a commit may take with the nearer half, in one-way delays to the omitted relays. Those would add two
	// delays, and at best halve the rest, so they gain nothing below four. The fourth is a margin for growing queues.
	shortcutDelays = 3
)

// SetDistance sets the latest estimate of the one-way delay to a neighbour.
func (c *Core) SetDistance(id wire.PeerID, delay time.Duration) {
	if n := c.byID[id]; n != nil && delay > 0 {
		n.distance = delay
	}
}

// shortcut is an origin's attempt to do with the nearer half of the hubs, whatever the load.
type shortcut struct {
	watched block.ID  // a transaction that has taken it, and is not committed
	dueAt   time.Time // when that one has taken too long; zero: none is watched
	backOff
}

// chooseRelays returns the relays for a batch, and judges the shortcut.
func (c *Core) chooseRelays(now time.Time, batch []*block.Tx) []*neighbour {
	c.checkShortcut(now)
	relays := c.nearRelays(now)

	horizon := c.horizon(now)
	takesShortcut := len(relays) < len(within(c.relays(now), horizon))
	if takesShortcut && c.shortcut.dueAt.IsZero() {
		c.shortcut.watched = batch[0].ID()
		c.shortcut.dueAt = now.Add(shortcutDelays * horizon)
	}
	return relays
}

// Committed handles the transactions of a block.
func (c *Core) Committed(now time.Time, list []*block.Tx) {
	c.checkShortcut(now)

	isWatched := func(t *block.Tx) bool { return t.ID() == c.shortcut.watched }
	if !c.shortcut.dueAt.IsZero() && slices.ContainsFunc(list, isWatched) {
		c.shortcut.dueAt = time.Time{}
	}
}

// checkShortcut gives up the shortcut for a while if the watched transaction is late.
func (c *Core) checkShortcut(now time.Time) {
	if deadline.Due(c.shortcut.dueAt, now) {
		c.shortcut.dueAt = time.Time{}
		c.shortcut.fail(now, keepFor)
	}
}

// nearRelays returns the relays that get this peer's next slices.
func (c *Core) nearRelays(now time.Time) []*neighbour {
	relays := c.relays(now)

	count := c.leastRelays()
	if now.Before(c.shortcut.avoidedUntil()) {
		count = c.neededRelays(now, len(relays))
	}
	return within(relays, distanceOf(relays, count))
}

// horizon returns the distance within which there are enough relays for the load.
func (c *Core) horizon(now time.Time) time.Duration {
	relays := c.relays(now)
	return distanceOf(relays, c.neededRelays(now, len(relays)))
}

// within removes the relays that are clearly beyond a distance.
func within(relays []*neighbour, distance time.Duration) []*neighbour {
	limit := distance*5/4 + nearMargin
	return slices.DeleteFunc(relays, func(n *neighbour) bool { return n.distance > limit })
}

// distanceOf returns the distance that includes so many relays, or all of them.
func distanceOf(relays []*neighbour, count int) time.Duration {
	if len(relays) == 0 {
		return 0
	}

	distances := make([]time.Duration, len(relays))
	for i, n := range relays {
		distances[i] = n.distance
	}
	slices.Sort(distances)
	return distances[min(count, len(relays))-1]
}

// neededRelays returns how many of the available relays the load needs. All origins may choose the same ones.
func (c *Core) neededRelays(now time.Time, available int) int {
	load := max(c.received.get(now)+c.published.get(now), float64(c.batchBytes)/burstTime.Seconds())
	evenUpload := load * float64(max(c.reach.others, len(c.all))) / float64(max(available, 1))

	growth := max(spareShare, spareRate/max(evenUpload, 1))
	needed := int(math.Ceil(float64(available) / (1 + growth)))
	return max(needed, c.leastRelays())
}

// sortByUrgency sorts the receivers of a slice. Several orderers come first, since the other peers have time until the seal. Then the
// distant ones do: a full queue drops the last copies, and a near receiver recovers sooner.
func (c *Core) sortByUrgency(ids []wire.PeerID) {
	type receiver struct {
		id    wire.PeerID
		class int // 0 for a voter, 1 for any other peer, 2 for the only orderer: see receiversOf
		band  time.Duration
	}

	list := make([]receiver, len(ids))
	for i, id := range ids {
		list[i] = receiver{id: id, band: c.byID[id].distance.Round(nearMargin)}
		switch {
		case !slices.Contains(c.orderers, id):
			list[i].class = 1
		case len(c.orderers) == 1:
			list[i].class = 2
		}
	}

	slices.SortStableFunc(list, func(a, b receiver) int { return cmp.Or(a.class-b.class, cmp.Compare(b.band, a.band)) })
	for i, r := range list {
		ids[i] = r.id
	}
}
