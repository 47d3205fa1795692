package events

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ordering/raft"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// orderers is what the simulation knows about several orderers: they are the first peers, and run the cores of package
// ordering/raft.
//
// The block at height h is always the planned block with number h-1. If a proposed block is lost with its leader, the next leader
// proposes the same planned block again. So each planned block is in the chain exactly once.
type orderers struct {
	set    raft.Set
	ids    map[block.PublicKey]wire.PeerID
	states []raft.State // by orderer: what is on its disk
	due    int          // number of planned blocks that are due
	// partition is the one in which blocks are made: see scenario.Plan.OrderersPartition.
	partition int
}

// genesisID is the ID of the simulated network.
var genesisID = block.ID(sha256.Sum256([]byte("events")))

func newOrderers(w *world) *orderers {
	n := w.plan.Orderers
	o := &orderers{
		set: raft.Set{Threshold: block.DefaultThreshold(n), Start: block.Tip{ID: genesisID}},
		ids: make(map[block.PublicKey]wire.PeerID, n), states: make([]raft.State, n),
	}
	for i := range n {
		key := block.PublicKey{byte(i + 1)}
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

// orderer is the driver of ordering/raft at one of several orderers. Writes to the disk take no time, and all signatures count as
// valid.
type orderer struct {
	core     *raft.Core
	peer     *peer
	protocol *grapevine
	key      block.PublicKey
	draftOn  *block.Tip       // the parent of the block that the core wants to propose; nil: none
	complete []*simBlock      // blocks above the ledger that this peer has
	checks   []raft.CheckBody // that wait for a block or for its parent
	pullAt   time.Time        // when the missing blocks are requested; zero: none is missing
}

// bodyTimeout is the time after which an orderer requests a proposed block that has not arrived, as in package dissemination.
const bodyTimeout = 300 * time.Millisecond

// fakeSignature stands for a signature. It depends on the block, since orderers compare signatures.
func fakeSignature(id block.ID) (s block.Signature) {
	copy(s[:], id[:])
	return s
}

func newOrderer(w *world, g *grapevine, seed uint64) *orderer {
	p := g.peer
	o := &orderer{peer: p, protocol: g, key: w.orderers.set.Orderers[p.number]}
	tip := p.tip
	if tip.Height == 0 {
		tip.ID = genesisID
	}
	state := w.orderers.states[p.number]
	o.core = raft.New(w.time(), raft.Config{
		Network: genesisID, Self: o.key, Seed: seed,
		Sign:   fakeSignature,
		Verify: func(_ block.PublicKey, id block.ID, s block.Signature) bool { return s == fakeSignature(id) },
		SealedBlock: func(height uint64) block.ID {
			switch {
			case height == 0:
				return genesisID
			case height <= p.tip.Height:
				return w.blocks[height-1].id
			}
			return block.ID{}
		},
	}, w.orderers.set, raft.Disk{State: state, Ledger: tip})
	for _, e := range state.Entries { // other peers may have lost these blocks
		if e.Header != nil && e.Header.Height > p.tip.Height {
			o.spread(w, w.blocksByID[e.Header.ID()])
		}
	}
	return o
}

// spread sends a proposed block to all peers.
func (o *orderer) spread(w *world, b *simBlock) {
	o.complete = append(o.complete, b)
	o.protocol.core.Propose(w.time(), b.header, proposedTxs(w, b))
	o.protocol.announced(w, b.id)
}

func (o *orderer) deadline() time.Time { return earliest(o.core.Deadline(), o.pullAt) }

func (o *orderer) tick(now time.Time) {
	if at := o.core.Deadline(); !at.IsZero() && !at.After(now) {
		o.core.Tick(now)
	}
	if o.pullAt.IsZero() || o.pullAt.After(now) {
		return
	}
	o.pullAt = now.Add(bodyTimeout)
	for _, f := range o.peer.flows {
		if f.to.isOrderer() {
			o.protocol.core.PullFrom(now, f.to.id)
		}
	}
}

// applyEffects carries out the core's pending effects, and says whether there were any.
func (o *orderer) applyEffects(w *world) bool {
	o.checkBodies(w)
	o.propose(w)
	list := o.core.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case raft.Send:
			m := &message.Ordering{Data: x.Msg.Bytes()}
			for _, to := range x.To {
				o.peer.send(w, w.orderers.peer(w, to), m.Lane(), int64(message.Size(m)), protocolMessage{m})
			}
		case raft.Persist:
			state := &w.orderers.states[o.peer.number]
			*state = state.With(x)
			o.core.Persisted(w.time())
		case raft.CheckBody:
			o.checks = append(o.checks, x)
		case raft.Draft:
			o.draftOn = &x.Parent
		case raft.Seal:
			w.blocksByID[x.ID].seal = x.Seal
			o.protocol.finality.OwnSeal(&message.Seal{Block: x.ID, Height: x.Height, Signatures: len(x.Seal.Signatures), Seal: x.Seal}, nil)
		case raft.Charge:
			w.charge(o.peer, w.orderers.peer(w, x.Peer), x.Why)
		case raft.Renew, raft.Frozen:
			panic(fmt.Sprintf("events: orderer %d: %T: cannot happen, since no orderer loses its state", o.peer.number, x))
		}
	}
	return len(list) > 0
}

// checkBodies answers the checks whose blocks have arrived, and whose parents are in the ledger.
func (o *orderer) checkBodies(w *world) {
	waiting := o.checks
	o.checks = nil
	for _, c := range waiting {
		h := &c.Header.Header
		id := h.ID()
		tip := o.peer.tip.Height
		switch {
		case h.Height <= tip && w.blocks[h.Height-1].id == id, h.Height == tip+1 && slices.Contains(o.complete, w.blocksByID[id]):
			o.core.BodyChecked(w.time(), h, true)
		case h.Height > tip: // otherwise another block is sealed at this height
			o.checks = append(o.checks, c)
		}
	}
	switch {
	case len(o.checks) == 0:
		o.pullAt = time.Time{}
	case o.pullAt.IsZero():
		o.pullAt = w.time().Add(bodyTimeout)
	}
}

// propose proposes the next planned block, if it is due and this orderer leads.
func (o *orderer) propose(w *world) {
	if !o.core.Leads() {
		o.draftOn = nil // the core asks again when it leads again
	}
	if o.draftOn == nil || o.draftOn.Height != o.peer.tip.Height || int(o.draftOn.Height) >= w.orderers.due {
		return
	}
	parent := *o.draftOn
	o.draftOn = nil
	h := block.SignedHeader{Header: block.Header{
		Version: block.HeaderVersion3, Genesis: genesisID, Height: parent.Height + 1, Parent: parent.ID,
		TimeNano: w.time().UnixNano(), TxCount: uint32(w.plan.TxCount(int(parent.Height))), Producer: o.key,
	}}
	b := w.newBlock(int(parent.Height), h.Height, o.peer.tip.ID)
	b.id, b.signed = h.Header.ID(), &h
	b.header = b.describe()
	if o.core.Propose(w.time(), h) {
		w.add(b)
		w.recorder.Proposed(w.time())
		o.spread(w, b)
	}
}

// appended tells the core that the ledger has a block.
func (o *orderer) appended(w *world, b *simBlock) {
	o.complete = slices.DeleteFunc(o.complete, func(other *simBlock) bool { return other.height <= b.height })
	o.core.Appended(w.time(), &b.signed.Header, b.seal)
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
		if s := p.driver.(*grapevine).orderer.core.Status(w.time()); s.Leads && s.Term > latest {
			leader, latest = i, s.Term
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
func (w *world) hasDueBlocks() bool { return w.orderers != nil && len(w.blocks) < w.orderers.due }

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
	msg, err := raft.Decode(m.Data)
	if err != nil {
		panic(fmt.Sprintf("events: orderer %d sent a malformed message: %v", from.number, err))
	}
	o.core.Receive(w.time(), from.driver.(*grapevine).orderer.key, msg)
}
