package events

import (
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/internal/p2p/penalty"
	"grapevine/ordering/raft"
)

// raftMember drives the core of ordering/raft.
type raftMember struct {
	*orderer
	core    *raft.Core
	draftOn *block.Tip       // the parent of the block that the core wants to propose; nil: none
	checks  []raft.CheckBody // that wait for a block or for its parent
}

func newRaftMember(w *world, o *orderer, seed uint64) *raftMember {
	p := o.peer
	state := w.orderers.raftStates[p.number]
	m := &raftMember{orderer: o, core: raft.New(w.time(), raft.Config{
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
	}, w.orderers.set, raft.Disk{State: state, Ledger: o.tip()})}
	for _, e := range state.Entries { // other peers may have lost these blocks
		if e.Header != nil && e.Header.Height > p.tip.Height {
			o.spread(w, w.blocksByID[e.Header.ID()])
		}
	}
	return m
}

func (m *raftMember) deadline() time.Time { return m.core.Deadline() }

func (m *raftMember) tick(now time.Time) {
	if deadline.Due(m.core.Deadline(), now) {
		m.core.Tick(now)
	}
}

func (m *raftMember) applyEffects(w *world) bool {
	m.checkBodies(w)
	m.propose(w)
	list := m.core.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case raft.Send:
			m.send(w, x.To, x.Msg.Bytes())
		case raft.Persist:
			state := &w.orderers.raftStates[m.peer.number]
			*state = state.With(x)
			m.core.Persisted(w.time())
		case raft.CheckBody:
			m.checks = append(m.checks, x)
		case raft.Draft:
			m.draftOn = &x.Parent
		case raft.Seal:
			m.seal(w, x.ID, x.Seal)
		case raft.Charge:
			w.charge(m.peer, w.orderers.peer(w, x.Peer), penalty.Invalid, x.Why)
		case raft.Renew, raft.Frozen:
			panic(fmt.Sprintf("events: orderer %d: %T: cannot happen, since no orderer loses its state", m.peer.number, x))
		}
	}
	return len(list) > 0
}

// checkBodies answers the checks whose blocks have arrived, and whose parents are in the ledger.
func (m *raftMember) checkBodies(w *world) {
	waiting := m.checks
	m.checks = nil
	var lacks []block.ID
	for _, c := range waiting {
		h := &c.Header.Header
		id := h.ID()
		tip := m.peer.tip.Height
		switch {
		case h.Height <= tip && w.blocks[h.Height-1].id == id, h.Height == tip+1 && slices.Contains(m.complete, w.blocksByID[id]):
			m.core.BodyChecked(w.time(), h, true)
		case h.Height > tip: // otherwise another block is sealed at this height
			m.checks, lacks = append(m.checks, c), append(lacks, id)
		}
	}
	m.setWanted(w, lacks)
}

// propose proposes the next block, if it is due and this orderer leads.
func (m *raftMember) propose(w *world) {
	if !m.core.Leads() {
		m.draftOn = nil // the core asks again when it leads again
	}
	if m.draftOn == nil || m.draftOn.Height != m.peer.tip.Height {
		return
	}
	if b := m.draft(w, nil); b != nil {
		if m.draftOn = nil; m.core.Propose(w.time(), *b.signed) {
			m.proposed(w, b)
		}
	}
}

func (m *raftMember) appended(w *world, b *simBlock) {
	m.core.Appended(w.time(), &b.signed.Header, b.seal)
}

func (m *raftMember) receive(w *world, from block.PublicKey, raw []byte) error {
	msg, err := raft.Decode(raw)
	if err == nil {
		m.core.Receive(w.time(), from, msg)
	}
	return err
}

func (m *raftMember) leadsIn(now time.Time) uint64 {
	if s := m.core.Status(now); s.Leads {
		return s.Term
	}
	return 0
}
