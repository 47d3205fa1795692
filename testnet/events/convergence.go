package events

import (
	"math"
	"time"

	"grapevine/p2p/membership"
	"grapevine/testnet/outcome"
)

// This file compares what the live membership believes with what the world knows.

const (
	// convergencePoll is how often the world checks whether membership has converged. The cores
	// themselves judge liveness once a second.
	convergencePoll = time.Second
	// settlingTime is how long after a start or the end of a partition a false death is excused:
	// a peer may still act on suspicions from the time before.
	settlingTime = 10 * time.Second
)

// watchConvergence starts to measure how long the live membership takes to converge after a change.
// It does nothing in a static topology.
func (w *world) watchConvergence() {
	if _, ok := w.topology.(*liveMembership); ok && !w.converging {
		w.converging, w.changed = true, w.now
		w.after(convergencePoll, handlerFunc((*world).checkConvergence))
	}
}

// checkConvergence records the time since the change if membership has converged; otherwise it
// checks again later.
func (w *world) checkConvergence() {
	if w.converged() {
		w.converging = false
		w.out.Noticed = max(w.out.Noticed, time.Duration(w.now-w.changed))
		return
	}
	w.after(convergencePoll, handlerFunc((*world).checkConvergence))
}

// converged says whether each running, honest peer knows which peers run. It ignores peers in other
// partitions.
func (w *world) converged() bool {
	for _, p := range w.peers {
		if !p.alive || w.hostile(p) {
			continue
		}
		if p.member.Size() > len(w.peers) { // the peer believes in invented members
			return false
		}
		for _, q := range w.peers {
			if q == p || q.member == nil || w.hostile(q) { // q never started, or may lie about itself
				continue
			}
			state, known := p.member.State(q.key)
			believedAlive := known && state != membership.Dead && state != membership.Left
			if believedAlive != q.alive && p.partition == q.partition {
				return false
			}
		}
	}
	return true
}

// reportFalseDeaths records each peer that p has just declared dead although it runs and was reachable for
// at least settlingTime, directly or through other peers.
func (w *world) reportFalseDeaths(p *peer) {
	now := w.time()
	for _, q := range w.peers {
		if !w.reachable(p, q) || w.hostile(p) || w.hostile(q) || !w.hasSettled(p) || !w.hasSettled(q) {
			continue
		}
		if s, _ := p.member.State(q.key); s != membership.Dead {
			continue
		}
		a, _ := p.member.Diagnose(now, q.key)
		isNew := len(a.History) > 0 && a.History[len(a.History)-1].At.Equal(now)
		if isNew && w.hasPath(p, q) {
			w.out.Drops = append(w.out.Drops, outcome.Drop{Peer: p.number, Dropped: q.number, At: w.elapsed(), Why: "declared it dead"})
		}
	}
}

func (w *world) hasSettled(p *peer) bool { return w.now-p.since >= int64(settlingTime) }

// hasPath says whether heartbeats can pass between two peers, through peers that have settled.
func (w *world) hasPath(from, to *peer) bool {
	isReached := map[*peer]bool{from: true}
	for next := []*peer{from}; len(next) > 0 && !isReached[to]; next = next[1:] {
		p := next[0]
		for _, q := range w.peers {
			canConnect := w.plan.Accepts(p.number) || w.plan.Accepts(q.number)
			if !isReached[q] && canConnect && w.passes(p, q) && w.hasSettled(q) {
				isReached[q] = true
				next = append(next, q)
			}
		}
	}
	return isReached[to]
}

// estimated returns the largest relative error among the peers' estimates of the network's size; nil: a
// peer has no estimate.
func (w *world) estimated() *float64 {
	worst := 0.0
	for _, p := range w.peers {
		if !p.alive || w.hostile(p) {
			continue
		}
		if p.member == nil {
			return nil
		}
		got, ok := p.member.Estimate()
		if !ok {
			return nil
		}
		reachable := 0
		for _, q := range w.peers {
			if w.reachable(p, q) {
				reachable++
			}
		}
		worst = max(worst, math.Abs(got.Members/float64(reachable)-1))
	}
	return &worst
}
