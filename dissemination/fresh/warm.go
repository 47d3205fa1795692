package fresh

import (
	"math"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// Shards take two trips, since they go through relays. If the pools of a full mesh hold a coded block's transactions, only its ID list has
// to travel, and the producer can announce a short one to all peers in one trip.
const (
	// pushJitter is how much later than the orderer another peer may receive and verify a pushed transaction (a guess).
	pushJitter = 5 * time.Millisecond
	// The announcements may take as long as the trip that they save, and have at most maxListedBytes together.
	maxListedBytes = 256 << 10
	// maxRiskedBytes is what the peers may request together if a claim is false, and no pool has the transactions: a quarter of a second.
	maxRiskedBytes = tuning.UplinkRate / 4
	// The producer stops relying on the mempools if an orderer lacks transactions twice within waryBlocks blocks. A single
	// miss may be a lost packet.
	waryBlocks = 8
)

// pushedAge replaces recentAge in a full mesh for a transaction that a neighbour has sent to all peers, and includes the block's own way.
// The other peers received the transaction at about the same time, but it may wait there for its group. That pause grows with the
// load, for which the number of the block's transactions stands.
func pushedAge(blockTxs int) time.Duration { return txs.GroupPause(blockTxs) + pushJitter }

// listing is the state of the decision between an ID list and shards.
type listing struct {
	height uint64 // of the last coded block that was announced with its ID list
	served uint64 // Stats.Served then
	resume uint64 // blocks below this height go as shards
	cold   uint64 // blocks below this height, of at most maxListedBytes, bring all their transactions
	wary   uint64 // below this height, an orderer's miss is no longer taken for a lost packet

	last *entry       // the last block that this peer has sent to all; nil: none
	txs  []ProposedTx // of that block
}

func (e *Engine) doubtsPools(d message.Block) bool {
	return d.Height < e.listing.cold && d.BodyBytes <= maxListedBytes && e.fullMesh()
}

// sendWholeToOrderers announces a small block of this peer to the other orderers with all its transactions, which their pools may lack.
// Other peers have time to fetch them before the seal, and copies for all would fill a slow uplink.
func (a *announcer) sendWholeToOrderers(b *entry, proposed []ProposedTx) {
	var all prefill
	for i, t := range proposed {
		all.add(uint32(i), t.Size, math.MaxInt)
	}
	for _, p := range a.ordererNeighbours() {
		a.send(b, []wire.PeerID{p}, all)
	}
}

// noteMiss stops relying on the pools if another orderer has had to request more than a quarter of this peer's last
// block, since the chain waits for that. That a neighbour has pushed a transaction to all peers is only its claim.
func (e *Engine) noteMiss(from wire.PeerID, bytes int) {
	l := &e.listing
	isVoter := e.orderers.NeedSeal && e.orderers.Has(from)
	if !isVoter || 4*bytes <= l.last.block.BodyBytes {
		return
	}

	// A lost packet causes a single miss, and the other orderers form a quorum meanwhile.
	height, orderers := l.last.block.Height, len(e.orderers.Peers)
	isHarmless := height >= l.wary && block.Quorum(orderers) < orderers
	if !isHarmless {
		l.cold = max(l.cold, height+tuning.DoubtedBlocks)
	}
	l.wary = max(l.cold, height) + waryBlocks
}

// OnBlockComplete handles a neighbour's report of what its pool lacked of a block that went as shards.
func (e *Engine) OnBlockComplete(from wire.PeerID, m *message.BlockComplete) {
	if b := e.listing.last; b != nil && b.block.ShortID() == m.ShortBlockID {
		if g := b.block.BodyCode; min(m.PoolMisses, g.Data) > b.plannedShards*g.Leaf { // the leaves that were sent did not suffice
			e.noteMiss(from, m.PoolMisses*g.Symbol)
		}
	}
}

// Plan decides how a block that this peer has produced is sent. It marks the transactions that the other peers of a full mesh will have
// when the block arrives, and reports whether the block goes as shards.
func (e *Engine) Plan(now time.Time, d message.Block, proposed []ProposedTx) (asShards bool) {
	if !e.fullMesh() {
		return d.Coded()
	}
	network := e.Network(now)
	trip, minAge := network.RoundTrip/2, pushedAge(len(proposed))
	pooled, unknownBytes := 0, 0
	for i := range proposed {
		t := &proposed[i]
		// A push is only its sender's claim, and no honest peer pushes a large transaction to all. With several orderers
		// one false claim must not cost a slow leader its round either.
		copies := t.Size * len(e.peers)
		isTooLarge := copies > maxRiskedBytes || (e.orderers.NeedSeal && copies > maxListedBytes)

		// A transaction that was neither broadcast nor relayed as slices may be missing from other mempools, so it travels with the block.
		// Otherwise peers wait for it in vain.
		isStray := network.Sliced && !t.Pushed
		followsMiss := d.Coded() && e.doubtsPools(d)
		t.isDoubted = !t.Sliced && (isTooLarge || isStray || followsMiss)

		hasArrived := t.Sliced || (t.Pushed && now.Add(trip).Sub(t.Arrived) >= minAge)
		t.isPooled = hasArrived && !t.Routed && !t.isDoubted
		if t.isPooled {
			pooled++
		} else {
			unknownBytes += t.Size
		}
	}
	if l := &e.listing; l.height > 0 {
		if 4*int(e.stats.Served-l.served) > len(e.peers) {
			l.resume = d.Height + tuning.DoubtedBlocks
		}
		l.height = 0
	}
	bytes := (d.IDListBytes + unknownBytes) * len(e.peers)
	fitsPrefill := unknownBytes <= maxPrefillBytes
	savesTime := bytes <= min(int(trip.Seconds()*tuning.UplinkRate), maxListedBytes)
	risksLittle := d.BodyBytes*len(e.peers) <= maxRiskedBytes
	isShort := fitsPrefill && savesTime && risksLittle
	isMostlyPooled := 2*pooled > len(proposed)

	switch {
	case !d.Coded():
		return false
	case e.cfg.Fanout > 0, e.cfg.Mode == PullOnly: // the ID list would not be pushed to every peer
		return true
	case e.blocks[d.ID] != nil: // a block that is sent again must not depend on the pools
		return true
	case d.Height < e.listing.resume: // the last ID list caused too many requests
		return true
	case !isShort, !isMostlyPooled:
		return true
	}

	e.listing.height = d.Height
	e.listing.served = e.stats.Served
	return false
}

// maxShardsWait is the time after which an orderer that waits for a block's shards also looks for its ID list (a guess). Each MiB of the
// body adds the same time.
const maxShardsWait = time.Second

// isOverdue reports whether one of several orderers has to pull a block whose shards it waits for. The producer may have given the ID list to
// the other orderers, so that nobody has shards, and the chain may need this peer's vote. Other peers get such a block by catch-up.
func (v *view) isOverdue(now time.Time, b *entry) bool {
	wait := maxShardsWait + maxShardsWait*time.Duration(b.block.BodyBytes>>20)
	return v.isVoter() && b.asShards && b.stage == Gathering && now.Sub(b.facts.FirstSeen) >= wait
}

// ReplacesShards reports whether an announcement shows that this peer waits for a block's shards in vain, so that it has to begin the block
// again. No signature covers how a block travels: any neighbour can announce it as shards before the producer's ID list arrives.
func (e *Engine) ReplacesShards(from wire.PeerID, m *message.Announce) bool {
	b := e.blocks[m.Block.ID]
	if b == nil || !b.asShards || b.complete() || !m.HasIDList {
		return false
	}
	isFromSigner := from == e.orderers.Peers[b.block.Signer]
	answersPull := b.isOverdue && m.Complete && e.orderers.Has(from)
	return isFromSigner || answersPull
}
