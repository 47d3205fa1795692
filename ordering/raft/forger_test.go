package raft

import (
	"flag"
	"math"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

var firstForgery = flag.Uint64("first-forgery", 0, "the seed of the first schedule with forged messages")

// forger is a faulty orderer that constructs messages. It reads the others' logs, so that its messages fit them.
type forger struct {
	*peer
	blocks []*block.Header // its own valid blocks
}

func pick[T any](w *world, values ...T) T { return values[w.rng.IntN(len(values))] }

// block returns a new block on a parent, or any earlier block.
func (f *forger) block(to *peer, parent block.Tip) *block.SignedHeader {
	w := f.w
	switch set := w.sets[parent.ID]; {
	case w.chance(0.15) && len(f.blocks) > 0:
		return &block.SignedHeader{Header: *pick(w, f.blocks...)}
	case w.chance(0.1) && to.disk.height() > 0:
		return &block.SignedHeader{Header: *pick(w, to.disk.ledger...)}
	case w.chance(0.1) || set == nil: // nobody has its body
		height := pick(w, 0, 1, parent.Height, parent.Height+1, parent.Height+2, to.disk.height()-1, 1<<40, math.MaxUint64)
		return &block.SignedHeader{Header: block.Header{
			Version: block.HeaderVersion3, Height: height, Parent: parent.ID, TimeNano: parent.TimeNano + 1, Producer: f.key, Closing: w.chance(0.3),
		}}
	}
	parent.TimeNano = 0 // a forged snapshot may have given the log another time than the ledgers have
	if known := w.check.headers[parent.ID]; known != nil {
		parent = known.Tip()
	}
	w.counter++
	h := &block.Header{
		Version: block.HeaderVersion3, Genesis: w.network, Height: parent.Height + 1, Parent: parent.ID,
		TimeNano: parent.TimeNano + 1, TxCount: uint32(w.counter), Producer: f.key,
	}
	w.sets[h.ID()], f.blocks = w.sets[parent.ID], append(f.blocks, h)
	for _, p := range w.peers {
		p.take(h)
	}
	return &block.SignedHeader{Header: *h}
}

// message returns a Raft message for another orderer.
func (f *forger) message(to *peer) *raftpb.Message {
	w, log, term := f.w, to.core.log, to.core.timer.role.term
	number := func(near uint64) uint64 {
		if w.chance(0.7) {
			return near
		}
		return pick(w, 0, 1, near-1, near+1, near+1000, 1<<63, math.MaxUint64)
	}
	index := pick(w, log.last(), log.last(), log.hard.GetCommit(), log.base.Index)
	logTerm, _ := log.Term(index)
	tip, _ := log.tipAt(index)
	m := &raftpb.Message{
		Type:    pick(w, raftpb.MsgApp, raftpb.MsgApp, raftpb.MsgSnap, pick(w, raftTypes[1:]...)).Enum(),
		Term:    new(number(pick(w, term, term+1, term+1, term+2, to.core.maxTerm(w.now)))),
		LogTerm: new(number(logTerm)), Index: new(number(index)), Commit: new(number(index + w.rng.Uint64N(4))),
		RejectHint: new(number(index)), Reject: new(w.chance(0.3)), Context: pick(w, nil, []byte(transferContext)),
	}
	switch m.GetType() {
	case raftpb.MsgSnap:
		base := Base{Index: number(index + w.rng.Uint64N(3)), Term: number(pick(w, logTerm, m.GetTerm())), Tip: to.disk.at(w, w.rng.Uint64N(to.disk.height()+1))}
		base.Tip.TimeNano = int64(number(uint64(base.Tip.TimeNano)))
		m.Snapshot = base.snapshot(nil)
	case raftpb.MsgApp:
		for range w.rng.IntN(4) {
			logTerm = pick(w, logTerm, min(logTerm+1, m.GetTerm()), m.GetTerm())
			e := Entry{Term: logTerm}
			if w.chance(0.5) {
				e.Header = f.block(to, pick(w, tip, tip, to.core.sealed))
				tip = e.Header.Tip()
			}
			m.Entries = append(m.Entries, e.toRaft())
		}
	}
	return m
}

// send sends a forged message to one orderer, or to several.
func (f *forger) send() {
	w, honest := f.w, f.w.peers[:f.index]
	to := pick(w, honest...)
	if to.core == nil || to.core.node == nil {
		return
	}
	m := &Message{group: to.core.set.Start.ID, raft: f.message(to)}
	if lock := to.core.lock; w.chance(0.1) && lock.Height > 0 {
		m = &Message{group: m.group, signature: &signature{Lock: lock, signature: fakeSignature(f.key, lock.ID)}}
	}
	for _, p := range honest {
		if decoded, err := Decode(m.Bytes()); err == nil && p.core != nil && (p == to || w.chance(0.3)) {
			p.core.Receive(w.now, f.key, decoded)
			p.apply()
		}
	}
}

// forge plays a faulty orderer that takes part, forges messages, and is then switched off.
func forge(seed uint64) *world {
	w := newWorld(seed, pick(newWorld(seed, 0), 4, 4, 4, 5, 7))
	w.maxUnsealed, w.slowDisk = 1, 0.02
	f := &forger{peer: w.peers[len(w.peers)-1]}
	for _, p := range w.peers {
		p.prunes = w.chance(0.5)
		p.start()
	}
	w.run(w.between(0, 4*time.Second))
	w.check.thief = f.index
	pause := pick(w, time.Millisecond, 50*time.Millisecond, time.Second)
	for range pick(w, 2, 10, 60) {
		f.send()
		w.run(w.between(0, pause))
		if p := pick(w, w.peers...); w.chance(0.02) {
			p.crash()
			p.start()
		}
	}
	f.crash()
	return w
}

// signedDifferentBlocks reports whether the orderers that are up have signed different blocks above the longest ledger.
func (w *world) signedDifferentBlocks() bool {
	locks, sealed := map[Lock]bool{}, uint64(0)
	for _, p := range w.peers {
		if p.core != nil {
			sealed = max(sealed, p.disk.height())
		}
	}
	for _, p := range w.peers {
		if p.core != nil && p.core.lock.Height == sealed+1 {
			locks[p.core.lock] = true
		}
	}
	return len(locks) > 1
}

// A faulty orderer that forges messages cannot fork the chain, halt another orderer, make the library panic, or have an honest orderer
// penalized. When it is switched off the others continue, unless it has had them sign different blocks at one height.
func TestForgerHarmEndsWithIt(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	count, blocked, repaired := 2**schedules, uint64(0), 0
	for seed := *firstForgery; seed < *firstForgery+count; seed++ {
		w := forge(seed)
		w.run(time.Second)
		height := w.check.top
		if !w.runUntil(20*time.Second, func() bool { return w.check.top > height+1 }) && w.signedDifferentBlocks() && w.check.failure == "" {
			blocked++
			continue
		}
		if w.check.live(); w.check.failure != "" {
			t.Errorf("seed %d: %s", seed, w.check.failure)
		}
		for _, p := range w.peers[:len(w.peers)-1] {
			if why := p.core.repairs.last; why != "" {
				repaired++
				if !strings.HasPrefix(why, "the l") && !strings.HasPrefix(why, "Raft has committed") {
					t.Errorf("seed %d: the library has panicked: %s", seed, why)
				}
			}
		}
	}
	t.Logf("%d schedules: %d ended with different signed blocks, and %d logs were repaired", count, blocked, repaired)
	if blocked > count/10 || repaired == 0 {
		t.Error("the schedules do not show what they are meant to")
	}
}
