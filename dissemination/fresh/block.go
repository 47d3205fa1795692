package fresh

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// entry is a known block. The entry is in view.above until the block is accepted, and then in Engine.accepted.
type entry struct {
	block         message.Block
	stage         Stage
	asShards      bool // package spread obtains the ID list and the body
	isOverdue     bool // with asShards: a pull has asked for the block again, see view.isOverdue
	plannedShards int  // with asShards: number of the body's leaves that the producer sends unrequested
	facts         arrival.Facts
	sources       []source      // neighbours that announced the block, in order of arrival, at most maxSources
	txSet                       // the transactions that this peer has; invalid in stage FetchingIDs
	prefill       prefill       // transactions included in this peer's announcement
	isOwn         bool          // this peer spreads the block as its source, even if another orderer has produced it
	relayed       bool          // this peer has relayed the announcement
	pushed        bool          // this peer has sent it along the block's tree: see tree.go
	isPrivate     bool          // see message.Private
	seal          *message.Seal // goes before each announcement, since this peer has admitted the block only with it; nil: none

	isSignatureSent bool // this peer's orderer has sent its signature to all neighbours

	fullIDs        []block.ID // the full transaction IDs received so far
	fullIDsRequest uint32     // ID of the request that fullIDs answers

	awaitsPool      bool             // no request is sent before retryAt, since the missing transactions are probably on their way
	request         *request         // the request under way, which has not timed out; nil: none
	lateRequests    []*request       // requests that have timed out, at most one for each source
	lateAnswerUntil time.Time        // no other source is asked before this time, since a late answer is arriving
	retryAt         time.Time        // when to look for a source again; zero: never
	pending         []pendingRequest // unanswered requests of neighbours, at most one for each neighbour
}

// source is a neighbour that announced the block.
type source struct {
	peer     wire.PeerID
	complete bool // the neighbour has the whole block
	failed   bool // a request to the neighbour has failed in this round
}

// isStalled reports whether transactions are missing, and no request for them is under way because all sources have
// failed or are disconnected.
func (b *entry) isStalled() bool {
	lacksTxs := b.stage == Gathering || b.stage == FetchingIDs
	expectsTxs := b.request != nil || b.asShards || b.awaitsPool
	return lacksTxs && !expectsTxs
}

// awaitsLateAnswer reports whether any source may still send a late answer. Until then, only periodic pulls look for
// other sources.
func (b *entry) awaitsLateAnswer(now time.Time) bool {
	return slices.ContainsFunc(b.lateRequests, func(req *request) bool { return req.mayBeAnswered(now) })
}

// awaitsLateAnswerOf reports whether one source may still send a late answer.
func (b *entry) awaitsLateAnswerOf(now time.Time, p wire.PeerID) bool {
	return slices.ContainsFunc(b.lateRequests, func(req *request) bool { return req.to == p && req.mayBeAnswered(now) })
}

func (b *entry) deadline() time.Time {
	at := b.retryAt
	if b.request != nil {
		at = deadline.Earliest(at, b.request.deadline)
	}
	for i := range b.pending {
		at = deadline.Earliest(at, b.pending[i].deadline)
	}
	return at
}

// retrySources begins a new round, in which every source can be asked again.
func (b *entry) retrySources() {
	for i := range b.sources {
		b.sources[i].failed = false
	}
}

// Proposed adds a block that this peer has produced. Txs describes the transactions of the block. If neighbours have
// announced the block, and its body or its shards are missing, this peer's copy replaces theirs.
func (e *Engine) Proposed(now time.Time, d message.Block, txs []ProposedTx, sending Sending) {
	asShards := e.SendsShards(d) && !sending.NoShards
	old := e.blocks[d.ID]
	isSpreading := old != nil && old.complete() && old.asShards == asShards && !old.isPrivate
	if d.Height <= e.tip.Height || isSpreading {
		return
	}

	b := e.addOwn(now, d)
	b.asShards = asShards
	b.plannedShards = sending.PlannedShards
	e.listing.last = b
	e.listing.txs = txs

	// Without shards, the announcement itself takes along the transactions that the pools probably lack.
	if !b.asShards {
		if e.announcer.pushOwnAlongTree(now, b, txs) {
			return
		}
		if b.isSmall() && e.doubtsPools(d) {
			e.announcer.sendWholeToOrderers(b, txs)
		}
		b.prefill = e.announcer.likelyUnknown(now, b, txs)
	}

	e.announcer.announcePostponed() // neighbours get announcements in the order of their heights
	e.announcer.push(now, b, "", sending)
}

// addOwn adds a complete block of this peer's orderer, in place of an announced copy. The way by which that copy has
// arrived is kept, and the neighbours that have requested it are served.
func (e *Engine) addOwn(now time.Time, d message.Block) *entry {
	old := e.blocks[d.ID]
	e.above = slices.DeleteFunc(e.above, func(x *entry) bool { return x == old })

	b := e.add(now, d)
	b.isOwn = true
	b.facts.Via = arrival.Own
	if old != nil {
		b.facts = old.facts
		b.pending = old.pending
	}
	e.setComplete(b)
	return b
}

// OnAnnounce handles a neighbour's announcement, which the driver has verified. If the block is new, OnAnnounce calls
// poolSize to find the block's transactions in the pool. It returns the total size of the prefilled transactions that
// were missing.
func (e *Engine) OnAnnounce(now time.Time, from wire.PeerID, m *message.Announce, poolSize PoolSize) (newBytes int) {
	n := e.byID[from]
	if n == nil {
		return 0
	}

	e.stats.Announced++
	if m.Pulled {
		e.puller.pullAnswered(n)
	}

	// A header proves its height only with a single orderer. One of several can sign a header at any height.
	if !e.orderers.NeedSeal {
		e.heights.note(now, m.Block.Height)
		if m.Complete {
			n.tip = max(n.tip, m.Block.Height)
		}
	}
	defer e.puller.watchGap(now)

	if b := e.blocks[m.Block.ID]; b != nil {
		return e.duplicateAnnouncement(now, b, from, m)
	}
	if m.Admission == message.Declined || !e.HasRoom(&m.Block) {
		e.ignoreAnnouncement(m)
		return 0
	}
	b := e.addAnnounced(now, from, m, poolSize)
	return e.firstAnnouncement(now, b, n, m)
}

// ignoreAnnouncement counts the announcement of a block that this peer does not take.
func (e *Engine) ignoreAnnouncement(m *message.Announce) {
	e.stats.Ignored++
	for _, size := range m.PrefillSizes {
		e.duplicateBytes += size
	}

	lacksOnlyMemory := m.Admission != message.Declined && e.mayHold(&m.Block)
	if lacksOnlyMemory {
		e.puller.isFull = true // or pulls would bring the block again and again
	}
}

// addAnnounced adds a neighbour's block, with those of its transactions that the pool has.
func (e *Engine) addAnnounced(now time.Time, from wire.PeerID, m *message.Announce, poolSize PoolSize) *entry {
	b := e.add(now, m.Block)
	b.setStage(Gathering)
	b.txSet = fromPool(m.Block.Txs, poolSize)
	b.plannedShards = m.PlannedShards
	b.isPrivate = m.Admission == message.Private
	b.asShards = m.Block.Coded() && !m.HasIDList

	b.facts.From = from
	b.facts.Hop = m.Hop
	b.facts.Via = arrival.Push
	if m.Pulled {
		b.facts.Via = arrival.Pull
	}
	return b
}

// firstAnnouncement relays the announcement of a new block, and begins to fetch its missing transactions.
func (e *Engine) firstAnnouncement(now time.Time, b *entry, from *neighbour, m *message.Announce) (newBytes int) {
	// A pulled block is not relayed, except the newest sealed one: its producer may have announced it to no peer.
	isNewestSealed := b.seal != nil && from.tip <= b.block.Height
	isNews := !m.Pulled || isNewestSealed

	if b.asShards { // package spread obtains the body
		if isNews {
			e.announcer.push(now, b, from.id, Sending{})
		}
		return 0
	}

	// The leader is the first source of its proposal if its own announcement is on the way. Whoever relays the
	// announcement first must not be able to delay the block.
	isLeadersProposal := e.orderers.NeedSeal && b.seal == nil && !b.isPrivate && !m.Pulled
	leader := e.orderers.Peers[b.block.Signer]
	hearsLeader := (e.isVoter() || e.fullMesh()) && e.byID[leader] != nil
	if isLeadersProposal && hearsLeader {
		e.fetcher.addSource(now, b, leader, true)
	}
	e.fetcher.addSource(now, b, from.id, m.Complete)

	newBytes = e.addTxs(b, m.PrefillIndexes, m.PrefillSizes, nil, &b.prefill)
	b.facts.Missing = b.missingCount
	if !m.Pulled {
		e.fetcher.awaitPool(now, b)
	}

	// The announcement does not wait for the body.
	e.announcer.relayAlongTree(now, b, from.id, m)
	if isNews {
		e.announcer.push(now, b, from.id, Sending{})
	}

	e.fetcher.proceed(now, b)
	return newBytes
}

// duplicateAnnouncement handles another announcement of a known block. The source and the prefilled transactions of
// this announcement may be new.
func (e *Engine) duplicateAnnouncement(now time.Time, b *entry, from wire.PeerID, m *message.Announce) (newBytes int) {
	e.stats.Duplicates++
	b.facts.DuplicateAnnouncements++

	if b.asShards {
		b.plannedShards = max(b.plannedShards, m.PlannedShards)
	} else {
		e.fetcher.addSource(now, b, from, m.Complete)
		e.announcer.relayAlongTree(now, b, from, m)
	}
	if !m.Pulled { // the block has not been relayed yet if all earlier announcements answered pulls
		e.announcer.push(now, b, from, Sending{})
	}

	hasOnlyHeader := b.block.Coded() && !m.HasIDList
	if b.asShards || hasOnlyHeader {
		return 0
	}
	newBytes = e.onTxs(now, b, 0, m.PrefillIndexes, m.PrefillSizes, nil)
	e.fetcher.proceed(now, b)
	return newBytes
}

// add adds a new block. The caller has to set the first stage.
func (e *Engine) add(now time.Time, d message.Block) *entry {
	b := &entry{block: d, txSet: txSet{count: d.Txs}, facts: arrival.Facts{FirstSeen: now}, seal: e.seals[d.ID]}
	e.blocks[d.ID] = b
	i, _ := slices.BinarySearchFunc(e.above, d.Height, byHeight)
	e.above = slices.Insert(e.above, i, b)
	return b
}

func byHeight(b *entry, height uint64) int { return cmp.Compare(b.block.Height, height) }

// SendsShards reports whether this peer sends a block that it has produced as shards, unless Plan finds a faster way.
func (e *Engine) SendsShards(d message.Block) bool { return d.Coded() }

// ComesAsShards reports whether package spread obtains a known block, or has obtained it, as shards.
func (e *Engine) ComesAsShards(id block.ID) bool {
	b := e.blocks[id]
	return b != nil && b.asShards
}

// Rebuilding records that the driver is rebuilding a coded block.
func (e *Engine) Rebuilding(id block.ID) {
	if b := e.blocks[id]; b != nil && b.stage == Gathering {
		b.setStage(Verifying)
	}
}

// RebuildFailed records that the block rebuilt from shards and transactions of the pool is not the announced block.
func (e *Engine) RebuildFailed(id block.ID) {
	if b := e.blocks[id]; b != nil && b.stage == Verifying {
		e.stats.Mismatches++
		b.setStage(Gathering)
	}
}

// SetMissing records how many transactions of a coded block the pool lacked.
func (e *Engine) SetMissing(id block.ID, txs int) {
	if b := e.blocks[id]; b != nil {
		b.facts.Missing = txs
	}
}

// Stage returns the stage of a block.
func (e *Engine) Stage(id block.ID) Stage {
	if b := e.blocks[id]; b != nil {
		return b.stage
	}
	return Unknown
}

// Facts returns how a block arrived at this peer.
func (e *Engine) Facts(id block.ID) (arrival.Facts, bool) {
	if b := e.blocks[id]; b != nil {
		return b.facts, true
	}
	return arrival.Facts{}, false
}

// Describe returns the description of a known block.
func (e *Engine) Describe(id block.ID) (message.Block, bool) {
	if b := e.blocks[id]; b != nil {
		return b.block, true
	}
	return message.Block{}, false
}

// CatchupBlock counts duplicates after catch-up has fetched a whole block. Occupied means that this peer already had a
// complete block at the same height.
func (e *Engine) CatchupBlock(d message.Block, occupied bool) {
	b := e.blocks[d.ID]
	switch {
	case occupied:
		e.countDuplicate(b, d.BodyBytes)
	case b != nil && b.stage != FetchingIDs: // b.bytes is invalid in stage FetchingIDs
		e.countDuplicate(b, b.bytes)
	}
}

// Unrequested records transactions of a block that were never requested, or are no longer requested.
func (e *Engine) Unrequested(id block.ID, bytes int) {
	if b := e.blocks[id]; b != nil { // transactions of an unknown block may be the first copies
		e.countDuplicate(b, bytes)
	}
}

// countDuplicate counts bytes of transactions that this peer already had.
func (e *Engine) countDuplicate(b *entry, bytes int) {
	e.duplicateBytes += bytes
	if b != nil {
		b.facts.DuplicateBytes += bytes
	}
}

// BodyVerified records that the body is complete and matches the header.
func (e *Engine) BodyVerified(id block.ID) {
	if b := e.blocks[id]; b != nil && b.stage < Complete {
		e.setComplete(b)
	}
}

// setComplete makes a block complete, ends this peer's requests for the block, and answers the pending requests of
// neighbours.
func (e *Engine) setComplete(b *entry) {
	b.setStage(Complete)
	b.txSet = txSet{count: b.count, bytes: b.block.BodyBytes} // none is missing

	b.request = nil
	b.lateRequests = nil
	b.fullIDs = nil
	b.retryAt = time.Time{}

	e.servePending(b)
}

// Rejected forgets an invalid block. The driver handles the evidence against its producer.
func (e *Engine) Rejected(now time.Time, id block.ID) {
	b := e.blocks[id]
	if b == nil || b.stage > Complete {
		return
	}
	e.reject(b)
	e.above = slices.DeleteFunc(e.above, func(x *entry) bool { return x == b })
	e.puller.watchGap(now)
}

// RejectAboveTip rejects all blocks above the tip that are not in the chain yet.
func (e *Engine) RejectAboveTip(now time.Time) {
	clear(e.seals)
	for _, b := range slices.Clone(e.above) {
		e.Rejected(now, b.block.ID)
	}
}

// Accepted records that the chain has a new tip. The block may have arrived as an announced block or through catch-up.
func (e *Engine) Accepted(now time.Time, tip block.Tip) {
	if tip.Height <= e.tip.Height {
		return
	}

	e.tip = tip
	e.puller.isFull = false
	maps.DeleteFunc(e.seals, func(_ block.ID, m *message.Seal) bool { return m.Height <= tip.Height })
	e.heights.note(now, tip.Height)
	e.wasInSync = e.wasInSync || e.heights.lagOf(now, tip.Height) <= maxLagInSync

	// All heights up to the tip are decided now.
	for len(e.above) > 0 && e.above[0].block.Height <= tip.Height {
		b := e.above[0]
		e.above = e.above[1:]
		if b.block.ID == tip.ID {
			e.accept(now, b)
		} else {
			e.reject(b)
		}
	}

	for len(e.accepted) > keptBlocks {
		e.forget(e.accepted[0])
		e.accepted = e.accepted[1:]
	}
	e.puller.watchGap(now)
}

// accept keeps a block of the chain, to answer pulls. The caller removes it from above.
func (e *Engine) accept(now time.Time, b *entry) {
	if b.stage < Complete { // catch-up has fetched the block before this engine completed it
		isSourceLate := b.request != nil && now.Sub(b.request.sent) > e.fetcher.timeout
		if isSourceLate {
			e.fetcher.avoid(now, b.request.to)
		}
		e.setComplete(b)
	}

	b.setStage(Accepted)
	b.sources = nil
	b.prefill = prefill{}
	e.accepted = append(e.accepted, b)
}

// Durable records that the ledger has stored an accepted block.
func (e *Engine) Durable(id block.ID) {
	if b := e.blocks[id]; b != nil {
		b.setStage(Durable)
	}
}

// reject forgets a block that will not be in the chain. The caller removes it from above.
func (e *Engine) reject(b *entry) {
	e.refusePending(b, func(pendingRequest) bool { return true })
	b.setStage(Refused)
	e.forget(b)
}

func (e *Engine) forget(b *entry) {
	delete(e.blocks, b.block.ID)
	e.effects.Add(effect.Forget{Block: b.block.ID})
}
