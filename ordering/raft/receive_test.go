package raft

import (
	"math"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

// tell passes a message from one orderer to another.
func (w *world) tell(from, to *peer, m *raftpb.Message) {
	to.core.Receive(w.now, from.key, &Message{group: to.core.set.Start.ID, raft: m})
	to.apply()
}

// followers returns the orderers after the leader.
func (w *world) followers(leader *peer) (a, b *peer) {
	return w.peers[(leader.index+1)%len(w.peers)], w.peers[(leader.index+2)%len(w.peers)]
}

// A follower cannot act for the leader of its term, and cannot use up the terms.
func TestFollowerCannotActAsTheLeader(t *testing.T) {
	w, leader := runningWorld(4)
	faulty, victim := w.followers(leader)
	term := w.term()
	last := victim.core.log.last()
	tip, _ := victim.core.log.tipAt(last)
	e := Entry{Index: last + 1, Term: term, Header: &block.SignedHeader{Header: block.Header{
		Version: block.HeaderVersion3, Height: tip.Height + 1, Parent: tip.ID, TimeNano: tip.TimeNano + 1,
	}}}
	for _, m := range []*raftpb.Message{
		{Type: raftpb.MsgTimeoutNow.Enum(), Term: new(term)},
		{Type: raftpb.MsgHeartbeat.Enum(), Term: new(term)},
		{Type: raftpb.MsgHeartbeat.Enum(), Term: new(uint64(math.MaxUint64))},
		{Type: raftpb.MsgApp.Enum(), Term: new(term), LogTerm: new(term), Index: new(last), Entries: []*raftpb.Entry{e.toRaft()}},
	} {
		w.tell(faulty, victim, m)
		if s := victim.core.Status(w.now); s.Term != term || s.Leader != leader.key || victim.core.Awaits(e.Header.ID()) {
			t.Errorf("after %v the status is %+v", m, s)
		}
	}
}

// A halted orderer keeps its lock on the disk, and --reset-lock keeps it too. If it has no reason to doubt the lock, it can be frozen.
func TestHaltKeepsTheLock(t *testing.T) {
	for _, oldCopy := range []bool{false, true} {
		w, _ := runningWorld(4)
		w.copies, w.links.raftOnly = []disk{}, true // without signatures the next block is not sealed
		w.run(time.Second)
		p := w.peers[3]
		lock := p.core.lock
		if lock.Height <= p.disk.height() {
			t.Fatalf("the orderer has signed no unsealed block: %v", p)
		}
		if oldCopy {
			p.core.recognizeOldCopy(1)
		} else {
			p.core.log = nil
		}
		w.run(time.Second)
		p.core.Freeze(w.now)
		p.apply()
		w.run(time.Second)
		if s := p.disk.state; !s.Outside || s.Group != w.network || s.Lock != lock || s.Frozen == oldCopy {
			t.Errorf("old copy: %t; the state is %+v, and the lock was %+v", oldCopy, s, lock)
		}
		if !oldCopy {
			if p.frozen.Lock != lock || len(p.frozen.Blocks) != 1 {
				t.Errorf("the answer to Freeze is %+v", p.frozen)
			}
			continue
		}
		p.crash()
		p.disk.state = p.disk.state.Reset(block.Tip{ID: w.network})
		if p.start(); p.core.lock != lock || p.core.halted != "" {
			t.Errorf("after the reset the lock is %+v, want %+v: %v", p.core.lock, lock, p)
		}
	}
}

// An append never has blocks with a gap between them, for which its receiver would penalize the leader.
func TestAppendEndsAtAGap(t *testing.T) {
	w, leader := runningWorld(4)
	var entries []*raftpb.Entry
	for i, height := range []int{1, 2, 5} {
		e := Entry{Index: uint64(i + 1), Term: 1, Header: &block.SignedHeader{Header: *leader.disk.ledger[height]}}
		entries = append(entries, e.toRaft())
	}
	to, _ := w.followers(leader)
	leader.core.sendRaft(&raftpb.Message{Type: raftpb.MsgApp.Enum(), To: new(raftID(to.index)), Term: new(uint64(1)), Entries: entries})
	if m, err := Decode(leader.core.Effects()[0].(Send).Msg.Bytes()); err != nil || len(m.raft.Entries) != 2 {
		t.Errorf("the append is %+v, %v", m, err)
	}
}
