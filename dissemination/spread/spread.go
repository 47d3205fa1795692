package spread

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Config configures a Spreader. The zero value of a field means its default.
type Config struct {
	Self wire.PeerID
	// PullOnly means that this peer sends shards only on request.
	PullOnly bool
	// Timeout is the initial time-out of requests. Zero means DefaultTimeout. Later time-outs are three times the
	// average response time.
	Timeout time.Duration
	// FullMeshMax is the largest number of members that form a full mesh; zero means wire.FullMeshMax.
	FullMeshMax int
}

// DefaultTimeout is several round-trip times of a wide-area link (a guess).
const DefaultTimeout = 500 * time.Millisecond

const (
	// minTimeout is the minimum time-out of a request: two round-trip times of a wide-area link (a guess).
	minTimeout = 200 * time.Millisecond
	// minSilence is the minimum time without new shards of a block after which a peer reports missing leaves to its
	// neighbours (a guess). The producer gets a report earlier, and can send more leaves within this time.
	minSilence = 250 * time.Millisecond
	// gatherDelay is how long the producer gathers reports of missing leaves before it evaluates them (a guess). When
	// a relay fails, all peers lack the same leaves, and their reports arrive at about the same time.
	gatherDelay = 15 * time.Millisecond
	// requestBytes is the usual size of the leaves in a request. Requests are larger only if there are too few
	// neighbours to ask.
	requestBytes = 32 << 10
	// maxRequests is the maximum number of requests under way for a block.
	maxRequests = 16
	// keptBlocks is the number of accepted blocks that are kept, since their shards may still be requested.
	keptBlocks = 64
)

// Spreader is one peer's protocol state for coded blocks. It is not safe for concurrent use, starts no goroutine, and
// gets the current time as an argument.
type Spreader struct {
	*view
	shared    *forest
	forests   []*forest // the shared forest, and then the own forests of several orderers, ascending by id
	early     earlyBuffer
	sender    sender
	pacer     *pacer
	requester requester
}

// Stats counts the spreader's events since New.
type Stats struct {
	Shards         uint64 // received messages with leaves
	Redundant      uint64 // received messages without any new leaf
	DuplicateBytes int    // size of received leaves that this peer already had
	Early          uint64 // received messages whose block was unknown
	Relayed        uint64 // relayed messages with leaves
	Requests       uint64 // requests sent
	Timeouts       uint64 // requests not answered in time
	Refusals       uint64 // requests that the neighbour refused
	Served         uint64 // messages with leaves sent in answer to requests
	RepairRequests uint64 // MissingShards sent
}

// New returns the spreader of a peer.
func New(cfg Config, seed uint64) *Spreader {
	v := &view{
		cfg: cfg, rng: rand.New(rand.NewPCG(seed, 0x737072656164)), // "spread" in ASCII
		peers: make([]*neighbour, 0, wire.UsualNeighbours), byID: make(map[wire.PeerID]*neighbour, wire.UsualNeighbours), blocks: map[uint64]*entry{},
	}
	shared, p := newForest(v, nil, 0), &pacer{view: v, window: firstWindow, rate: firstRate}
	return &Spreader{
		view: v, shared: shared, forests: []*forest{shared}, pacer: p,
		sender:    sender{view: v, pacer: p, mesh: meshRelays{view: v, pacer: p}, model: sendModel{missingShare: firstMissingShare, lossShare: firstLossShare}},
		requester: requester{view: v, timeout: cmp.Or(cfg.Timeout, DefaultTimeout), stripeInterval: firstGap},
	}
}

// Effects returns the effects since the last call, in order.
func (s *Spreader) Effects() []effect.Effect { return s.effects.Drain() }

// Stats returns the counts so far.
func (s *Spreader) Stats() Stats { return s.stats }

// SetMembers sets the number of the network's members.
func (s *Spreader) SetMembers(n int) {
	wasFullMesh := s.fullMesh()
	s.members = n
	s.joinForests(wasFullMesh)
}

// joinForests joins the orderers' own forests if the network has just ceased to be a full mesh.
func (s *Spreader) joinForests(wasFullMesh bool) {
	if wasFullMesh {
		for _, f := range s.forests[1:] {
			f.join()
		}
	}
}

// PeerUp adds an active neighbour.
func (s *Spreader) PeerUp(now time.Time, p wire.PeerID) {
	if i, found := s.find(p); !found {
		n := &neighbour{id: p, connectedAt: now, ownLinks: make([]treeLink, len(s.forests)-1)}
		if s.sender.mesh.hasProduced {
			n.relay.probation = &probation{}
		}
		wasFullMesh := s.fullMesh()
		s.peers = slices.Insert(s.peers, i, n)
		s.byID[p] = n
		s.shared.announceStripes(now, n)
		s.joinForests(wasFullMesh)
	}
}

// PeerDown removes a neighbour.
func (s *Spreader) PeerDown(now time.Time, p wire.PeerID) {
	i, found := s.find(p)
	if !found {
		return
	}
	n := s.peers[i]
	s.peers = slices.Delete(s.peers, i, i+1)
	delete(s.byID, p)
	for _, f := range s.forests {
		f.leaveTrees(now, n)
	}
	s.early.forget(func(x earlyShards) bool { return x.from == n })
	for _, b := range s.byHeight {
		b.dropPeer(p)
		s.requester.proceed(now, b)
	}
}

// addBlock adds a block.
func (s *Spreader) addBlock(now time.Time, d message.Block) *entry {
	if other := s.blocks[d.ShortID()]; other != nil { // a malicious producer can create two blocks with the same short ID
		s.forgetBlock(other)
	}
	b := &entry{
		block: d, forest: s.forestFor(d.Signer), firstSeen: now, pace: pace{busyAt: now}, list: newCodedPart(message.PartIDList, d.IDListCode), body: newCodedPart(message.PartBody, d.BodyCode),
		poolMisses: d.BodyCode.Data, completePeers: map[wire.PeerID]bool{},
		retry: retry{after: map[wire.PeerID]time.Time{}}, stats: blockStats{senders: map[wire.PeerID]int{}},
	}
	s.blocks[d.ShortID()] = b
	i, _ := slices.BinarySearchFunc(s.byHeight, d.Height, func(b *entry, h uint64) int { return cmp.Compare(b.block.Height, h) })
	s.byHeight = slices.Insert(s.byHeight, i, b)
	s.watchDeadline(b)
	b.isolatedPeers = s.isolatedPeers()
	return b
}

// Announced adds a block that a neighbour has announced. Planned is the number of the body's leaves that the producer
// sends unrequested. Complete means that the neighbour has the whole block.
func (s *Spreader) Announced(now time.Time, from wire.PeerID, d message.Block, planned int, complete bool) {
	b, producer := s.entry(d.ID), d.Producer
	d.Producer = ""
	if b == nil {
		b = s.addBlock(now, d)
		s.early.forget(func(x earlyShards) bool { // the driver can verify them now
			if x.msg.ShortBlockID == d.ShortID() {
				s.effects.Add(effect.Recheck{From: x.from.id, Msg: x.msg})
			}
			return x.msg.ShortBlockID == d.ShortID()
		})
		if s.isOneOfSeveral() {
			b.rescue.at = now.Add(rescueInterval)
		}
	}
	if producer != "" && (b.block.Producer == "" || s.orderers.Has(producer)) { // the first claim counts, unless an orderer's follows
		b.block.Producer = producer
	}
	if planned > 0 && (b.planned == 0 || s.isProducerOf(b, from)) { // the producer's number replaces a number that another peer has relayed
		b.planned = planned
		if b.pace.lastAt.IsZero() {
			b.pace.lastAt = now
		}
	}
	if complete {
		b.completePeers[from] = true
	} else if !slices.Contains(b.announcers, from) && len(b.announcers) < maxRequests {
		b.announcers = append(b.announcers, from)
	}
	s.requester.proceed(now, b)
}

// Forget removes a block.
func (s *Spreader) Forget(id block.ID) {
	if b := s.entry(id); b != nil {
		s.forgetBlock(b)
	}
}

func (s *Spreader) forgetBlock(b *entry) {
	delete(s.blocks, b.block.ShortID())
	s.byHeight = slices.DeleteFunc(s.byHeight, func(x *entry) bool { return x == b })
	s.timed = slices.DeleteFunc(s.timed, func(x *entry) bool { return x == b })
	s.pacer.drop(func(x *shardBatch) bool { return x.block == b })
}

// OnShards handles a message with shards. If the block is known, the driver has verified the shards against the root
// in the block's header. OnShards reports whether any leaf was new.
func (s *Spreader) OnShards(now time.Time, from wire.PeerID, m *message.Shards) (isNew bool) {
	b, n := s.blocks[m.ShortBlockID], s.byID[from]
	if n == nil {
		return false
	}
	if m.Bytes == 0 {
		if b != nil {
			s.requester.requestRefused(now, b, from, m.Part)
		}
		return false
	}
	s.stats.Shards++
	if b == nil {
		s.stats.Early++
		s.early.keep(now, n, m)
		return false
	}
	fromProducer := (m.Relay || m.Striped) && (from == s.producerOf(b) || from == s.orderers.Peers[b.block.Signer]) // another orderer may claim the block
	if fromProducer || m.Relay && !s.fullMesh() {                                                                   // the sender paces its shards by acknowledgements
		s.effects.Send(from, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
	}
	c := b.part(m.Part)
	if c.geometry.Check(m.Span) != nil { // cannot happen, since the driver has checked the span
		return false
	}
	newLeaves := c.missing(m.Span)
	n.missedBlocks = 0
	redundant := m.Bytes - newLeaves*c.geometry.LeafBytes()
	s.stats.DuplicateBytes += redundant
	b.stats.redundantBytes += redundant
	if newLeaves == 0 {
		s.stats.Redundant++
		s.onKnownShards(now, b, n, m)
		return false
	}
	b.stats.messages++
	b.stats.senders[from]++
	n.hasDelivered = true
	s.onNewShards(now, b, n, m)
	return true
}

// onKnownShards handles shards without any new leaf. It relays the shards if other peers may lack them.
func (s *Spreader) onKnownShards(now time.Time, b *entry, from *neighbour, m *message.Shards) {
	s.requester.closeRequests(now, b, from, m)
	isExtra := m.Relay && m.Striped && s.isProducerOf(b, from.id) // the producer sends these leaves since many peers lack them
	// Children in the stripe may lack the shards. Only the parent is believed, or any member could repeat a block along a whole tree.
	isAwaited := b.isDetour(m) && b.forest.byStripe[m.ViaStripe-1].parent == from || !b.isDetour(m) && m.Striped && b.part(m.Part).owed.take(m.Span) > 0
	if !isExtra && !isAwaited {
		return
	}
	out := *m
	out.Data, out.Proof = nil, nil // the driver has not verified them, and attaches this peer's own copy
	if isExtra {
		s.relayShards(b, from.id, &out)
	}
	if isAwaited {
		s.relayAlongStripe(b, from.id, &out)
	}
}

// onNewShards adds shards to a block, relays them, and proceeds with the block.
func (s *Spreader) onNewShards(now time.Time, b *entry, from *neighbour, m *message.Shards) {
	b.part(m.Part).addSpan(m.Span)
	b.progress(now)
	s.requester.noteSender(now, b, from)
	b.noteBundles(m)
	s.requester.noteStripe(now, b, from, m)
	s.requester.closeRequests(now, b, from, m)
	s.relayShards(b, from.id, m)
	s.servePending(b, func(waiting *pendingRequest) bool { return waiting.part == m.Part && waiting.leaves.any(m.Span) })
	s.requester.rebuild(b)
	if b.planned == 0 || !now.Before(b.retry.checkAt) { // otherwise Tick calls proceed at checkAt, which is early enough
		s.requester.proceed(now, b)
	}
}

// relayShards relays shards. If the producer has sent them to this peer as a relay, they go to all neighbours that may
// lack them. Otherwise they go along their stripes.
func (s *Spreader) relayShards(b *entry, from wire.PeerID, m *message.Shards) {
	if s.cfg.PullOnly {
		return
	}
	if !m.Relay || !s.isProducerOf(b, from) {
		s.relayAlongStripe(b, from, m)
		return
	}
	c := b.part(m.Part)
	if c.relayed.has(m.Span.First) {
		return
	}
	for i := range m.Span.Leaves {
		c.relayed.add(m.Span.First + i)
	}
	var to []wire.PeerID
	own, _ := s.find(s.cfg.Self) // each relay begins with another neighbour, so that no neighbour is the last one for all relays
	for i := range s.peers {
		if n := s.peers[(own+i)%len(s.peers)]; n.id != from && s.relaysTo(b, n) {
			to = append(to, n.id)
		}
	}
	if len(to) > 0 && s.spendShare(b, m, len(to)) {
		s.stats.Relayed += uint64(len(to))
		out := *m // the proof stays as it is, since the receivers have the same earlier proofs as this peer
		out.Relay, out.Striped = false, false
		s.effects.Add(effect.Send{To: to, Msg: &out})
	}
}

// IDListDecoded records that the ID list of a block has been decoded. Pooled reports which symbols of the body the
// pool has.
func (s *Spreader) IDListDecoded(now time.Time, id block.ID, pooled func(symbol int) bool) {
	b := s.entry(id)
	if b == nil || b.body.complete {
		return
	}
	s.requester.noteMatched(now, b)
	b.list.setComplete()
	b.idListDecoded = true
	b.body.setPooled(pooled)
	b.poolMisses = b.body.geometry.Data - b.body.pooled.count()
	s.servePending(b, func(*pendingRequest) bool { return true })
	s.requester.proceed(now, b)
}

// BodyMismatched discards the received shards of a body. The driver calls it if the rebuilt body is wrong, because a
// short ID matched another transaction in the pool.
func (s *Spreader) BodyMismatched(now time.Time, id block.ID) {
	b := s.entry(id)
	if b == nil || b.body.complete {
		return
	}
	b.body = newCodedPart(message.PartBody, b.block.BodyCode) // the failed rebuild has discarded the shards
	b.poolMisses = b.body.geometry.Data
	b.poolWait = poolWait{} // the pool would give the wrong transaction again
	s.requester.proceed(now, b)
}

// Completed records that this peer has the whole block, and has verified it.
func (s *Spreader) Completed(now time.Time, id block.ID) {
	b := s.entry(id)
	if b == nil || b.body.complete {
		return
	}
	b.list.setComplete()
	b.body.setComplete()
	b.retry.open, b.retry.checkAt, b.rescue.at = nil, time.Time{}, time.Time{}
	s.servePending(b, func(*pendingRequest) bool { return true })
	s.sendAllAvailable(b)
	b.repair.offers = nil
	s.completeStripes(now, b)
	if b.planned > 0 {
		s.sendAll(s.reportsGoTo(b), &message.BlockComplete{ShortBlockID: b.block.ShortID(), PoolMisses: b.poolMisses, Outstanding: runsOf(b.awaited(b.body))})
	}
	s.unwatchIdle()
	for len(s.byHeight) > keptBlocks && s.byHeight[0].body.complete {
		s.forgetBlock(s.byHeight[0])
	}
}

// Accepted records that the chain has a new tip. The blocks that have lost against it are forgotten first, or they would count as accepted.
func (s *Spreader) Accepted(now time.Time, tip block.Tip) {
	s.tip = tip.Height
	for i := len(s.byHeight) - 1; i >= 0 && s.byHeight[i].block.Height >= tip.Height; i-- {
		if b := s.byHeight[i]; b.block.Height == tip.Height && b.block.ID != tip.ID {
			s.forgetBlock(b)
		}
	}
	s.Completed(now, tip.ID)
}

// Facts returns the number of messages with new shards of a block, the number of their senders, and the size of
// redundant shards.
func (s *Spreader) Facts(id block.ID) (shards, peers, redundantBytes int) {
	if b := s.entry(id); b != nil {
		return b.stats.messages, len(b.stats.senders), b.stats.redundantBytes
	}
	return 0, 0, 0
}

// MostlyShards reports whether the pool lacked more than half of a coded block's body, so that this half had to arrive
// as shards.
func (s *Spreader) MostlyShards(id block.ID) bool {
	b := s.entry(id)
	return b != nil && (!b.idListDecoded || 2*b.poolMisses > b.body.geometry.Data)
}

// OnBlockComplete records that a neighbour has a whole block.
func (s *Spreader) OnBlockComplete(now time.Time, from wire.PeerID, m *message.BlockComplete) {
	b, n := s.blocks[m.ShortBlockID], s.byID[from]
	if b == nil || n == nil {
		return
	}
	n.relay.silent = false
	b.completePeers[from] = true
	if b.source != nil {
		s.sender.onSourceComplete(now, b, from, m)
	}
}
