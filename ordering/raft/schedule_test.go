package raft

import (
	"time"

	"grapevine/block"
)

// schedule describes a random run.
type schedule struct {
	seed     uint64
	orderers int
	thief    bool    // one orderer has two processes, which do not know each other
	restores bool    // the home of one orderer is lost, or replaced by an old copy
	losses   bool    // with restores: the home is only lost, since an old copy can fork three orderers
	closing  float64 // share of blocks that end their set
	lies     float64 // share of the thief's messages that are wrong
	crashes  float64 // replaces the share of writes during which processes end, if it is not zero
	off      rule
	// threshold replaces the default threshold if it is not zero.
	threshold int
}

// play plays the schedule: some seconds of faults, and then as many orderers as must sign are up and connected. It returns
// the world, whose checker has the first violation.
func (s schedule) play() *world {
	w := newWorld(s.seed, s.orderers)
	w.closing, w.onlyLosses = s.closing, s.losses
	w.off, w.maxUnsealed = s.off, 1+w.rng.Uint64N(3)
	if s.threshold != 0 {
		w.sets[w.network].Threshold = s.threshold
	}
	w.links.delay = w.between(time.Millisecond, 30*time.Millisecond)
	w.slowDisk, w.crashInWrite = w.rng.Float64()*0.1, w.rng.Float64()*0.01
	if s.crashes != 0 {
		w.slowDisk, w.crashInWrite = 0.5, s.crashes
	}
	if s.thief {
		w.check.thief = s.orderers - 1
	}
	for _, p := range w.peers {
		p.start()
	}
	if s.restores {
		w.copies = []disk{w.peers[len(w.peers)-1].disk.clone()}
	}
	if s.thief {
		w.addTwin()
		w.lies = s.lies
	}
	for range 10 + w.rng.IntN(15) {
		w.run(w.between(0, 1500*time.Millisecond))
		w.disturb()
		if w.check.failure != "" {
			return w
		}
	}
	w.heal()
	if s.thief { // the others go on without it, unless it has had them sign blocks that are not committed
		w.twin.core, w.peers[w.check.thief].core = nil, nil
	}
	if s.lies == 0 {
		w.check.live()
	}
	return w
}

// addTwin starts a second process of the last orderer, from an empty disk.
func (w *world) addTwin() {
	last := w.peers[len(w.peers)-1]
	w.twin = &peer{w: w, index: last.index, key: last.key, disk: last.disk.clone()}
	w.toTwin = make([]bool, len(w.peers))
	w.twin.start()
}

// disturb changes something at random.
func (w *world) disturb() {
	n := len(w.peers)
	p := w.peers[w.rng.IntN(n)]
	if w.twin != nil && w.chance(0.4) {
		w.toTwin[w.rng.IntN(n)] = w.chance(0.5)
	}
	if w.copies != nil && w.chance(0.3) {
		w.restore()
	}
	switch w.rng.IntN(8) {
	case 0, 1:
		if p.core != nil {
			p.crash()
		}
	case 2:
		for _, p := range w.peers { // a power failure of all
			if p.core != nil {
				p.crash()
			}
		}
		fallthrough
	case 3, 4:
		for _, p := range w.peers {
			if p.core == nil {
				p.start()
			}
		}
	case 5:
		for i := range w.links.side {
			w.links.side[i] = w.rng.IntN(2)
			if w.twin != nil {
				w.toTwin[i] = w.links.side[i] == 1
			}
		}
	case 6:
		clear(w.links.side)
	case 7:
		w.links.loss, w.links.duplicate, w.links.slow = w.rng.Float64()*0.3, w.rng.Float64()*0.2, w.rng.Float64()*0.1
	}
}

// restore replaces the home of the last orderer by an old copy, or deletes it, or makes a copy.
func (w *world) restore() {
	p := w.peers[len(w.peers)-1]
	if p.core != nil {
		p.crash()
	}
	kind := w.rng.IntN(3)
	if w.onlyLosses {
		kind = 2
	}
	switch kind {
	case 0:
		w.copies = append(w.copies, p.disk.clone())
	case 1:
		p.disk = w.copies[w.rng.IntN(len(w.copies))]
		p.disk = p.disk.clone()
	case 2:
		p.disk = disk{bodies: map[block.ID]*block.Header{}, lost: true}
	}
	p.start()
}

// heal ends all faults. Some orderers may stay down, as long as enough for a seal are up.
func (w *world) heal() {
	clear(w.links.side)
	w.links.loss, w.links.duplicate, w.links.slow = 0, 0, 0
	w.slowDisk, w.crashInWrite = 0, 0
	w.run(400 * time.Millisecond) // until the last power failure is over
	down := w.rng.IntN(len(w.peers) - w.sets[w.network].Threshold + 1)
	if w.closing > 0 {
		down = w.rng.IntN(2) // each set has at least three orderers, and can do without one
	}
	if w.copies != nil || w.twin != nil {
		down = 0 // one orderer may have to wait for a new life, or is a thief
	}
	for _, i := range w.rng.Perm(len(w.peers)) {
		p := w.peers[i]
		switch {
		case down > 0:
			if p.core != nil {
				p.crash()
			}
			down--
		case p.core == nil:
			p.start()
		}
	}
}
