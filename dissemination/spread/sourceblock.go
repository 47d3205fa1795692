package spread

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// sourceBlock is the additional state of a block that this peer has produced.
type sourceBlock struct {
	relays    []wire.PeerID       // neighbours that relay the block, in the order in which they receive shards
	leftOut   []wire.PeerID       // see leaveOutPartial
	nextRelay int                 // index in relays of the relay for the next group
	assigned  map[wire.PeerID]int // bytes of shards by relay

	list, body *partProgress
	neighbours int                  // number of neighbours when this peer produced the block
	suspects   map[wire.PeerID]bool // relays that seem to withhold shards
	reviewAt   time.Time            // when to evaluate the reports of missing leaves; zero: there is no new report

	probes    []probe
	reporters map[wire.PeerID]bool // peers that have reported missing leaves of the body
	isRated   bool                 // rateRelays has evaluated the block

	completedAfter map[wire.PeerID]time.Duration // how long each peer took to complete the block
	missingShare   float64                       // sum over missingPeers of the share of the body that was missing in the peer's pool
	missingPeers   int                           // number of peers that have completed the block, without those with an almost empty pool
	sentTooLittle  bool                          // the planned shards were not enough
}

// partProgress is the producer's progress with a part of a block.
type partProgress struct {
	leaves   []shardState
	planned  bitset                         // leaves that are sent unrequested
	extra    int                            // number of leaves sent in addition to the planned ones
	replaced int                            // number of extra leaves that were sent to replace withheld ones
	reports  map[wire.PeerID]*missingReport // the last report of each peer
	served   map[wire.PeerID]bitset         // see servedTo
}

// shardState is the producer's state of a leaf.
type shardState struct {
	relay       wire.PeerID   // the relay to which the leaf was last sent; empty: none
	pending     int           // number of batches with the leaf that are queued or in flight
	ackedAt     time.Time     // when a relay acknowledged the leaf; zero: not acknowledged
	relays      int           // number of relays to which the leaf was sent
	latePeers   int           // number of peers that completed the block before the leaf reached them
	spreadAfter time.Duration // time from the acknowledgement until most peers had the leaf; zero: most peers lack it
}

// missingReport is a peer's report of the missing leaves of a part.
type missingReport struct {
	at      time.Time // when the report arrived
	missing bitset    // planned leaves that the peer lacks
	symbols int       // number of symbols that the peer still needs to rebuild the part
}

func newSourceBlock(relays []wire.PeerID, d message.Block, neighbours int) *sourceBlock {
	newProgress := func(leaves int) *partProgress {
		return &partProgress{leaves: make([]shardState, leaves), planned: newBitset(leaves), reports: map[wire.PeerID]*missingReport{}, served: map[wire.PeerID]bitset{}}
	}
	return &sourceBlock{
		relays: relays, neighbours: neighbours, list: newProgress(d.IDListCode.Leaves()), body: newProgress(d.BodyCode.Leaves()),
		reporters: map[wire.PeerID]bool{}, assigned: map[wire.PeerID]int{},
		suspects: map[wire.PeerID]bool{}, completedAfter: map[wire.PeerID]time.Duration{},
	}
}

// setProducer records that a peer claims to have produced a block. The first claim counts, but an orderer's claim
// replaces an earlier one.
func (s *Spreader) setProducer(b *entry, p wire.PeerID) {
	if p != "" && (b.block.Producer == "" || s.orderers.Has(p)) {
		b.block.Producer = p
	}
}

// isProducerOf reports whether this peer accepts a neighbour as the block's producer, and relays shards at its
// request. In a full mesh that is the signer. Another peer's claim counts only while the signer is no neighbour, or if it is the only
// orderer, whose key other peers may use. In stripes, only the root of the block's trees may request this.
func (s *Spreader) isProducerOf(b *entry, p wire.PeerID) bool {
	if signer := s.orderers.Peers[b.block.Signer]; s.fullMesh() {
		return p == signer || p == s.producerOf(b) && (!s.orderers.NeedSeal || s.byID[signer] == nil)
	}
	return p == b.forest.root
}

// producerOf returns the peer that has produced a block, according to the announcements. If no peer claims the block,
// producerOf returns the orderer whose key has signed it.
func (s *Spreader) producerOf(b *entry) wire.PeerID {
	return cmp.Or(b.block.Producer, s.orderers.Peers[b.block.Signer])
}

// reportsGoTo returns the neighbours that get this peer's reports on a block: its producer, and the orderer that has signed it. The two
// can differ, and an orderer that sends a block which it has not signed may be faulty.
func (s *Spreader) reportsGoTo(b *entry) []wire.PeerID {
	to := slices.Compact([]wire.PeerID{s.producerOf(b), s.orderers.Peers[b.block.Signer]})
	return slices.DeleteFunc(to, func(p wire.PeerID) bool { return s.byID[p] == nil })
}

// servedTo returns the leaves that this peer has sent to another peer on request.
func (progress *partProgress) servedTo(p wire.PeerID) bitset {
	if progress.served[p] == nil {
		progress.served[p] = newBitset(len(progress.leaves))
	}
	return progress.served[p]
}

// medianCompletion returns the median time that peers took to complete the block.
func (source *sourceBlock) medianCompletion() time.Duration {
	took := slices.Sorted(maps.Values(source.completedAfter))
	return took[len(took)/2]
}

func (source *sourceBlock) part(part message.Part) *partProgress {
	if part == message.PartBody {
		return source.body
	}
	return source.list
}

// each calls f for the state of each leaf in a batch.
func (batch *shardBatch) each(f func(*shardState)) {
	leaves, span := batch.block.source.part(batch.msg.Part).leaves, batch.msg.Span
	for i := range span.Leaves {
		f(&leaves[span.First+i])
	}
}

// enqueue appends batches to the pacer's queue.
func (s *Spreader) enqueue(list ...*shardBatch) {
	for _, batch := range list {
		batch.each(func(state *shardState) { state.pending++ })
	}
	s.pacer.queue = append(s.pacer.queue, list...)
}
