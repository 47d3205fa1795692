package txroute

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// neighboursPerReceiver relates the pause between routed batches to the number of neighbours (see txs.BatchPause). An orderer receives
// from each of its neighbours, so its work grows with their number. With 128 of them the pause after a single transaction is 16 ms.
const neighboursPerReceiver = 4

// gatherFactor returns the number of receivers with which the pause after a routed batch is computed.
func (c *Core) gatherFactor() int { return len(c.table.neighbours) / neighboursPerReceiver }

// relayQueue gathers the transactions of other peers that wait to be forwarded.
type relayQueue struct {
	txs.Batcher // decides when they are due
	groups      []relayGroup
}

// relayGroup has queued transactions for one set of orderers. Either all of them are excess, or none.
type relayGroup struct {
	to      ordererSet
	excess  bool
	txs     []*block.Tx
	flights []*flight
}

func (q *relayQueue) add(to ordererSet, t *block.Tx, f *flight) {
	i := len(q.groups) - 1
	for i >= 0 && q.groups[i].to&to == 0 {
		i--
	}
	if i < 0 || q.groups[i].to != to || q.groups[i].excess != (f.cost == 0) { // an earlier group would change the order
		i, q.groups = len(q.groups), append(q.groups, relayGroup{to: to, excess: f.cost == 0})
	}
	g := &q.groups[i]
	g.txs, g.flights = append(g.txs, t), append(g.flights, f)
	q.Add(t)
}

// These short peer IDs mark routed transactions. Older software ignores them as unknown orderers.
const (
	excessMark = 0 // see fairBytes
	retryMark  = 1 // see Core.retry
)

// IsExcess reports whether the orderers of a message mark its transactions as excess. Pools have to take those as second-hand.
func IsExcess(orderers []uint64) bool { return len(orderers) > 0 && orderers[0] == excessMark }

// OnRouted handles transactions that a neighbour has routed towards some orderers, which are named by their short peer IDs. The
// driver has verified the transactions, and offered them to the pool. They are forwarded whether or not the pool has taken them. OnRouted returns
// how many are.
func (c *Core) OnRouted(now time.Time, from wire.PeerID, orderers []uint64, list []*block.Tx) (forwarded int) {
	n := c.table.byID[from]
	if n == nil || len(c.table.orderers) == 0 {
		return 0
	}
	wanted := c.table.setOf(orderers) &^ c.table.self
	window := fairBytes >> max(c.table.orderers[c.table.leader].claimedHops-1, 0)
	isRetry, excessTo := slices.Contains(orderers, retryMark), c.table.all()
	if c.table.self != 0 { // it would send each orderer a copy, and so multiply a flood on the link that its votes take
		excessTo = 1 << c.table.leader
	}
	if c.fullMesh() { // the origin sends each orderer a copy, which one from here could overtake
		wanted, excessTo = wanted&(1<<c.table.leader), 0
	}
	if c.fullMesh() && !isRetry || IsExcess(orderers) {
		window = 0
	}
	var retried []*block.Tx
	for _, t := range list {
		f, cost := c.flights.byID[t.ID()], min(max(t.Size(), minCost), maxCost, window)
		if c.flights.used[account{from, isRetry}].cost+cost > window {
			cost = 0
		}
		switch {
		case t.Kind != block.KindPayload: // its validity depends on the rules, which the next hop may know at another height
			continue
		case f == nil && cost == 0 && c.flights.used[account{peer: from}].size+2*t.Size() > maxRelayedBytes-c.flights.relayedBytes:
			c.stats.Dropped++
			continue
		case f == nil || f.from.peer != "" && f.cost == 0 && cost > 0: // whoever delivers it first must not make it excess for good
			f = &flight{id: t.ID(), at: now, from: account{from, isRetry && cost > 0}, size: t.Size(), cost: cost, expiry: t.Expiry}
			c.flights.add(f)
		}
		if isRetry && f.cost > 0 && !f.isRetried && wanted&(1<<c.table.leader) != 0 {
			f.isRetried, f.to, retried = true, 0, append(retried, t)
		}
		to := wanted &^ f.to
		if f.cost == 0 || c.fullMesh() && !isRetry {
			to &= excessTo
		}
		if to != 0 {
			f.to |= to
			c.relay.add(to, t, f)
			forwarded++
		}
	}
	c.detour(n, wanted, retried)
	return forwarded
}

// flushRelayed forwards the queued transactions. Those without a route stay in the pool, and their origin gossips them.
func (c *Core) flushRelayed(now time.Time) {
	count := 0
	for _, g := range c.relay.groups {
		legs := c.table.split(g.to, c.fullMesh())
		count += len(g.txs)
		if len(legs) == 0 {
			c.stats.Dropped += uint64(len(g.txs))
			continue
		}
		c.stats.Relayed += uint64(len(g.txs))
		var marks []uint64
		if g.excess { // it is late on any route, so no next hop answers for it
			marks = []uint64{excessMark}
		} else if via := c.table.firstHop(g.to); via != nil {
			for _, f := range g.flights {
				f.via = via
			}
		}
		for _, l := range legs {
			c.sendLeg(l, g.txs, false, marks...)
		}
	}
	if c.relay.groups = nil; count > 0 {
		c.relay.SentTo(now, count, c.gatherFactor())
	}
}

// sendLeg sends transactions to a next hop. An orderer whose software does not route gets them as pushed ones.
func (c *Core) sendLeg(l leg, list []*block.Tx, own bool, marks ...uint64) {
	var orderers []uint64
	if l.hop.routes {
		if orderers = c.table.shortIDs(l.to); len(orderers)+len(marks) <= message.MaxRoutes {
			orderers = slices.Compact(slices.Insert(orderers, 0, marks...))
		}
	}
	for _, batch := range txs.Split(list, txs.BatchBytes) {
		m := &message.Txs{Txs: batch, Pushed: true, Orderers: orderers}
		c.effects = append(c.effects, Send{To: []wire.PeerID{l.hop.id}, Msg: m, Own: own})
	}
}
