package spread

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// relayState is the producer's state of a neighbour that can relay shards.
type relayState struct {
	withholdsUntil uint64     // the neighbour withheld shards, and does not relay blocks below this height
	probation      *probation // nil: the neighbour is not on probation

	inFlightBytes int           // size of the batches that are assigned to the neighbour and not acknowledged
	minRTT        time.Duration // recent minimum time to an acknowledgement; zero: unknown
	rttWindow     *wire.MinRTT  // computes minRTT if the connection does not measure the latency; nil: no sample
	rttKnown      bool          // minRTT has been measured
	silent        bool          // the neighbour did not acknowledge shards in time
	// silentLastBlock means that the neighbour sent no report on the last block, neither of missing leaves nor of
	// completion.
	silentLastBlock bool
	lastAckAt       time.Time // when the neighbour last acknowledged shards
	lane            int       // the shard lane for the next group
	sentBytes       int       // size of the batches that were sent to the neighbour and not acknowledged
	path            wire.Path // statistics of the connection
	ratedSent       int       // value of path.BytesSent at the last call of linkLoss
	ratedLost       int       // value of path.BytesLost at the last call of linkLoss
}

// countAt adds the batch to the inFlightBytes of a neighbour, and removes it from those of the previous neighbour. If
// n is nil, it only removes the batch.
func (batch *shardBatch) countAt(n *neighbour) {
	if batch.countedAt != nil {
		batch.countedAt.relay.inFlightBytes -= batch.size
		if !batch.sent.IsZero() {
			batch.countedAt.relay.sentBytes -= batch.size
		}
	}
	if batch.countedAt = n; n != nil {
		n.relay.inFlightBytes += batch.size
	}
}

// assignTo assigns the unsent batches of a group to a relay. The method is called on the first unsent batch of the
// group.
func (batch *shardBatch) assignTo(n *neighbour) {
	batch.group.to = n.id
	for _, other := range batch.group.batches {
		if other.sent.IsZero() {
			other.countAt(n)
			batch.block.source.assigned[n.id] += other.msg.Bytes
			other.msg.ShardLane = n.relay.lane
		}
	}
	n.relay.nextLane()
	// The relay lacks the proofs of earlier spans, and needs a complete proof.
	batch.msg.Hashes = batch.block.part(batch.msg.Part).geometry.ProofLen(batch.msg.Span)
	batch.block.source.nextRelay = slices.Index(batch.block.source.relays, n.id) + 1
}

// staysWith reports whether a batch is assigned to a relay that can send it now. The relay may be nil.
func (batch *shardBatch) staysWith(n *neighbour) bool {
	if n == nil || batch.countedAt != n {
		return false
	}
	isFaulty := n.relay.silent || batch.block.source.suspects[n.id]
	return !isFaulty && n.relay.hasRoom(batch)
}

// nextLane selects another lane for the next shards if the connection loses many packets. Otherwise all shards use one
// lane. Shards on several lanes would take a greater share of the connection's bandwidth than other messages.
// But under loss, one lane would hold all of them behind each lost packet (head-of-line blocking).
func (r *relayState) nextLane() {
	if float64(r.path.BytesLost) > queueLoss*float64(r.path.BytesSent) {
		r.lane = (r.lane + 1) % wire.ShardLanes
	}
}

// hasRoom reports whether the connection to a relay would send a batch soon. Otherwise the batch would wait in the
// connection's queue, and another relay may be faster. Two congestion windows in flight keep the connection busy until
// the next acknowledgement.
func (r *relayState) hasRoom(batch *shardBatch) bool {
	switch {
	case batch.group.striped || batch.group.probed != "": // there is no other relay
		return true
	case r.sentBytes == 0 || r.path.CongestionWindow == 0: // nothing is in flight, or the window is unknown
		return true
	}
	return r.sentBytes+batch.size <= 2*r.path.CongestionWindow
}

// relays returns the neighbours that relay a block, in random order. If most neighbours are slow, slow neighbours are relays, too,
// except those that withhold shards. If all neighbours withhold shards, all neighbours are relays.
func (s *sender) relays(height uint64) []wire.PeerID {
	if fast := s.shuffled(func(n *neighbour) bool { return n.slowUntil <= height }); 2*len(fast) >= len(s.peers) {
		return fast
	}
	if delivering := s.shuffled(func(n *neighbour) bool { return n.relay.withholdsUntil <= height }); len(delivering) > 0 {
		return delivering
	}
	return s.shuffled(func(*neighbour) bool { return true })
}

// relayFor returns the relay for a batch. In stripes, this is the peer at which the batch enters the tree of its
// stripe. The result is nil if there is no neighbour.
func (p *pacer) relayFor(now time.Time, batch *shardBatch) *neighbour {
	f := batch.block.forest
	switch probed := p.byID[batch.group.probed]; {
	case probed != nil:
		return probed
	case !batch.group.striped:
		return p.nextRelay(batch)
	case !f.isRootOrderer() && !f.byStripe[batch.group.stripe].isStandInRoot(): // another peer is the root of the stripe
		return p.entryPoint(batch)
	}
	t := &f.byStripe[batch.group.stripe]
	if len(t.children) == 0 || t.children[0].relay.silent || batch.block.source.suspects[t.children[0].id] {
		f.assignStripes(now)
	}
	if len(t.children) == 0 {
		return nil
	}
	return t.children[0]
}

// nextRelay returns the relay for a batch in a full mesh. It prefers relays that acknowledge shards, then relays that
// have not had their share, then those that have room, then the relay with the fewest bytes in flight, then the next relay in the block's order.
func (p *pacer) nextRelay(batch *shardBatch) (best *neighbour) {
	source := batch.block.source
	for i := range source.relays {
		n := p.byID[source.relays[(source.nextRelay+i)%len(source.relays)]]
		if n != nil && (best == nil || p.isBetterRelay(n, best, batch)) {
			best = n
		}
	}
	return best
}

// isBetterRelay reports whether a is a better relay for a batch than b.
func (p *pacer) isBetterRelay(a, b *neighbour, batch *shardBatch) bool {
	switch {
	case a.relay.silent != b.relay.silent:
		return b.relay.silent
	case p.hasShare(a, batch) != p.hasShare(b, batch):
		return p.hasShare(a, batch)
	case a.relay.hasRoom(batch) != b.relay.hasRoom(batch):
		return a.relay.hasRoom(batch)
	}
	return a.relay.inFlightBytes < b.relay.inFlightBytes
}

// overdueAtRelays returns, for each leaf, the number of relays whose acknowledgement of the leaf is overdue. If many
// relays are overdue, the network is slow, and the result is nil.
func (p *pacer) overdueAtRelays(now time.Time, b *entry, part message.Part) map[int]int {
	p.releaseOverdue(now)
	late, relays := map[int]int{}, map[wire.PeerID]bool{}
	for _, batch := range p.inFlight {
		if batch.outsideWindow && batch.block == b && batch.msg.Part == part {
			relays[batch.to] = true
			for i := range batch.msg.Span.Leaves {
				late[batch.msg.Span.First+i]++
			}
		}
	}
	if maxOverdueShare*len(relays) > b.possibleRelays() {
		return nil
	}
	return late
}

// excludeRelay excludes a relay for some blocks. The number of blocks doubles each time.
func (n *neighbour) excludeRelay(height uint64) {
	n.slowBlocks = min(max(2*n.slowBlocks, minSlowBlocks), maxSlowBlocks)
	n.slowUntil = height + uint64(n.slowBlocks)
}

// linkLoss returns the share of bytes that a connection has lost since the last call, as the median of all
// connections. Connections to dead peers lose all bytes, but do not distort a median.
func (s *sender) linkLoss() float64 {
	var shares []float64
	for _, n := range s.peers {
		r := &n.relay
		if sent := r.path.BytesSent - r.ratedSent; sent >= minSentForLoss {
			shares = append(shares, float64(r.path.BytesLost-r.ratedLost)/float64(sent))
			r.ratedSent, r.ratedLost = r.path.BytesSent, r.path.BytesLost
		}
	}
	if len(shares) == 0 {
		return 0
	}
	return median(shares)
}

// minSentForLoss is the minimum number of sent bytes for an estimate of a connection's loss (a guess: several
// packets).
const minSentForLoss = 8 << 10
