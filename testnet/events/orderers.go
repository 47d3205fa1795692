package events

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/internal/ordering/bft"
	"grapevine/ordering/raft"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// orderers is what the simulation knows about several orderers: they are the first peers, and run the cores of package
// internal/ordering/bft or ordering/raft.
//
// Without users' transactions the block at height h is always the planned block with number h-1. If a proposed block is lost with its leader, the next leader
// proposes the same planned block again. So each planned block is in the chain exactly once.
type orderers struct {
	set  raft.Set
	keys []block.PublicKey // by peer
	ids  map[block.PublicKey]wire.PeerID
	due  []instant // when each planned block became due, so far
	// What is on each orderer's disk.
	raftStates []raft.State
	bftStates  []bft.State
	// partition is the one in which blocks are made: see scenario.Plan.OrderersPartition.
	partition int
}

// genesisID is the ID of the simulated network.
var genesisID = block.ID(sha256.Sum256([]byte("events")))

func newOrderers(w *world) *orderers {
	n := w.plan.Orderers
	o := &orderers{
		set: raft.Set{Threshold: block.DefaultThreshold(n), Start: block.Tip{ID: genesisID}},
		ids: make(map[block.PublicKey]wire.PeerID, n), raftStates: make([]raft.State, n), bftStates: make([]bft.State, n),
	}
	if w.plan.OrderingType() == scenario.BFT {
		o.set.Threshold = block.Quorum(n)
	}

	// Orderers lead in the order of their keys.
	o.keys = make([]block.PublicKey, n)
	for rank, i := range w.plan.Succession() {
		key := block.PublicKey{byte(rank + 1)}
		o.keys[i] = key
		o.set.Orderers = append(o.set.Orderers, key)
		o.ids[key] = w.peers[i].id
	}
	return o
}

// rules returns the orderers as the protocol cores need them.
func (o *orderers) rules() message.Orderers {
	return message.Orderers{Peers: o.ids, Root: o.ids[o.set.Orderers[0]], NeedSeal: true, Threshold: o.set.Threshold}
}

// peer returns the peer with an orderer's key.
func (o *orderers) peer(w *world, key block.PublicKey) *peer { return w.peer(o.ids[key]) }

// orderer is what one of several orderers does with either protocol. Writes to the disk take no time, and all signatures count as valid.
type orderer struct {
	member   member
	peer     *peer
	protocol *grapevine
	key      block.PublicKey
	complete []*simBlock // blocks above the ledger that this peer has
	wanted   []block.ID  // the blocks for which it waits
	pullAt   time.Time   // when the missing blocks are requested; zero: none is missing
}

// member drives the core by which an orderer agrees with the others.
type member interface {
	deadline() time.Time
	tick(now time.Time)
	// applyEffects carries out the core's pending effects, and says whether there were any.
	applyEffects(w *world) bool
	// appended tells the core that the ledger has a block.
	appended(w *world, b *simBlock)
	receive(w *world, from block.PublicKey, raw []byte) error
	// leadsIn returns a number that grows with each new leader, or zero if this orderer does not lead.
	leadsIn(now time.Time) uint64
}

// fakeSignature stands for a signature. It depends on the block, since orderers compare signatures.
func fakeSignature(id block.ID) (s block.Signature) {
	copy(s[:], id[:])
	return s
}

func newOrderer(w *world, g *grapevine, seed uint64) *orderer {
	o := &orderer{peer: g.peer, protocol: g, key: w.orderers.keys[g.peer.number]}
	if w.plan.OrderingType() == scenario.BFT {
		o.member = newBFTMember(w, o)
	} else {
		o.member = newRaftMember(w, o, seed)
	}
	return o
}

// tip returns the tip of the ledger, which is the genesis at height zero.
func (o *orderer) tip() block.Tip {
	tip := o.peer.tip
	if tip.Height == 0 {
		tip.ID = genesisID
	}
	return tip
}

// oldestPending returns since when transactions have waited for the next block; zero: none waits.
func (o *orderer) oldestPending(w *world) time.Time {
	if w.users != nil {
		return o.peer.pool.oldest(w)
	}
	if next := int(o.peer.tip.Height); next < len(w.orderers.due) {
		return w.timeAt(max(w.orderers.due[next], o.peer.since))
	}
	return time.Time{}
}

// draft returns the next block of the ledger, or the one after a decided block, or nil if none is due. Planned blocks stand for full ones,
// which are never cut early.
func (o *orderer) draft(w *world, decided *simBlock) (b *simBlock) {
	parent := o.tip()
	if t := o.protocol.txs; t != nil {
		b = t.cut(w, decided)
	} else if decided == nil && int(parent.Height) < len(w.orderers.due) {
		b = w.plannedBlock(int(parent.Height), o.peer)
	}
	if b == nil {
		return nil
	}
	b.signed = &block.SignedHeader{Header: block.Header{
		Version: block.HeaderVersion3, Genesis: genesisID, Height: b.height, Parent: cmp.Or(b.parent, parent.ID),
		TimeNano: w.time().UnixNano(), TxCount: uint32(b.txs), BodySize: uint32(b.bytes), Producer: o.key,
	}}
	b.id = b.signed.Header.ID()
	b.header = b.describe()
	return b
}

// proposed records and spreads a draft that the core has proposed.
func (o *orderer) proposed(w *world, b *simBlock) {
	w.add(b)
	w.recorder.Proposed(w.time())
	o.spread(w, b)
}

// spread sends a proposed block to all peers.
func (o *orderer) spread(w *world, b *simBlock) {
	o.complete = append(o.complete, b)
	o.protocol.propose(w, b)
}

// seal makes a block final.
func (o *orderer) seal(w *world, id block.ID, seal *block.Seal) {
	b := w.blocksByID[id]
	b.seal = seal
	o.protocol.finality.OwnSeal(&message.Seal{Block: id, Height: b.height, Signatures: len(seal.Signatures), Seal: seal}, nil)
}

// send sends a message of the core to other orderers.
func (o *orderer) send(w *world, to []block.PublicKey, raw []byte) {
	m := &message.Ordering{Data: raw}
	for _, key := range to {
		o.peer.send(w, w.orderers.peer(w, key), m.Lane(), int64(message.Size(m)), protocolMessage{m})
	}
}

// setWanted sets the proposed blocks for which the orderer waits, and when it requests them.
func (o *orderer) setWanted(w *world, ids []block.ID) {
	for _, id := range o.wanted {
		o.protocol.finality.Unwant(id)
	}
	for _, id := range ids {
		if isMissed := o.protocol.finality.Want(id); isMissed && !slices.Contains(o.wanted, id) {
			o.pullAt = w.time()
		}
	}
	switch o.wanted = ids; {
	case len(ids) == 0:
		o.pullAt = time.Time{}
	case o.pullAt.IsZero():
		o.pullAt = w.time().Add(finality.ProposalTimeout)
	}
}

func (o *orderer) deadline() time.Time { return deadline.Earliest(o.member.deadline(), o.pullAt) }

func (o *orderer) tick(now time.Time) {
	o.member.tick(now)
	if !deadline.Due(o.pullAt, now) {
		return
	}
	o.pullAt = now.Add(finality.ProposalTimeout)
	for _, f := range o.peer.flows {
		if f.to.isOrderer() {
			o.protocol.core.PullFrom(now, f.to.id)
		}
	}
}

// appended tells the core that the ledger has a block.
func (o *orderer) appended(w *world, b *simBlock) {
	o.complete = slices.DeleteFunc(o.complete, func(other *simBlock) bool { return other.height <= b.height })
	o.member.appended(w, b)
}

// isOrderer says whether the peer is one of several orderers.
func (p *peer) isOrderer() bool {
	g, ok := p.driver.(*grapevine)
	return ok && g.orderer != nil
}

// leader returns the orderer that leads with the greatest term. If no orderer leads, it returns one that runs.
func (w *world) leader() int {
	leader, latest := -1, uint64(0)
	for i, p := range w.peers[:w.plan.Orderers] {
		if !p.alive {
			continue
		}
		if leader < 0 {
			leader = i
		}
		if term := p.driver.(*grapevine).orderer.member.leadsIn(w.time()); term > latest {
			leader, latest = i, term
		}
	}
	return max(leader, 0)
}

// findLeader sets the peer of a fault of the leader, if the event begins such a fault.
func (w *world) findLeader(ev scenario.Event) {
	if w.plan.NeedsLeader(ev) {
		leader := w.leader()
		w.plan.SetLeader(ev.Fault, leader)
		w.out.SetLeader(ev.Fault, leader)
	}
}

// hasDueBlocks says whether several orderers have to make a block that is due.
func (w *world) hasDueBlocks() bool { return w.orderers != nil && len(w.blocks) < len(w.orderers.due) }

// orderersPartition returns the partition of the orderers. If they are in several partitions, it is the one with most of the running
// orderers.
func (w *world) orderersPartition() int {
	if w.orderers == nil {
		return w.peers[0].partition
	}
	return w.orderers.partition
}

// receive handles a message of another orderer.
func (o *orderer) receive(w *world, from *peer, m *message.Ordering) {
	if err := o.member.receive(w, w.orderers.keys[from.number], m.Data); err != nil {
		panic(fmt.Sprintf("events: orderer %d sent a malformed message: %v", from.number, err))
	}
}
