package spread

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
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

// DefaultTimeout is the time-out of requests and acknowledgements until one has been measured: several round-trip times of a
// wide-area link (a guess).
const DefaultTimeout = 500 * time.Millisecond

const (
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
		cfg:    cfg,
		rng:    rand.New(rand.NewPCG(seed, 0x737072656164)), // "spread" in ASCII
		peers:  make([]*neighbour, 0, wire.UsualNeighbours),
		byID:   make(map[wire.PeerID]*neighbour, wire.UsualNeighbours),
		blocks: map[uint64]*entry{},
	}
	shared := newForest(v, nil, 0)
	p := &pacer{view: v, window: firstWindow, rate: tuning.UplinkRate}

	return &Spreader{
		view:    v,
		shared:  shared,
		forests: []*forest{shared},
		pacer:   p,
		sender: sender{
			view:  v,
			pacer: p,
			mesh:  meshRelays{view: v, pacer: p},
			model: sendModel{missingShare: firstMissingShare, lossShare: firstLossShare},
		},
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
	i, found := s.find(p)
	if found {
		return
	}

	n := &neighbour{id: p, connectedAt: now, ownLinks: make([]treeLink, len(s.forests)-1)}
	if s.sender.mesh.hasProduced {
		n.relay.probation = &probation{} // a new relay has to pass a probe before cold blocks depend on it
	}

	wasFullMesh := s.fullMesh()
	s.peers = slices.Insert(s.peers, i, n)
	s.byID[p] = n

	s.shared.announceStripes(now, n)
	s.joinForests(wasFullMesh)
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
	// A malicious producer can create two blocks with the same short ID.
	if other := s.blocks[d.ShortID()]; other != nil {
		s.forgetBlock(other)
	}

	b := &entry{
		block:         d,
		forest:        s.forestFor(d.Signer),
		firstSeen:     now,
		pace:          pace{busyAt: now},
		list:          newCodedPart(message.PartIDList, d.IDListCode),
		body:          newCodedPart(message.PartBody, d.BodyCode),
		poolMisses:    d.BodyCode.Data,
		completePeers: map[wire.PeerID]bool{},
		retry:         retry{after: map[wire.PeerID]time.Time{}},
		stats:         blockStats{senders: map[wire.PeerID]int{}},
	}

	s.blocks[d.ShortID()] = b
	i, _ := slices.BinarySearchFunc(s.byHeight, d.Height, func(b *entry, h uint64) int {
		return cmp.Compare(b.block.Height, h)
	})
	s.byHeight = slices.Insert(s.byHeight, i, b)
	s.watchDeadline(b)
	b.isolatedPeers = s.isolatedPeers()
	return b
}

// Announced adds a block that a neighbour has announced. Planned is the number of the body's leaves that the producer
// sends unrequested. Complete means that the neighbour has the whole block.
func (s *Spreader) Announced(now time.Time, from wire.PeerID, d message.Block, planned int, complete bool) {
	claimant := d.Producer
	d.Producer = ""

	b := s.entry(d.ID)
	if b == nil {
		b = s.addBlock(now, d)
		s.recheckEarly(d.ShortID())
		if s.isOneOfSeveral() {
			b.rescue.at = now.Add(rescueInterval)
		}
	}

	// Any neighbour can claim to be the producer. The first claim counts, unless an orderer's follows.
	if claimant != "" && (b.block.Producer == "" || s.orderers.Has(claimant)) {
		b.block.Producer = claimant
	}

	// Likewise the producer's number of planned leaves replaces a number that another peer has relayed.
	if planned > 0 && (b.planned == 0 || s.isProducerOf(b, from)) {
		b.planned = planned
		if b.pace.lastAt.IsZero() {
			b.pace.lastAt = now
		}
	}

	// The neighbour can now be asked for missing leaves.
	if complete {
		b.completePeers[from] = true
	} else if !slices.Contains(b.announcers, from) && len(b.announcers) < maxRequests {
		b.announcers = append(b.announcers, from)
	}
	s.requester.proceed(now, b)
}

// recheckEarly returns the shards that have overtaken a block's announcement to the driver, which can verify them now.
func (s *Spreader) recheckEarly(shortID uint64) {
	s.early.forget(func(x earlyShards) bool {
		if x.msg.ShortBlockID != shortID {
			return false
		}
		s.effects.Add(effect.Recheck{From: x.from.id, Msg: x.msg})
		return true
	})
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

	// This peer needs nothing more.
	b.list.setComplete()
	b.body.setComplete()
	b.retry.open = nil
	b.retry.checkAt = time.Time{}
	b.rescue.at = time.Time{}

	// It can now give its neighbours every leaf that they wait for.
	s.servePending(b, func(*pendingRequest) bool { return true })
	s.sendAllAvailable(b)
	b.repair.offers = nil
	s.completeStripes(now, b)

	// With this report the producer sizes the parity of later blocks, and finds relays that withhold shards.
	if b.planned > 0 {
		s.sendAll(s.reportsGoTo(b), &message.BlockComplete{
			ShortBlockID: b.block.ShortID(),
			PoolMisses:   b.poolMisses,
			Outstanding:  runsOf(b.awaited(b.body)),
		})
	}

	s.unwatchIdle()
	for len(s.byHeight) > keptBlocks && s.byHeight[0].body.complete {
		s.forgetBlock(s.byHeight[0])
	}
}

// Accepted records that the chain has a new tip. The blocks that have lost against it are forgotten first, or they
// would count as accepted.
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
