package raft

import (
	"testing"
	"time"
)

// runningWorld returns n orderers that have sealed blocks, and their leader.
func runningWorld(n int) (*world, *peer) {
	w := newWorld(1, n)
	for _, p := range w.peers {
		p.start()
	}
	w.run(5 * time.Second)
	return w, w.leader()
}

func (w *world) term() (term uint64) {
	for _, p := range w.peers {
		if p.core != nil {
			term = max(term, p.core.timer.role.term)
		}
	}
	return term
}

// A leader that proposes nothing while transactions wait is replaced within seconds, also if another orderer is down.
func TestIdleLeaderIsReplaced(t *testing.T) {
	for _, test := range []struct{ orderers, down int }{{2, 0}, {3, 0}, {4, 0}, {4, 1}, {7, 2}} {
		w, leader := runningWorld(test.orderers)
		for i := range test.down {
			w.peers[(leader.index+1+i)%test.orderers].crash()
		}
		leader.idle = true
		w.run(time.Second)
		for _, p := range w.peers {
			p.pending = true
		}
		height, term := w.check.top, w.term()
		if w.run(defaultMaxIdle - time.Second); w.term() != term {
			t.Errorf("%+v: the leader is replaced before its time", test)
		}
		if !w.runUntil(7*time.Second, func() bool { return w.check.top > height }) || w.term() != term+1 || w.check.failure != "" {
			t.Errorf("%+v: %d blocks after %d elections: %s", test, w.check.top-height, w.term()-term, w.check.failure)
		}
	}
}

// Transactions that wait cause no election while blocks are sealed, or if only one follower has them. If no leader does better,
// elections become rare.
func TestWaitingTransactionsCauseFewElections(t *testing.T) {
	for name, test := range map[string]struct {
		pools, mostElections uint64
		idle                 bool
		duration             time.Duration
	}{
		"overload":            {pools: 4, duration: 30 * time.Second},
		"one pool":            {pools: 1, idle: true, duration: 5 * time.Minute},
		"no leader is better": {pools: 4, idle: true, duration: 10 * time.Minute, mostElections: 7},
	} {
		w, leader := runningWorld(4)
		for i := range w.peers {
			p := w.peers[(leader.index+1+i)%4]
			p.idle, p.pending = test.idle, uint64(i) < test.pools
		}
		term := w.term()
		w.run(test.duration)
		if elections := w.term() - term; elections > test.mostElections || w.leader() == nil || w.check.failure != "" {
			t.Errorf("%s: %d elections, want at most %d: %s", name, elections, test.mostElections, w.check.failure)
		}
	}
}

// An orderer that cannot check blocks hands over, and is not elected again.
func TestOrdererThatCannotCheckDoesNotLead(t *testing.T) {
	w, first := runningWorld(4)
	first.cannotCheck = true
	for range 8 {
		w.run(3 * time.Second)
		leader := w.leader()
		if leader == nil || leader == first {
			t.Fatalf("the leader is %v", leader)
		}
		leader.crash()
		w.run(3 * time.Second)
		leader.start()
	}
}
