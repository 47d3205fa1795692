package bft

import (
	"testing"
	"time"

	"grapevine/block"
)

// The incumbent leads no round above 0. If it has a transaction that the others refuse, its wishes and those of a faulty orderer raise the
// round of an idle chain. That must not prolong the wait of the next transaction. The time-out still grows while an orderer is busy.
func TestRoundsOfAnIdleChainDoNotRaiseTheTimeout(t *testing.T) {
	keys, parent, now := []block.PublicKey{{1}, {2}, {3}, {4}}, block.Tip{ID: block.ID{9}}, time.Unix(1e9, 0)
	cfg := Config{Self: keys[2], Timeout: time.Second, Sign: func(v *Vote) block.Signature { return signature(2, v) }}
	c := New(now, cfg, Set{Start: parent.ID, Orderers: keys}, Parent{Tip: parent}, &State{})
	raise := func(to uint32) {
		for round := c.Round() + 1; round <= to; round++ {
			for _, key := range keys[:2] { // the incumbent, and the faulty orderer
				c.Receive(key, &Message{Vote: Vote{Kind: Wish, Height: 1, Round: round}})
			}
			c.Step(now)
		}
	}
	checkWait := func(want time.Duration) {
		t.Helper()
		start := now
		for c.term.wishes[c.self] == c.Round() {
			now = c.Deadline()
			c.Step(now)
		}
		if got := now.Sub(start); got != want {
			t.Errorf("in round %d the orderer waits %v for a silent leader, want %v", c.Round(), got, want)
		}
	}
	raise(16)
	c.SetPending(Pending{block.ID{1}, now})
	c.Step(now)
	checkWait(time.Second)
	raise(18) // round 17 takes no time, and so has not failed
	checkWait(time.Second)
	raise(19)
	checkWait(2 * time.Second)
}

// A slow leader cannot keep the time-out high: each doubling ends by itself.
func TestDoublingsExpire(t *testing.T) {
	start := time.Unix(1e9, 0)
	for after, want := range map[time.Duration]int{doublingLasts - 1: 3, doublingLasts: 2, 2 * doublingLasts: 1, time.Hour: 0} {
		keys, parent := []block.PublicKey{{1}, {2}, {3}, {4}}, block.Tip{ID: block.ID{9}}
		c := New(start, Config{Self: keys[2], Timeout: time.Second}, Set{Start: parent.ID, Orderers: keys}, Parent{Tip: parent}, &State{})
		c.pace = pace{doublings: 3, changedAt: start}
		c.SetPending(Pending{block.ID{1}, start.Add(after)})
		if c.Step(start.Add(after)); c.Timeout() != time.Second<<want {
			t.Errorf("after %v the time-out is %v, want %d doublings", after, c.Timeout(), want)
		}
	}
}
