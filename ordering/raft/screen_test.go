package raft

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

// emptyLog has a faulty orderer contradict the log of another one, until that one has emptied the log.
func (w *world) emptyLog(faulty, victim *peer) {
	term := victim.core.timer.role.term + 1
	for victim.core.log.last() > 0 {
		w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(term), LogTerm: new(term), Index: new(uint64(1))})
		w.run(100 * time.Millisecond)
	}
	w.run(100 * time.Millisecond)
}

// A faulty orderer puts a block into the others' logs, at a height that some of them have pruned. They continue when it is switched off.
func TestForgedBlockAtAPrunedHeight(t *testing.T) {
	for name, test := range map[string]struct {
		pruned            int
		closing, snapshot bool
	}{
		"closing block":            {pruned: 3, closing: true},
		"block, one has pruned":    {pruned: 1},
		"snapshot, one has pruned": {pruned: 1, snapshot: true},
		"block, nobody has pruned": {},
		"block, all have pruned":   {pruned: 3},
	} {
		w, _ := runningWorld(4)
		for _, p := range w.peers {
			p.idle = true
		}
		w.run(time.Second)
		faulty, honest := w.peers[3], w.peers[:3]
		faulty.crash()
		w.check.thief, w.links.side = faulty.index, []int{0, 1, 2, 3}
		forged := &block.SignedHeader{Header: block.Header{Version: block.HeaderVersion3, Height: 5, Parent: block.ID{9}, TimeNano: 1, Closing: test.closing}}
		for i, p := range honest {
			p.prunes = i < test.pruned
			w.emptyLog(faulty, p)
			e := Entry{Index: 1, Term: 100, Header: forged}
			m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(e.Term), Commit: new(e.Index), Entries: []*raftpb.Entry{e.toRaft()}}
			if base := (Base{Index: e.Index, Term: e.Term, Tip: forged.Tip()}); test.snapshot {
				m = &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: new(e.Term), Snapshot: base.snapshot(nil)}
			}
			w.tell(faulty, p, m)
		}
		clear(w.links.side)
		for _, p := range honest {
			p.idle, p.pending = false, true
		}
		if w.check.live(); w.check.failure != "" {
			t.Errorf("%s: %s", name, w.check.failure)
		}
	}
}

// A faulty orderer fills a log with blocks below the ledger's tip, whose times are far ahead. The others accept the snapshot of that log.
func TestForgedTimesInACompactedLog(t *testing.T) {
	w, leader := runningWorld(4)
	faulty, victim := w.followers(leader)
	w.links.side[victim.index] = 1
	w.run(time.Second) // the victim compacts its log when it gets these blocks
	faulty.crash()
	w.check.thief = faulty.index
	w.emptyLog(faulty, victim)
	entries := 2 * uint64(victim.core.cfg.KeepEntries)
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(uint64(100)), Commit: new(entries)}
	tip := block.Tip{Height: 4, ID: block.ID{9}, TimeNano: w.now.AddDate(100, 0, 0).UnixNano()}
	for i := range entries {
		h := &block.SignedHeader{Header: block.Header{Version: block.HeaderVersion3, Height: tip.Height + 1, Parent: tip.ID, TimeNano: tip.TimeNano + 1}}
		m.Entries, tip = append(m.Entries, (&Entry{Index: i + 1, Term: m.GetTerm(), Header: h}).toRaft()), h.Tip()
	}
	w.tell(faulty, victim, m)
	w.run(100 * time.Millisecond)
	clear(w.links.side)
	if !w.runUntil(time.Second, func() bool { return victim.core.log.base.Term == m.GetTerm() }) {
		t.Fatal("the victim has not compacted the forged entries")
	}
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// A faulty orderer sends a snapshot that has the index and the term of an unsealed block's entry, but ends below that block. Its receiver
// seems to have the entry, and the others need its signature.
func TestForgedSnapshotHidesABlock(t *testing.T) {
	w, leader := runningWorld(4)
	faulty, _ := w.followers(leader)
	faulty.crash()

	// A snapshot's index may exceed its number of blocks by its term, which the faulty orderer raises.
	w.tell(faulty, leader, &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Term: new(uint64(100))})
	w.run(5 * time.Second)
	leader = w.leader()
	leader.idle = true
	w.run(time.Second)

	victim := w.peers[slices.IndexFunc(w.peers, func(p *peer) bool { return p != leader && p != faulty })]
	w.check.thief, w.links.side[victim.index] = faulty.index, 1
	leader.idle = false
	leader.propose(leader.core.sealed)
	w.run(500 * time.Millisecond)

	log := leader.core.log
	hidden := fromRaft(log.entry(log.last()))
	if hidden.Index <= victim.core.log.last() || hidden.Header == nil {
		t.Fatal("the leader has no block that the victim lacks")
	}
	base := Base{Index: hidden.Index, Term: hidden.Term, Tip: victim.core.sealed}
	w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: new(hidden.Term + 1), Snapshot: base.snapshot(nil)})
	w.run(100 * time.Millisecond)
	if victim.core.log.base != base {
		t.Fatal("the victim has not taken the snapshot")
	}

	clear(w.links.side)
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// clog has a faulty orderer add entries without a block to the log of another one, for a minute.
func (w *world) clog(faulty, victim *peer) {
	for range 120 {
		log, term := victim.core.log, victim.core.timer.role.term
		logTerm, _ := log.Term(log.last())
		m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(term + maxEmptyEntries), LogTerm: new(logTerm), Index: new(log.last()), Commit: new(log.last())}
		for i := range uint64(maxEmptyEntries) {
			m.Entries = append(m.Entries, (&Entry{Index: log.last() + 1 + i, Term: term + 1 + i}).toRaft())
		}
		w.tell(faulty, victim, m)
		w.run(500 * time.Millisecond)
	}
}

// support has a faulty orderer vote for another one of three, and confirm its entries until a condition holds.
func (w *world) support(faulty, victim *peer, holds func() bool) bool {
	return w.runUntil(5*time.Second, func() bool {
		if holds() {
			return true
		}
		term := victim.core.timer.role.term
		w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgPreVoteResp.Enum(), Term: new(term + 1)})
		w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgVoteResp.Enum(), Term: new(term)})
		w.tell(faulty, victim, &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Term: new(term), Index: new(victim.core.log.last())})
		return holds()
	})
}

// A faulty orderer fills the log of another one with entries that have no block. The others could take them only slowly, and continue
// without them.
func TestEmptyEntriesDoNotOutlastTheirSender(t *testing.T) {
	for name, test := range map[string]struct {
		orderers     int
		supportUntil func(*Core) bool
	}{
		"no leader":                         {4, nil},
		"leader that has committed its log": {3, func(c *Core) bool { return c.lead.ready }},
		"leader that has signed a block":    {3, func(c *Core) bool { return c.lead.ready && c.lock.Height > c.sealed.Height }},
	} {
		w, leader := runningWorld(test.orderers)
		for _, p := range w.peers {
			p.idle = test.supportUntil != nil
		}
		w.run(time.Second)
		faulty, victim := w.followers(leader)
		faulty.crash()
		w.check.thief, w.links.side[victim.index] = faulty.index, 1
		w.clog(faulty, victim)
		for _, p := range w.peers {
			p.idle = false
		}
		if test.supportUntil != nil && !w.support(faulty, victim, func() bool { return test.supportUntil(victim.core) }) {
			t.Fatalf("%s: %v", name, victim)
		}
		clear(w.links.side)
		height, entries := w.check.top, victim.core.log.last()
		if !w.runUntil(20*time.Second, func() bool { return w.check.top > height+1 }) || entries < 5000 || w.check.failure != "" {
			t.Errorf("%s: %d blocks after %d entries: %s", name, w.check.top-height, entries, w.check.failure)
		}
	}
}
