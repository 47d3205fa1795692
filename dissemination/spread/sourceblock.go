package spread

import (
	"cmp"
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// sourceBlock is the additional state of a block that this peer has produced.
type sourceBlock struct {
	reliesOnSlices bool // most of its transactions are sliced, and have no parity

	relays    []wire.PeerID       // neighbours that relay the block, in the order in which they receive shards
	leftOut   []wire.PeerID       // see leaveOutPartial
	nextRelay int                 // index in relays of the relay for the next group
	assigned  map[wire.PeerID]int // bytes of shards by relay

	list, body *partProgress
	neighbours int                  // number of neighbours when this peer produced the block
	suspects   map[wire.PeerID]bool // relays that seem to withhold shards
	reviewAt   time.Time            // when to evaluate the reports of missing leaves; zero: there is no new report

	probes      []probe
	reporters   map[wire.PeerID]bool                 // peers that have reported missing leaves of the body
	waitingFor  map[wire.PeerID]map[wire.PeerID]bool // for each relay, the peers that have waited for it: see noteWaiting
	lossReports int                                  // see noteLoss
	isRated     bool                                 // rateRelays has evaluated the block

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
		reporters: map[wire.PeerID]bool{}, assigned: map[wire.PeerID]int{}, waitingFor: map[wire.PeerID]map[wire.PeerID]bool{},
		suspects: map[wire.PeerID]bool{}, completedAfter: map[wire.PeerID]time.Duration{},
	}
}

// isSettled reports whether all reports on the block have been evaluated.
func (source *sourceBlock) isSettled() bool { return source.isRated && source.reviewAt.IsZero() }

// servedTo returns the leaves that this peer has sent to another peer on request.
func (progress *partProgress) servedTo(p wire.PeerID) bitset {
	if progress.served[p] == nil {
		progress.served[p] = newBitset(len(progress.leaves))
	}
	return progress.served[p]
}

// median returns the middle one of some values, or the greater of the two in the middle. It sorts the values.
func median[T cmp.Ordered](values []T) T {
	slices.Sort(values)
	return values[len(values)/2]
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

// add appends a batch with shards of a block to the group.
func (group *relayGroup) add(b *entry, m *message.Shards) {
	group.batches = append(group.batches, &shardBatch{block: b, msg: m, group: group, size: message.Size(m)})
}

// enqueue appends the batches of some groups to the queue, one batch of each group in turn. It skips nil, and overwrites the list.
func (p *pacer) enqueue(groups ...*relayGroup) {
	for i := 0; len(groups) > 0; i++ {
		groups = slices.DeleteFunc(groups, func(group *relayGroup) bool { return group == nil || i == len(group.batches) })
		for _, group := range groups {
			group.batches[i].each(func(state *shardState) { state.pending++ })
			p.queue = append(p.queue, group.batches[i])
		}
	}
}
