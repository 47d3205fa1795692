package spread

import (
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer with an orderer's key can produce blocks even if the network does not list the peer as an orderer. The blocks
// enter the stripes' trees at this peer. While the orderer is unavailable, the peer can stand in for the orderer: it
// becomes the root of those stripes of the shared forest that have no root.

// A peer that finds a stripe's tree without a root becomes its temporary root with a probability of 1/standInOdds (a guess). So
// two peers rarely do that at the same time.
const standInOdds = 8

// isStandInRoot reports whether this peer is the root of the tree as a stand-in for the orderer: it has a latency, but
// no parent.
func (t *tree) isStandInRoot() bool { return t.parent == nil && t.latency != message.NoRoute }

// standIn makes this peer the root of a stripe if the stripe has no root and this peer produces many blocks. It
// reports whether this peer has become the root.
func (f *forest) standIn(stripe int) bool {
	t := &f.byStripe[stripe]
	if t.isStandInRoot() || t.feasible != message.NoRoute || !f.producesOften() || f.rng.IntN(standInOdds) > 0 {
		return false
	}
	for _, n := range f.peers {
		receivesStripe := f.link(n).advertised && f.link(n).latencies[stripe] != message.NoRoute
		if receivesStripe && f.link(n).excludedUntil <= f.height() {
			return false // the stripe has a root, but no neighbour accepts this peer as a child
		}
	}
	t.latency = lastResortCost
	return true
}

// producesOften reports whether this peer has produced more than one in producerShare of the last blocks, and
// has sent them through the shared forest. In other forests it is always false.
func (f *forest) producesOften() bool {
	if !f.isShared() {
		return false
	}
	own := 0
	for _, b := range f.byHeight {
		if b.block.Producer == f.cfg.Self && b.forest == f && b.block.Height > f.movedAt { // a former orderer is no stand-in
			own++
		}
	}
	return producerShare*own > len(f.byHeight)
}

// entryPoint returns the neighbour to which this peer sends a batch of its own block if another peer is the root of
// the stripe. The result is the parent in the stripe. If the parent does not acknowledge shards, the result is another
// neighbour near the root.
func (p *pacer) entryPoint(batch *shardBatch) (best *neighbour) {
	f, i := batch.block.forest, batch.group.stripe
	t := &f.byStripe[i]
	cost := func(n *neighbour) (cost int) { // latencies are at most NoRoute
		switch {
		case f.link(n).childIn.has(i): // a child would send the shards back to this peer
			cost = 4 * message.NoRoute
		case n != t.parent:
			cost = 1 + int(f.latencyVia(n, i))
		}
		if n.relay.silent || batch.block.source.suspects[n.id] {
			cost += 2 * message.NoRoute
		}
		return cost
	}
	for k := range p.peers { // the first neighbour depends on the stripe, in case no latency is known
		n := p.peers[(i+k)%len(p.peers)]
		if best == nil || cost(n) < cost(best) {
			best = n
		}
	}
	return best
}

// fromBelow reports whether shards came from a child in their stripe.
func (f *forest) fromBelow(from *neighbour, m *message.Shards, stripe int) bool {
	return m.Striped && f.link(from).childIn.has(stripe)
}

// sendToChildren sends a batch of this peer's own block to its children in the stripe, except for one neighbour. It
// returns the number of these children. The only child of a root is the relay, but a former one may linger, and older
// peers may depend on the root in the shared forest.
func (p *pacer) sendToChildren(batch *shardBatch, except *neighbour) int {
	f := batch.block.forest
	if !batch.group.striped || batch.isResent {
		return 0
	}
	var to []wire.PeerID
	for n := range f.receivers(batch.group.stripe) {
		isAssigned := f.isRootOrderer() && f.includes(n) && !f.link(n).lingering.has(batch.group.stripe)
		isRelay := n == except || isAssigned
		if !isRelay && !batch.block.completePeers[n.id] {
			to = append(to, n.id)
		}
	}
	out := *batch.msg
	out.Relay = false
	p.sendAll(to, &out)
	return len(to)
}
