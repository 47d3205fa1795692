package raft

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
	rules "grapevine/chain"
	"grapevine/internal/test/testkit"
)

// recoverSet plays how administrators replace two of four orderers that they cannot reach. The two are not lost, but cut off, and
// return at any moment.
func recoverSet(seed uint64, off rule) *world {
	w := newWorld(seed, 6)
	w.off, w.maxUnsealed = off, 1+w.rng.Uint64N(3)
	first := w.sets[w.network]
	first.Orderers, first.Threshold = first.Orderers[:4], 3
	for _, p := range w.peers {
		p.start()
	}
	w.run(w.between(3*time.Second, 5*time.Second))
	w.links.side[0], w.links.side[1] = 1, 1
	w.run(w.between(0, time.Second))
	w.after(w.between(0, time.Second), func() { clear(w.links.side) })
	freeze := func(p *peer) {
		if w.chance(0.3) {
			p.crash()
			p.start()
		}
		p.core.Freeze(w.now)
		p.apply()
	}
	freeze(w.peers[2])
	freeze(w.peers[3])
	w.run(w.between(50*time.Millisecond, time.Second))
	freeze(w.peers[w.rng.IntN(4)]) // it answers again
	w.run(50 * time.Millisecond)
	w.replaceOrderers()
	w.run(time.Second)
	w.check.live()
	return w
}

// replaceOrderers has the administrators seal a block after the furthest log of the frozen orderers. Two new orderers replace
// those that are not frozen.
func (w *world) replaceOrderers() {
	a, b := w.peers[2], w.peers[3]
	best := a
	answer := func(f Frozen) *rules.Frozen {
		return &rules.Frozen{SignedHeight: f.Lock.Height, Term: f.Term, Index: f.Index}
	}
	if answer(a.frozen).IsBehind(answer(b.frozen)) {
		best = b
	}
	parent := best.disk.at(w, best.disk.height())
	if n := len(best.frozen.Blocks); n > 0 {
		parent = best.frozen.Blocks[n-1].Tip()
	}
	for _, p := range w.peers[2:] {
		if p.disk.height() > parent.Height {
			parent = p.disk.at(w, p.disk.height())
		}
	}
	h := &block.Header{Version: block.HeaderVersion3, Genesis: w.network, Height: parent.Height + 1, Parent: parent.ID, TimeNano: parent.TimeNano + 1, Closing: true}
	next := &Set{Threshold: 3, Start: h.Tip()}
	for _, p := range w.peers[2:] {
		next.Orderers = append(next.Orderers, p.key)
	}
	w.sets[h.ID()] = next
	w.check.headers[h.ID()] = h
	w.check.finalize(h.ID())
	for _, p := range w.peers {
		for _, below := range best.frozen.Blocks {
			p.take(&below.Header)
		}
		p.sealed = Lock{h.Height, h.ID()}
		p.take(h)
		p.apply()
	}
}

func TestAdministratorsReplaceOrderers(t *testing.T) {
	testkit.Slow(t)
	for seed := range *schedules {
		if w := recoverSet(seed, 0); w.check.failure != "" {
			t.Errorf("seed %d: %s", seed, w.check.failure)
		}
	}
}

// A faulty orderer gives a later term to a log that lacks a block with enough signatures. The administrators keep that block.
func TestRecoveryKeepsASignedBlock(t *testing.T) {
	w := newWorld(1, 6)
	first := w.sets[w.network]
	first.Orderers, first.Threshold = first.Orderers[:4], 3
	for _, p := range w.peers {
		p.start()
	}
	faulty, signer, misled := w.peers[0], w.peers[2], w.peers[3]
	w.links.side[misled.index], w.links.raftOnly = 1, true
	if !w.runUntil(10*time.Second, func() bool { return w.check.top == 1 }) {
		t.Fatal("no block has enough signatures")
	}
	faulty.crash()
	w.peers[1].crash()
	w.check.thief = faulty.index
	e := Entry{Index: 1, Term: 100}
	w.tell(faulty, misled, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(e.Term), Entries: []*raftpb.Entry{e.toRaft()}})
	w.run(100 * time.Millisecond)
	for _, p := range []*peer{signer, misled} {
		p.core.Freeze(w.now)
		p.apply()
	}
	w.run(100 * time.Millisecond)
	w.peers[0].start()
	w.peers[1].start()
	if w.replaceOrderers(); w.check.failure != "" || misled.frozen.Term != e.Term {
		t.Errorf("with a log of term %d: %s", misled.frozen.Term, w.check.failure)
	}
}

// A faulty orderer empties another orderer's log, and offers a rival. That orderer still gives the administrators the block that it has
// signed, since it may have a seal.
func TestFrozenOrdererReportsItsSignedBlock(t *testing.T) {
	w, leader := runningWorld(4)
	w.links.raftOnly = true // without signatures the next block is not sealed
	w.run(time.Second)
	faulty, victim := w.followers(leader)
	lock := victim.core.lock
	if lock.Height <= victim.disk.height() {
		t.Fatalf("the orderer has signed no unsealed block: %v", victim)
	}
	w.check.thief, w.links.side = faulty.index, []int{0, 1, 2, 3}
	w.emptyLog(faulty, victim)
	parent := victim.core.sealed
	rival := &block.SignedHeader{Header: block.Header{Version: block.HeaderVersion3, Height: lock.Height, Parent: parent.ID, TimeNano: parent.TimeNano + 1}}
	base, e := Base{Index: 1, Term: 100, Tip: parent}, Entry{Index: 2, Term: 100, Header: rival}
	w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: new(e.Term), Snapshot: base.snapshot(nil)})
	w.run(100 * time.Millisecond)
	victim.core.BodyChecked(w.now, &rival.Header, true)
	victim.take(&rival.Header)
	w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(e.Term), LogTerm: new(e.Term), Index: new(base.Index), Entries: []*raftpb.Entry{e.toRaft()}})
	w.run(100 * time.Millisecond)
	victim.core.Freeze(w.now)
	victim.apply()
	w.run(100 * time.Millisecond)
	if f := victim.frozen; f.Lock != lock || len(f.Blocks) != 1 || f.Blocks[0].ID() != lock.ID {
		t.Errorf("the orderer has signed block %s, and reports %d blocks without it", lock.ID.Short(), len(f.Blocks))
	}
}
