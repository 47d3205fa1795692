package bft

import "math/bits"

// traffic is a Kind, or one of the following.
type traffic uint8

const (
	bodyTraffic = traffic(kinds) + iota
	sealTraffic
	txTraffic
	traffics
)

// weather is the faults of the network and the disks until the scenario becomes stable.
type weather struct {
	cuts      [traffics][16]uint64 // by sender, the nodes that get nothing
	dropRate  float64
	crashRate float64 // after each signed message
	lateness  ms
	slowSync  ms
}

// send delivers an event to a node, or loses it.
func (w *world) send(from, to *node, kind traffic, e *event) {
	if from.isHung || to.core == nil || from.key == to.key || w.deafCensors && to.strategy == censor && kind == traffic(Wish) {
		return
	}
	delay := w.between(w.minDelay, w.maxDelay)
	if w.lateWishes {
		if delay = w.minDelay; kind == traffic(Wish) {
			delay = w.maxDelay
		}
	}
	if kind == bodyTraffic {
		delay += w.bodyDelay
	}
	switch {
	case w.now >= w.stable:
		if w.chance(w.loss) || from.strategy == twin && w.cuts[0][from.index]>>to.index&1 == 1 {
			return
		}
	case w.now >= w.stable-w.blackout:
		return
	case w.storm:
		if e.msg != nil && w.stormDrops(e.msg, to) {
			return
		}
		if w.chance(0.05) {
			delay += w.between(0, 2*w.timeout)
		}
	case w.cuts[kind][from.index]>>to.index&1 == 1 || w.chance(w.dropRate):
		return
	case w.lateness > 0 && w.chance(0.2):
		delay += w.between(0, w.lateness)
	}
	e.from, e.node = from, to
	w.schedule(delay, e)
}

// hidesCommits reports whether a storm lets no Commit of a round arrive. So a height has many rounds, and some have decided unseen.
func (w *world) hidesCommits(height uint64, round uint32) bool {
	return w.storm && w.now < w.stable && uint64(round) < mix(w.seed, height)%7
}

// stormDrops loses all copies of a message. Random loss finds few faults, since messages are repeated.
func (w *world) stormDrops(m *Message, to *node) bool {
	percent := mix(w.seed, m.Height, uint64(m.Round), uint64(m.Kind), uint64(to.index), uint64(to.life)) % 100
	switch m.Kind {
	case Wish:
		return mix(w.seed, uint64(to.index), uint64(to.life), uint64(w.now/w.timeout))%100 < 20 || w.crashOn == RoundChange && w.now < to.started+2*w.timeout
	case Commit:
		return w.hidesCommits(m.Height, m.Round)
	case Prepare:
		return percent < 45
	}
	return percent < 10 && m.Kind != Sign
}

func (w *world) syncTime() ms {
	if w.now < w.stable {
		return w.sync + w.between(0, w.slowSync)
	}
	return w.sync
}

// changeWeather changes the faults of the network, and crashes and wipes orderers.
func (w *world) changeWeather() {
	if w.now >= w.stable {
		return
	}
	w.after(w.between(100, 2500), w.changeWeather)
	w.dropRate, w.lateness, w.slowSync = pick(w, []float64{0, 0, 0.05, 0.3}), pick(w, []ms{0, 0, 300, 2500}), pick(w, []ms{0, 20, 200})
	if w.storm {
		w.slowSync = min(w.slowSync, 20)
	}
	w.cutLinks()
	if n := w.someCorrect(); w.chance(0.03) {
		for _, n := range w.nodes {
			n.crash(w.between(1, 1000))
		}
	} else if n != nil && w.chance(0.2) {
		if n.crash(w.between(1, 3000)); n.core == nil && w.chance(0.2) { // the ledger is lost too, and the log is not
			n.tip = w.chain[0]
		}
	}
	if w.wipes != noWipes && w.chance(0.3) {
		w.after(w.between(0, min(1000, w.stable-w.now)), func() { w.wipe(w.someCorrect(), w.between(1, 300)) })
	}
}

// cutLinks makes a partition, or keeps some kinds of traffic from some orderers.
func (w *world) cutLinks() {
	clear(w.cuts[:])
	side, mode := w.rng.Uint64(), w.rng.IntN(6)
	for kind, p := range [traffics]float64{0.05, 0.3, 0.25, 0.5, 0.7, 0.7, 0.2, 0.7, 0.1} {
		isCut, deaf, mute := w.chance(p), w.rng.Uint64()|w.rng.Uint64()&side, w.rng.Uint64()&w.rng.Uint64()
		for i := range w.cuts[kind] {
			if mode == 0 {
				w.cuts[kind][i] = side ^ -(side >> i & 1)
			} else if mode < 5 && isCut {
				w.cuts[kind][i] = deaf | -(mute >> i & 1)
			}
		}
	}
}

// outside returns the number of orderers without a state.
func (w *world) outside() (count int) {
	for _, n := range w.nodes {
		if n.disk == nil {
			count++
		}
	}
	return count
}

// wipe deletes the log of an orderer, which may be nil, and perhaps its ledger.
func (w *world) wipe(n *node, down ms) {
	if n == nil || w.wipes == fewWipes && w.outside()+bits.OnesCount64(w.faulty) >= w.n-w.quorum {
		return
	}
	n.crash(down)
	if n.disk = nil; w.chance(0.5) {
		n.tip = w.chain[0]
	}
}

// restore copies an orderer's home, or puts the copy back, again and again.
func (w *world) restore(n *node) {
	if w.now > w.stable+w.load || w.hangLater && w.now > w.stable {
		return
	}
	w.after(w.between(50, 2000), func() { w.restore(n) })
	if n.imageTip == nil || w.chance(0.3) {
		n.image, n.imageTip = n.disk, n.tip
	} else if n.core != nil {
		n.crash(w.between(1, 100))
		n.disk, n.tip = n.image, n.imageTip
	}
}

// planOperators schedules what happens once in a scenario.
func (w *world) planOperators() {
	if w.loneTx {
		w.after(w.stable+1, func() { w.gossip(w.nodes[2], &simTx{isLone: true}); w.nodes[2].step() })
	}
	if w.wishesAlways {
		for _, n := range w.nodes[:w.n-1] {
			n.core.Receive(w.keys[w.n-1], &Message{Vote: Vote{Kind: Wish, Height: 1, Round: 1000}})
		}
	}
	if w.freezes {
		w.after(w.between(0, w.stable), w.freeze)
	}
	if w.wipesLeader {
		w.after(w.between(1000, w.load/2), func() { w.wipe(w.nodes[w.tip().producer], 1) })
	}
	if w.stopsLeader {
		w.after(w.stable+w.between(1000, w.load/2), func() {
			leader := w.nodes[w.tip().producer]
			leader.core.Resign()
			leader.step()
			w.hang(leader)
		})
	}
	if w.wipes == fewWipes {
		w.after(w.stable+w.load/4, func() { w.wipe(w.someCorrect(), 1) })
	}
	if w.hangLater {
		w.after(w.stable+w.load/2, w.hangOthers)
	}
}

// freeze freezes so many correct orderers that the others are no quorum.
func (w *world) freeze() {
	count := 0
	for _, i := range w.rng.Perm(w.n) {
		if n := w.nodes[i]; count <= w.n-w.quorum && n.strategy == correct && n.core != nil && n.core.Standing() == Voting {
			n.core.Freeze()
			n.step()
			count++
		}
	}
}

// hangOthers hangs as many correct orderers as the set tolerates, when all are back. Those that have returned must carry the quorum.
func (w *world) hangOthers() {
	if w.outside() > 0 {
		w.after(100, w.hangOthers)
		return
	}
	for range w.chain[0].next.faults() - bits.OnesCount64(w.stolen) {
		w.hang(w.someCorrect())
	}
}

func (w *world) hang(n *node) {
	n.isHung = true
	w.forgive(n)
}
