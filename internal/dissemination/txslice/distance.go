package txslice

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/p2p/wire"
)

// A batch waits for its slowest slice, so one distant relay would delay every batch of a region. But the near relays upload
// what the distant ones are spared, and the loss on a full uplink slows its long connections for seconds. So an origin shifts
// only a small share to them, and only while they show no strain.
const (
	// An origin omits one relay for each peersPerOmitted peers, counting itself and its relays. So a relay's upload grows by
	// at most 50 %. A larger step can overflow its queue before the origin detects the congestion.
	peersPerOmitted = 4
	// Strained or not, a relay can upload spareRate more, in bytes a second: 0.5 Mbit/s. The estimate of the load lags, so
	// a new load of any size passes for a light one at first.
	spareRate = 0.5e6 / 8
	// A single batch counts as the load of burstTime, since narrow links take longer for a large one than a detour does.
	burstTime = 100 * time.Millisecond
	// NearMargin is the difference between the delays of two links up to which they count as equally good.
	NearMargin = 10 * time.Millisecond
)

// SetDistance sets the latest estimate of the one-way delay to a neighbour.
func (c *Core) SetDistance(id wire.PeerID, delay time.Duration) {
	if n := c.byID[id]; n != nil && delay > 0 {
		n.distance = delay
	}
}

// nearRelays returns the relays that get this peer's next slices, and the distance of the last one that the load needs.
func (c *Core) nearRelays(now time.Time) (near []*neighbour, horizon time.Duration) {
	relays := c.relays(now)
	available := len(c.willingRelays()) // an avoided relay counts as omitted
	if c.id == c.leader && c.sparesLeader() {
		available-- // it has one more than any other origin, but needs no more
	}
	omitted := (available + 1) / peersPerOmitted

	neededUnderStrain := max(c.relaysWithinSpareRate(now, available), c.leastRelays())
	needed := min(max(available-omitted, c.leastRelays()), neededUnderStrain)
	near, horizon = nearest(relays, needed)

	// Four peers have no relay to spare, so their leader takes the place of a distant one.
	canStandIn := omitted == 0 && c.sparesLeader() && c.IsRelay(now, c.leader)
	if canStandIn {
		withLeader, itsHorizon := nearest(append(relays, c.byID[c.leader]), needed)
		replacesOne := len(withLeader) <= len(near)
		if replacesOne {
			near, horizon = withLeader, itsHorizon
		}
	}

	isStrained := func(n *neighbour) bool { return n.strain.lasts(now) }
	if slices.ContainsFunc(near, isStrained) {
		return nearest(relays, neededUnderStrain)
	}
	return near, horizon
}

// nearest returns so many relays and those that are at most a quarter and NearMargin more distant, in their order, and the
// distance of the former.
func nearest(relays []*neighbour, count int) ([]*neighbour, time.Duration) {
	horizon := distanceOf(relays, count)
	limit := horizon*5/4 + NearMargin
	return slices.DeleteFunc(slices.Clone(relays), func(n *neighbour) bool { return n.distance > limit }), horizon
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

// relaysWithinSpareRate returns how many relays carry the load if each uploads spareRate more than its even share. All origins
// may choose the same ones.
func (c *Core) relaysWithinSpareRate(now time.Time, available int) int {
	load := max(c.received.get(now)+c.published.get(now), float64(c.batchBytes)/burstTime.Seconds())
	receivers := max(c.reach.others, len(c.all)) - 1
	upload := load * float64(receivers)
	evenShare := upload / float64(max(available, 1))
	return int(math.Ceil(upload / (evenShare + spareRate)))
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
		list[i] = receiver{id: id, band: c.byID[id].distance.Round(NearMargin)}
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
