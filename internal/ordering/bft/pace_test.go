package bft

import (
	"testing"
	"time"

	"grapevine/block"
)

// followerAfter returns a follower whose ledger has just appended a block of some size.
func followerAfter(bytes uint32) *follower {
	f := newFollower()
	f.instance.bodies[f.parent.ID] = &block.Header{BodySize: bytes}
	f.appendBlock(0)
	return f
}

func TestAProposalGetsTwoTimeoutsUnderHeavyLoad(t *testing.T) {
	for name, c := range map[string]struct {
		lastBlock  uint32
		isProposed bool
		want       time.Duration
	}{
		"light load":    {1000, true, time.Second},
		"heavy load":    {1 << 20, true, 2 * time.Second},
		"a dead leader": {1 << 20, false, time.Second},
	} {
		f := followerAfter(c.lastBlock)
		if c.isProposed {
			f.Receive(f.parent.Producer, &Message{Vote: Vote{Kind: Propose, Height: f.height, Parent: f.parent.ID, Block: block.ID{7}}})
		}

		start := f.time
		for !f.hasComplained() {
			f.time = f.Deadline()
			f.Step(f.time)
		}
		if got := f.time.Sub(start); got != c.want {
			t.Errorf("%s: the follower waits %v, want %v", name, got, c.want)
		}
	}
}

func TestQuickBlocksExcuseNoFailureUnderHeavyLoad(t *testing.T) {
	for after, want := range map[time.Duration]time.Duration{0: 2 * time.Second, loadLasts: time.Second} {
		f := followerAfter(1 << 20)
		now := f.time.Add(after)
		f.noteFailure(now, 0)
		f.noteCommit(now, time.Millisecond)
		f.noteFailure(now, 1)
		if got := f.Timeout(); got != want {
			t.Errorf("%v after a large block the time-out is %v, want %v", after, got, want)
		}
	}
}
