package raft

import (
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// TestCheckerFindsViolations switches off one safety rule at a time. Some schedule must then violate what the checker
// checks, and the same schedules must be fine with the rule.
func TestCheckerFindsViolations(t *testing.T) {
	testkit.Slow(t)
	schedules := func(s schedule) func(uint64, rule) *world {
		return func(seed uint64, off rule) *world {
			s.seed, s.off = seed, off
			return s.play()
		}
	}
	for name, test := range map[string]struct {
		off       rule
		play      func(seed uint64, off rule) *world
		violation string
		first     uint64 // of the seeds, as earlier ones take long and show nothing
	}{
		"votes are sent before they are synced":          {syncBeforeAnswer, schedules(schedule{orderers: 3, crashes: 0.05}), "", 200},
		"uncommitted blocks are signed":                  {signCommitted, schedules(schedule{orderers: 4}), "doubts its log", 60},
		"blocks on two branches are signed":              {signOneBranch, forgetfulRaft, "two sealed blocks", 0},
		"blocks are signed before the lock is synced":    {signAfterSync, forgetfulRaft, "two sealed blocks", 0},
		"Raft sees appends without their blocks":         {bodyBeforeRaft, schedules(schedule{orderers: 4}), "does not reach", 40},
		"a leader proposes on top of uncommitted ones":   {proposeWhenCommitted, schedules(schedule{orderers: 4}), "does not follow", 0},
		"a leader proposes after a closing block":        {endAtClosingBlock, schedules(schedule{orderers: 4, closing: 0.1}), "does not follow", 55},
		"an orderer goes on after it has lost its state": {newLifeAfterLoss, schedules(schedule{orderers: 3, restores: true, losses: true}), "", 245},
		"a frozen orderer signs":                         {signNothingWhenFrozen, recoverSet, "two sealed blocks", 150},
		"Raft commits by a majority below the threshold": {commitByThreshold, schedules(schedule{orderers: 5, thief: true}), "does not reach", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const limit = 1000
			for seed := test.first; seed < test.first+limit; seed++ {
				if w := test.play(seed, 0); w.check.failure != "" {
					t.Fatalf("seed %d, with the rule: %s", seed, w.check.failure)
				}
				if w := test.play(seed, test.off); w.check.failure != "" && strings.Contains(w.check.failure, test.violation) {
					t.Logf("schedule %d: %s", seed, w.check.failure)
					return
				}
			}
			t.Errorf("no violation %q in %d schedules", test.violation, limit)
		})
	}
}

// With fewer signatures than by default, a thief can fork the chain, and so it can with three orderers.
func TestThiefForksLowThresholds(t *testing.T) {
	for _, s := range []schedule{{orderers: 3}, {orderers: 5, threshold: 3}} {
		s.thief, s.crashes = true, 0.05
		for s.seed = range 1000 {
			if w := s.play(); strings.Contains(w.check.failure, "two sealed blocks") {
				t.Logf("%+v: %s", s, w.check.failure)
				break
			}
		}
		if s.seed == 999 {
			t.Errorf("%d orderers: no fork", s.orderers)
		}
	}
}

// forgetfulRaft plays the worst that a fault in Raft could do: all orderers end as soon as enough of them have signed a
// block, before a ledger has it, and Raft has forgotten the block.
func forgetfulRaft(seed uint64, off rule) *world {
	w := newWorld(seed, 4)
	w.off, w.amnesia, w.maxUnsealed = off, true, 3
	for _, p := range w.peers {
		p.start()
	}
	w.run(5 * time.Second)
	for w.check.top <= w.peers[0].disk.height() {
		w.step()
	}
	for _, p := range w.peers {
		p.crash()
	}
	w.links.raftOnly = true
	w.run(time.Second)
	for _, p := range w.peers {
		p.start()
	}
	w.run(10 * time.Second)
	return w
}
