package txroute

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/internal/hooks/invariants"
	"grapevine/p2p/wire"
)

// CheckInvariants returns an error that names a broken invariant of this core or of that for slices. Only tests and the event world call it.
func (c *Core) CheckInvariants() error {
	return cmp.Or(
		invariants.Check(&c.table, neighboursAreIndexed, selfAndLeaderAreOrderers, routesAreShortest),
		invariants.Check(&c.flights, flightsAreIndexed, flightsWaitOrExpire, usageIsSummed, usageIsBounded),
		invariants.Check(&c.backlog, windowBytesAreSummed, finishedBacklogIsEmpty, oldestDepartureIsKnown),
		invariants.Check(c, changedRoutesAreAdvertised, ownTxsHaveADeadline, relayedTxsHaveADeadline, onlyBatchesAreHeld),
		c.slices.CheckInvariants(),
	)
}

// Routes.

func neighboursAreIndexed(t *table) bool {
	return invariants.Indexed(t.neighbours, t.byID, func(n *neighbour) wire.PeerID { return n.id })
}

func selfAndLeaderAreOrderers(t *table) bool {
	var self ordererSet
	for i, d := range t.orderers {
		if d.id == t.cfg.Self {
			self = 1 << i
		}
	}
	return t.self == self && t.leader < max(len(t.orderers), 1)
}

// The next hop to each other orderer is a neighbour with the fewest hops, if any has a route.
func routesAreShortest(t *table) bool {
	return invariants.All(t.orderers, func(d destination) bool {
		if d.id == t.cfg.Self {
			return d.hop == nil && d.hops == 0
		}

		hops := noRoute
		if d.hop != nil {
			hops = t.hopsVia(d.hop, &d)
		}
		isConnected := d.hop == nil || t.byID[d.hop.id] == d.hop
		return isConnected && d.hops == hops && invariants.All(t.neighbours, func(n *neighbour) bool { return t.hopsVia(n, &d) >= hops })
	})
}

func changedRoutesAreAdvertised(c *Core) bool {
	return !c.table.advertiseAt.IsZero() || slices.Equal(c.table.routes(c.fullMesh()), c.table.advertised)
}

// Flights.

// Both indexes have the same flights, and each flight knows its place.
func flightsAreIndexed(s *flights) bool {
	count := 0
	for id, copies := range s.byID {
		if len(copies) == 0 {
			return false
		}
		for place, f := range copies {
			if f.ID != id || f.place != place || s.byKey[f.Key] != f {
				return false
			}
		}
		count += len(copies)
	}
	return len(s.byKey) == count
}

// Each flight is in its wait list or is retired, so none is tracked for ever.
func flightsWaitOrExpire(s *flights) bool {
	count := 0
	for _, w := range s.lists() {
		for _, f := range w.flights {
			if f.list == w {
				count++
			}
		}
	}
	for _, f := range s.retired {
		if s.byKey[f.Key] == f {
			count++
		}
	}
	return len(s.byKey) == count
}

func usageIsSummed(s *flights) bool {
	used, bytes := map[account]usage{}, 0
	for _, f := range s.byKey {
		if !f.isOwn() {
			used[f.from] = usage{used[f.from].size + f.size, used[f.from].cost + f.cost}
			bytes += f.size
		}
	}
	return s.relayedBytes == bytes && maps.Equal(s.used, used)
}

// No neighbour exceeds its window, and the excess of all of them is at most maxRelayedBytes.
func usageIsBounded(s *flights) bool {
	for _, used := range s.used {
		if used.cost > fairBytes {
			return false
		}
	}

	excess := 0
	for _, f := range s.byKey {
		if f.isExcess() {
			excess += f.size
		}
	}
	return excess <= maxRelayedBytes
}

// The backlog.

func windowBytesAreSummed(b *backlog) bool {
	return b.windowBytes == invariants.Sum(b.window, func(d departure) int { return windowCost(d.tx) })
}

// Only unsent transactions make feedBacklog run, so nothing else may remain without them.
func finishedBacklogIsEmpty(b *backlog) bool {
	isEmpty := len(b.later) == 0 && len(b.window) == 0 && b.waitUntil.IsZero()
	return len(b.unsent) > 0 || isEmpty
}

// backlog.oldestLeft limits for how long repairs are postponed.
func oldestDepartureIsKnown(b *backlog) bool {
	var oldest time.Time
	for _, at := range b.firstLeft {
		oldest = deadline.Earliest(oldest, at)
	}
	return b.oldestLeft.Equal(oldest)
}

// Transactions that have to leave.

// While transactions of this peer's clients may be pending and it has a neighbour, their first copy or a retry is scheduled.
func ownTxsHaveADeadline(c *Core) bool {
	isScheduled := !c.retries.dueAt.IsZero() || !c.batcher.Deadline().IsZero()
	return isScheduled || c.isIdle || len(c.table.neighbours) == 0
}

func relayedTxsHaveADeadline(c *Core) bool {
	haveFlights := invariants.All(c.relay.groups, func(g relayGroup) bool { return len(g.txs) == len(g.flights) })
	isEmpty := len(c.relay.groups) == 0
	return haveFlights && isEmpty == c.relay.Deadline().IsZero()
}

// The throttle refuses transactions during a hold, which only the departure of a batch ends.
func onlyBatchesAreHeld(c *Core) bool {
	return c.heldSince.IsZero() || !c.batcher.Deadline().IsZero()
}
