package raft

import (
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

const (
	// maxChecked is the maximum number of results of body checks, and of entries in merged appends.
	maxChecked = 256
	// maxQueued is the maximum number of appends and snapshots that wait for a write. The leader sends lost ones again.
	maxQueued = 32
)

// gate holds back an append until this orderer has compared it with its log, and has checked the blocks of its entries. If Raft
// saw the append before, the entries could be committed, or have to be repeated by later leaders, while their blocks are lost.
type gate struct {
	// queue has the appends and snapshots that wait until the library's whole log is in Core.log.
	queue   []*raftpb.Message
	held    *raftpb.Message       // nil: none
	heardAt time.Time             // when the sender of held last acted as the leader of its term
	missing map[block.ID]struct{} // blocks of held that have not been checked
	valid   map[block.ID]uint64   // heights of valid blocks that may not be in the log yet
	stored  map[block.ID]uint64   // heights of the blocks that the log had at the start, until they are checked again
	// refused is a leader that has proposed an invalid block. Its messages of that term are ignored, so that the others elect
	// another leader.
	refused claim
	// disputed is a leader whose log contradicts this one. Its later appends may seem to fit, and are refused too.
	disputed claim
	// emptyEntries is the number of entries without a block that were admitted since the last call of expire.
	emptyEntries int
}

// claim is an orderer's claim to lead a term.
type claim struct{ from, term uint64 }

func claimOf(m *raftpb.Message) claim { return claim{m.GetFrom(), m.GetTerm()} }

func newGate() gate { return gate{valid: map[block.ID]uint64{}, stored: map[block.ID]uint64{}} }

// forget deletes the results for blocks up to a height.
func (g *gate) forget(height uint64) {
	isSealed := func(_ block.ID, h uint64) bool { return h <= height }
	maps.DeleteFunc(g.valid, isSealed)
	maps.DeleteFunc(g.stored, isSealed)
}

// checkStored asks for a check of the unsigned blocks in the log at the start, since an earlier release may have stored an invalid one.
func (c *Core) checkStored() {
	if c.node == nil {
		return
	}
	for _, e := range c.log.decoded(c.log.last()) {
		if h := e.Header; h != nil && h.Height > c.lock.Height {
			c.gate.stored[h.ID()] = h.Height
			c.add(CheckBody{Header: *h, Leader: h.Producer})
		}
	}
}

// hasChecked reports whether no committed block waits for the check of checkStored.
func (g *gate) hasChecked(c *chain) bool {
	for id, height := range g.stored {
		if b, _ := c.at(height); b.ID == id {
			return false
		}
	}
	return true
}

// expire drops the held append if its sender has been silent since a time.
func (g *gate) expire(since time.Time) {
	if g.heardAt.Before(since) {
		g.held = nil
	}
	g.emptyEntries = 0
}

// admitNext handles the first message in the queue, and reports whether there was one. The library must have nothing ready.
func (c *Core) admitNext(now time.Time) bool {
	g := &c.gate
	if len(g.queue) == 0 {
		return false
	}
	m := g.queue[0]
	g.queue = slices.Delete(g.queue, 0, 1)
	switch {
	case m.GetTerm() < c.timer.role.term:
		c.step(now, m) // the answer tells the sender of the later term
	case c.timer.role.isRival(m):
	case m.GetType() == raftpb.MsgSnap:
		c.admitSnapshot(now, m)
	default:
		c.admitAppend(now, m)
	}
	return true
}

// admitSnapshot passes a snapshot to the library if the ledger has reached it. Otherwise the leader sends it again.
func (c *Core) admitSnapshot(now time.Time, m *raftpb.Message) {
	base := baseOf(m.GetSnapshot())
	switch {
	case base.Tip.Height > c.sealed.Height || base.Tip.TimeNano > c.sealed.TimeNano || sealedOther(c.sealed, base.Tip.Height, base.Tip.ID):
	case c.log.contradicts(base.Index, base.Term):
		c.doubt(now, dropLog, "the leader's snapshot contradicts committed entry %d", base.Index)
	default:
		m.Snapshot = base.snapshot(c.log.members())
		c.step(now, m)
	}
}

// admitAppend passes an append to the library, or holds it back and asks for its blocks, or drops it.
func (c *Core) admitAppend(now time.Time, m *raftpb.Message) {
	g := &c.gate
	if g.held != nil && claimOf(g.held) == claimOf(m) && m.GetIndex() > g.held.GetIndex() {
		m = g.continued(m)
	}
	unsealed, ok := c.screen(now, m)
	if !ok {
		return
	}
	missing := map[block.ID]struct{}{}
	for _, h := range unsealed {
		id := h.ID()
		if _, valid := g.valid[id]; valid || c.cfg.off.has(bodyBeforeRaft) {
			continue
		}
		missing[id] = struct{}{}
		if !c.holdsBackFor(id) || g.held.GetFrom() != m.GetFrom() {
			c.add(CheckBody{Header: *h, Leader: c.set.Orderers[fromRaftID(m.GetFrom())]})
		}
	}
	if len(missing) > 0 {
		g.held, g.missing, g.heardAt = m, missing, now
		return
	}
	g.held = nil
	c.step(now, m)
}

// continued returns the append that is held back together with a later one of the same leader. If the later one does not
// follow directly, its entries are left out: the leader sends them again.
func (g *gate) continued(next *raftpb.Message) *raftpb.Message {
	h := g.held
	m := &raftpb.Message{
		Type: h.Type, From: h.From, To: h.To, Term: h.Term, LogTerm: h.LogTerm, Index: h.Index,
		Commit: new(max(h.GetCommit(), next.GetCommit())), Entries: h.GetEntries(),
	}
	follows := next.GetIndex() == h.GetIndex()+uint64(len(h.GetEntries()))
	if follows && len(h.GetEntries())+len(next.GetEntries()) <= maxChecked {
		m.Entries = slices.Concat(h.GetEntries(), next.GetEntries())
	}
	return m
}

// Awaits reports whether the core still needs the answer to CheckBody for a block. If not, the driver may end the check.
func (c *Core) Awaits(id block.ID) bool {
	return c.holdsBackFor(id) || (c.gate.stored[id] != 0 && c.node != nil)
}

// holdsBackFor reports whether an append waits for the check of a block.
func (c *Core) holdsBackFor(id block.ID) bool {
	_, missing := c.gate.missing[id]
	return missing && c.gate.held != nil && c.node != nil
}

// BodyDropped tells the core that the driver has deleted a checked block, which is neither in the log nor signed. The core asks for
// another check if it needs the block.
func (c *Core) BodyDropped(id block.ID) {
	delete(c.gate.valid, id)
	delete(c.repairs.signed, id)
}

// BodyChecked is the answer to CheckBody. An invalid block is one that no honest orderer proposes.
func (c *Core) BodyChecked(now time.Time, h *block.Header, valid bool) {
	defer c.finish(now)
	g, id := &c.gate, h.ID()
	if valid && h.Height > c.sealed.Height {
		if len(g.valid) >= maxChecked {
			clear(g.valid)
		}
		g.valid[id] = h.Height
	}
	if g.stored[id] != 0 {
		if delete(g.stored, id); !valid {
			c.repairs.schedule(dropLog, "the log has block %s at height %d, which is invalid", id.Short(), h.Height)
		}
		c.flush(now)
	}
	if !c.holdsBackFor(id) {
		return
	}
	if !valid {
		// A leader repeats the blocks of earlier leaders. Their times may have been acceptable by its clock.
		if leader := c.set.Orderers[fromRaftID(g.held.GetFrom())]; leader == h.Producer {
			c.add(Charge{leader, "an invalid block"})
		}
		g.refused, g.held = claimOf(g.held), nil
		return
	}
	delete(g.missing, id)
	if len(g.missing) == 0 {
		g.queue, g.held = slices.Insert(g.queue, 0, g.held), nil // the log may have changed meanwhile
		c.flush(now)
	}
}
