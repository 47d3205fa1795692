package raft

import (
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// leader returns the leader, or nil.
func (w *world) leader() *peer {
	for _, p := range w.peers {
		if p.core != nil && p.core.lead.leads() && p.core.lead.ready {
			return p
		}
	}
	return nil
}

// quantiles returns the median and the 99th percentile.
func quantiles(times []time.Duration) (median, p99 time.Duration) {
	slices.Sort(times)
	return times[len(times)/2], times[len(times)*99/100]
}

// TestSpeed measures in virtual time, with four orderers, 5 ms from one to another (up to 15 ms), and syncs of 1 to 4 ms.
func TestSpeed(t *testing.T) {
	testkit.Slow(t)
	w := newWorld(1, 4)
	for _, p := range w.peers {
		p.start()
	}
	w.run(10 * time.Second)
	var seal, death, planned []time.Duration
	for range 40 {
		w.run(w.between(time.Second, 2*time.Second))
		death = append(death, w.replaceLeader(func(p *peer) {
			p.crash()
			w.after(4*time.Second, p.start)
		}))
		w.run(5 * time.Second)
		planned = append(planned, w.replaceLeader(func(p *peer) {
			p.core.HandOver(w.now)
			p.apply()
			w.after(4*time.Second, func() {
				p.crash()
				p.start()
			})
		}))
		w.run(5 * time.Second)
	}
	changes := changesOfSets()
	for _, d := range w.check.seals {
		seal = append(seal, d)
	}
	if w.check.failure != "" {
		t.Error(w.check.failure)
	}
	for _, m := range []struct {
		what        string
		times       []time.Duration
		median, p99 time.Duration // the maximum
	}{
		{"proposal to seal", seal, 70 * time.Millisecond, 150 * time.Millisecond},
		{"a leader's death to the next block's seal", death, 1500 * time.Millisecond, 3 * time.Second},
		{"a new set to the next block's seal", changes, 250 * time.Millisecond, 2500 * time.Millisecond},
		{"a planned stop to the next block's seal", planned, 200 * time.Millisecond, 400 * time.Millisecond},
	} {
		median, p99 := quantiles(m.times)
		t.Logf("%s: median %v, p99 %v, of %d", m.what, median.Round(time.Millisecond), p99.Round(time.Millisecond), len(m.times))
		if median > m.median || p99 > m.p99 {
			t.Errorf("%s: want at most %v and %v", m.what, m.median, m.p99)
		}
	}
}

// replaceLeader ends a leadership, and returns the time until a ledger has a block of another leader.
func (w *world) replaceLeader(end func(*peer)) time.Duration {
	w.runUntil(time.Minute, func() bool { return w.leader() != nil })
	old, start := w.leader(), w.now
	end(old)
	for {
		w.step()
		for _, p := range w.peers {
			if height := p.disk.height(); p != old && height > 0 {
				if h := p.disk.ledger[height-1]; h.Producer != old.key && h.TimeNano > start.UnixNano() {
					return w.now.Sub(start)
				}
			}
		}
	}
}

// changesOfSets returns the times from the seals of closing blocks to those of the next blocks.
func changesOfSets() (times []time.Duration) {
	w := newWorld(1, 5)
	w.closing = 0.1
	for _, p := range w.peers {
		p.start()
	}
	w.run(time.Minute)
	for id, at := range w.check.sealedAt {
		if parent := w.check.headers[w.check.headers[id].Parent]; parent != nil && parent.Closing {
			times = append(times, at.Sub(w.check.sealedAt[parent.ID()]))
		}
	}
	return times
}
