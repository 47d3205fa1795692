package bft

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"grapevine/block"
)

// checker sees all signatures. It counts a quorum as soon as its signatures exist, with those of the stolen keys, whether or not
// anybody has seen it. It checks decisions, since the single Sign of each orderer would hide most faults from the seals.
type checker struct {
	violation string // the first one: a kind, a colon and details
	signed    map[Vote]uint64
	votes     map[uint64][]Vote // by height
	decided   map[uint64]block.ID
	seals     map[uint64]block.ID

	messages, equivocations int
	leaderChanges           ms // while the network is stable and has load
	recovery, longestWait   ms
}

func newChecker() checker {
	return checker{signed: map[Vote]uint64{}, votes: map[uint64][]Vote{}, decided: map[uint64]block.ID{}, seals: map[uint64]block.ID{}}
}

func (w *world) fail(format string, args ...any) {
	if w.violation == "" && strings.HasPrefix(format, w.only) {
		w.violation = fmt.Sprintf(format, args...)
	}
}

// record notes a signature.
func (w *world) record(n *node, v Vote) {
	if v.Parent != n.tip.id {
		w.fail("vote without the parent: height %d", v.Height)
	}
	before := w.signed[v]
	if before == 0 {
		w.votes[v.Height] = append(w.votes[v.Height], v)
	}
	w.signed[v] = before | 1<<n.key
	hasQuorum := bits.OnesCount64(w.signedBy(v)) >= w.quorum
	if v.Kind >= Commit && hasQuorum || v.Kind == Sign && w.faulty>>n.key&1 == 0 {
		w.checkDecision(v)
	}
	if v.Kind == Sign && hasQuorum {
		if other, ok := w.seals[v.Height]; ok && other != v.Block {
			w.violation = fmt.Sprintf("two seals: height %d", v.Height)
		}
		w.seals[v.Height] = v.Block
	}
}

func (w *world) checkDecision(v Vote) {
	if other, ok := w.decided[v.Height]; ok && other != v.Block {
		w.fail("two decisions: height %d", v.Height)
	}
	w.decided[v.Height] = v.Block
	latest := time.UnixMilli(epoch + w.now + 11_000).Add(MaxClockSkew) // a correct clock is up to 10 s ahead
	if b := w.blocks[v.Block]; b == nil || b.isInvalid {
		w.fail("invalid block: height %d", v.Height)
	} else if b.Time().After(latest) {
		w.fail("wrong time: height %d", v.Height)
	}
}

// noteAppended compares the ledgers, and extends the chain.
func (w *world) noteAppended(n *node, b *simBlock) {
	switch {
	case b.Height <= w.tip().Height && w.chain[b.Height] != b:
		w.violation = "two seals: in ledgers"
	case b.Parent == w.tip().id && !w.isStolen(n.key):
		if b.producer != w.tip().producer && w.now >= w.stable && w.now <= w.stable+w.load {
			w.leaderChanges++
		}
		w.chain = append(w.chain, b)
		for _, t := range b.txs {
			if t.height == 0 {
				t.height, t.done = b.Height, w.now
			}
		}
	}
}

// checkMemory checks what the slots do not bound by themselves.
func (w *world) checkMemory(n *node) {
	c := n.core
	if len(c.instance.bodies) > w.n-w.quorum+3 || len(c.Wanted()) > w.n-w.quorum+1 || len(c.next) > w.n || len(c.heard) > w.n {
		w.fail("memory: %d blocks", len(c.instance.bodies))
	}
	if w.stable == 0 && w.loss == 0 && w.faulty != 0 && w.n == 4 && n.strategy == correct && c.pace.doublings > 0 {
		w.fail("inflated time-out: at orderer %d", n.key)
	}
	if w.seq%16 > 0 {
		return
	}
	for _, messages := range c.next {
		if slices.ContainsFunc(messages[:], func(m *Message) bool { return m != nil && m.Height != c.height+1 }) {
			w.fail("memory: a message for a far height")
		}
	}
}

// forgive ends the promise for the transactions that no other correct orderer has.
func (w *world) forgive(n *node) {
	for _, t := range n.pool {
		t.isOwed = t.isOwed && slices.ContainsFunc(w.nodes, func(other *node) bool {
			return other != n && other.strategy == correct && !other.isHung && t.pools>>other.index&1 == 1
		})
	}
}

func (w *world) isWaiting() bool {
	return w.outside() > 0 || slices.ContainsFunc(w.txs, func(t *simTx) bool { return t.isOwed && t.height == 0 })
}

// checkProgress checks that all owed transactions are committed, and how long that takes once the backlog of the faults is cleared.
func (w *world) checkProgress() {
	for end := w.now + 60_000; w.now < end && w.isWaiting() && w.violation == ""; {
		w.runUntil(w.now + 500)
	}
	for _, t := range w.txs {
		if t.isOwed && t.born < w.stable {
			w.recovery = max(w.recovery, t.done-w.stable)
		}
	}
	for _, t := range w.txs {
		if t.isOwed && t.born >= w.stable+w.recovery {
			w.longestWait = max(w.longestWait, t.done-t.born)
		}
	}
	switch {
	case w.isWaiting():
		w.fail("standstill: at height %d", w.tip().Height)
	case w.limit > 0 && w.longestWait > w.limit:
		w.fail("late: %d ms", w.longestWait)
	case w.stable == 0 && w.loss == 0 && w.faulty == 0 && w.bodyDelay == 0 && w.leaderChanges > w.load/(2*w.timeout)+1,
		w.wishesAlways && w.leaderChanges > 0:
		w.fail("too many leaders: %d", w.leaderChanges)
	}
}

// checkRest checks that the correct orderers fall silent, with the same chain, when the faulty ones do.
func (w *world) checkRest() {
	if w.loneTx {
		return
	}
	w.isQuiet = true
	for _, n := range w.nodes {
		n.isHung = n.isHung || w.isStolen(n.key) || n.strategy == twin
	}
	isRestless := func(n *node) bool {
		return n.strategy == correct && !n.isHung && (!n.core.Deadline().IsZero() || n.tip != w.tip())
	}
	for end := w.now + 60_000; w.violation == ""; {
		before := w.messages
		if w.runUntil(w.now + 1000); w.messages == before && !slices.ContainsFunc(w.nodes, isRestless) {
			return
		}
		if w.now > end {
			w.fail("not idle: at height %d", w.tip().Height)
			return
		}
	}
}

// checkFreeze checks that no seal can be made above the highest lock of the frozen orderers.
func (w *world) checkFreeze() {
	if bits.OnesCount64(w.frozen) <= w.n-w.quorum {
		return
	}
	var highest uint64
	for _, n := range w.nodes {
		if w.frozen>>n.index&1 == 1 {
			height, _ := n.image.Lock()
			highest = max(highest, height)
		}
	}
	if _, ok := w.seals[highest+1]; ok {
		w.fail("seal above the frozen locks: height %d", highest+1)
	}
}
