package bft

import (
	"math/bits"
	"slices"
	"testing"

	"grapevine/block"
)

const everyKey = ^uint64(0)

func (n *node) overlaps() bool { return n.w.overlapping>>n.key&1 == 1 }

// draftEarly proposes a block on top of a decided one if the core wants that, and the other transactions fit. It reports whether it has.
func (n *node) draftEarly() bool {
	w := n.w
	decided := w.blocks[n.core.WantsEarlyDraft()]
	if decided == nil || !n.overlaps() || n.strategy == slow {
		return false
	}
	rest := slices.DeleteFunc(slices.Clone(n.pool), func(t pooled) bool { return slices.Contains(decided.txs, t.simTx) })
	if !n.isEager() && (len(rest) == 0 || len(rest) >= w.blockTxs) {
		return false
	}
	b := w.newBlock(decided, n.key, n.time(w.now))
	b.isEarly, b.isInvalid = true, decided.Closing // the driver knows only the rules of its ledger
	n.core.ProposeEarly(b)
	n.spread(b, rest)
	return true
}

// sendPartialSeal stands for the other peers, who assemble a seal, perhaps with the signatures of faulty orderers, and pass it to the orderers.
func (n *node) sendPartialSeal(e PartialSeal) {
	w := n.w
	if !verify(w.keys[n.key], &Vote{Kind: Sign, Block: e.ID}, e.Seal.Signatures[0]) || e.Seal.Signers != 1<<n.core.self {
		w.fail("wrong partial seal: height %d", e.Height)
	}
	if !n.overlaps() || w.isStolen(n.key) {
		return
	}
	if w.partlySealed[e.ID] |= 1 << n.key; bits.OnesCount64(w.partlySealed[e.ID]|w.stolen) == w.quorum {
		other := pick(w, w.nodes)
		w.send(n, other, sealTraffic, &event{do: func() { other.append(w.blocks[e.ID]) }})
	}
}

// nextOrderers returns the orderers of a new set.
func (w *world) nextOrderers() []block.PublicKey {
	if !w.hasStandby {
		return w.keys
	}
	i := w.rng.IntN(w.n)
	return slices.Delete(slices.Clone(w.keys), i, i+1)
}

// retryTxs sends the transactions of a peer that does not order to the orderers.
func (n *node) retryTxs() {
	if n.core == nil || n.core.self >= 0 {
		return
	}
	for _, t := range n.pool {
		for _, other := range n.w.nodes {
			if t.pools>>other.index&1 == 0 {
				n.w.sendTx(n, other, t.simTx)
			}
		}
	}
}

// earlyBlocks returns the number of early blocks in the chain.
func (w *world) earlyBlocks() (count int) {
	for _, b := range w.chain {
		if b.isEarly {
			count++
		}
	}
	return count
}

// Under load a height takes three delays in place of four. That depends only on the leader.
func TestOverlapSavesADelayAtEachHeight(t *testing.T) {
	for overlapping, delays := range map[uint64]ms{everyKey: 3, 0b0001: 3, 0b1110: 4} {
		s := newScenario("overlapped changes", 4, 0)
		s.overlapping, s.closing, s.limit, s.gap, s.minDelay, s.maxDelay, s.sync = overlapping, 0, 1000, 20, 100, 100, 1
		w := run(s)
		first, last := w.chain[3], w.chain[13]
		if took := last.Time().Sub(first.Time()).Milliseconds() / 10; took/100 != delays || w.violation != "" || w.leaderChanges > 0 {
			t.Errorf("orderers %04b overlap: a height takes %d ms, want %d delays of 100 ms; %d new leaders; %s", overlapping&15, took, delays, w.leaderChanges, w.violation)
		}
	}
}

// The schedules reach what can come between an early proposal and its height: the leader's crash, another leader, and other rules above it.
func TestSchedulesInterruptOverlaps(t *testing.T) {
	var sealed, closing, redrafted, replaced int
	for seed := range uint64(24) {
		w := run(newScenario([]string{"overlap", "changing orderers"}[seed%2], 4, seed))
		if w.violation != "" {
			t.Errorf("%v: %s", w, w.violation)
		}
		for _, b := range w.blocks {
			switch {
			case !b.isEarly || b.Height > w.tip().Height:
			case w.chain[b.Height] == b && b.Closing:
				closing++
			case w.chain[b.Height] == b:
				sealed++
			case w.chain[b.Height].producer != b.producer:
				replaced++
			}
			if b.isEarly && slices.ContainsFunc(w.byHeight[b.Height], func(x *simBlock) bool { return x != b && x.producer == b.producer }) {
				redrafted++
			}
		}
	}
	if min(sealed, closing, redrafted, replaced) == 0 {
		t.Errorf("early blocks: %d sealed, %d closing, %d drafted again, %d lost to another leader; want some of each", sealed, closing, redrafted, replaced)
	}
}
