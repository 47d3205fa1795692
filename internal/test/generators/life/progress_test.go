package life

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// poll is the interval at which conditions are checked.
	poll = 100 * time.Millisecond
	// patience is how long anything may take once nothing hinders it. It covers the longest back-off between dials, and the minute
	// between two renewals of an orderer.
	patience = 150 * time.Second
	// firstQuorum is how long a peer needs at most to hear what other peers know of its key.
	firstQuorum = 15 * time.Second
	// remedyAfter is how long operators wait for orderers before they consider --reset-lock.
	remedyAfter = 20 * time.Second
)

// waitFor lets time pass until a condition holds, and reports whether it did so in time.
func (w *network) waitFor(most time.Duration, holds func() bool) bool {
	for end := time.Now().Add(most); !holds(); w.checkReadyPeers() {
		if !time.Now().Before(end) {
			return false
		}
		time.Sleep(min(poll, time.Until(end)))
		w.checkCopies()
	}
	return true
}

func (w *network) pass(d time.Duration) { w.waitFor(d, func() bool { return false }) }

// checkReadyPeers checks that no ready peer stays behind the anchor, unless it has logged that it cannot catch up.
func (w *network) checkReadyPeers() {
	for _, p := range w.peers() {
		proc := p.process.Load()
		p.isKnown = p.isKnown || p.isReady() && time.Since(p.reachableSince()) >= firstQuorum
		isAdmitted := w.anchor().rules().Admits(p.key.Public())
		mustFollow := isAdmitted && w.setup.Outages == nil // an outage may leave it no way to the anchor
		if p.height() != proc.height || p.height() >= w.anchor().height() || !mustFollow || p.needsNewLedger() || !p.isReady() {
			proc.height, proc.advanced = p.height(), time.Now()
		} else if time.Since(proc.advanced) > patience {
			if !p.isStrandedWithOthers() {
				w.stalled("a ready peer stays behind", p)
			}
			proc.isStranded.Store(true) // its operator has compared the heights
		}
	}
}

// isStrandedWithOthers reports whether the anchor has deleted a peer's next block, and at most half of the other peers are ahead. The peer
// does not believe these, and so logs nothing: see the known limits in docs/spec/catch-up.md.
func (p *peer) isStrandedWithOthers() bool {
	others := slices.DeleteFunc(p.w.admitted(), func(other *peer) bool { return other == p })
	ahead := slices.DeleteFunc(slices.Clone(others), func(other *peer) bool { return other.height() <= p.height() })
	return 2*len(ahead) <= len(others) && p.height()+1 < p.w.anchor().ledger().Base()
}

// needsNewLedger reports whether a peer has logged that it cannot catch up, and the anchor has indeed deleted its next block.
func (p *peer) needsNewLedger() bool {
	return p.process.Load().isStranded.Load() && p.height()+1 < p.w.anchor().ledger().Base()
}

// hasQuorum reports whether enough orderers are ready to commit a block.
func (w *network) hasQuorum() bool {
	r, ready := w.anchor().rules(), 0
	for _, p := range w.peers() {
		if r.IsOrderer(p.key.Public()) && p.isReady() && !p.needsNewLedger() {
			ready++
		}
	}
	return ready >= r.Threshold
}

// probe checks that a single transaction is committed while enough orderers are ready. No other one follows that could help it along.
func (w *network) probe(s step) bool {
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	w.pass(time.Second)
	p := w.find(s, func(p *peer) bool { return p.isReady() && slices.Contains(w.admitted(), p) })
	return p != nil && w.hasQuorum() && w.probeAt(p)
}

// probeAt submits one transaction to a peer, and waits for its block. It reports false if the peer refuses the transaction.
func (w *network) probeAt(p *peer) bool {
	t := w.clients.sign(clientKey, w.anchor().height()+w.anchor().rules().Limits.MaxLifetime, 0)
	if !w.clients.submit(w.t.Context(), p, t) {
		return false
	}
	isOwed := func() bool { return slices.ContainsFunc(w.clients.owed(), func(r receipt) bool { return r.tx == t }) }
	if !w.waitFor(patience, func() bool { return !isOwed() || !w.hasQuorum() || p.needsNewLedger() }) {
		w.stalled("enough orderers are ready, and a transaction is not committed", p)
	}
	return true
}

// settle brings all peers back, and checks that the network then does all that it owes.
func (w *network) settle() {
	w.cuts.Clear()
	w.endMishaps()
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	for _, p := range w.peers() {
		if !p.isConnected() {
			p.disconnectFor(0)
		}
		p.start()
	}
	w.startApps()
	w.converge()
	if !w.waitFor(patience, func() bool { w.applyRemedies(); return len(w.clients.owed()) == 0 }) {
		r := w.clients.owed()[0]
		w.stalled("an acknowledged transaction is not committed", fmt.Sprintf("%s with expiry %d, by %v at height %d", r.tx.ID().Short(), r.tx.Expiry, r.peer, r.height))
	}
	w.pass(time.Second)
	w.converge()
	if p := variant(int(w.anchor().height()), w.admitted()...); !w.probeAt(p) {
		w.stalled("a ready peer refuses a valid transaction", p)
	}
	hasPending := func(p *peer) bool { count, _ := p.node().Pending(); return count > 0 }
	if !w.waitFor(patience, func() bool { w.applyRemedies(); return !slices.ContainsFunc(w.admitted(), hasPending) }) {
		w.stalled("transactions stay pending", "no client submits")
	}
	w.converge()
}

// converge waits until all admitted peers are ready at one height.
func (w *network) converge() {
	isLate := func(p *peer) bool { return !p.isReady() || p.height() != w.anchor().height() }
	if !w.waitFor(2*patience, func() bool { w.applyRemedies(); return !slices.ContainsFunc(w.admitted(), isLate) }) {
		w.stalled("all peers run, and some do not become ready or catch up", slices.DeleteFunc(w.admitted(), func(p *peer) bool { return !isLate(p) }))
	}
}

// applyRemedies does what the manual advises for peers that report that they need their operator. All peers have to run.
func (w *network) applyRemedies() {
	if w.setup.Mishaps {
		for _, p := range w.replicas() {
			p.followAdvice()
		}
		return
	}

	lastStart := slices.MaxFunc(w.peers(), func(a, b *peer) int { return a.reachableSince().Compare(b.reachableSince()) }).reachableSince()
	for _, p := range w.admitted() {
		p.applyAppRemedy()
		p.retireAsAdvised()
		if p != w.anchor() && p.needsNewLedger() {
			w.logf("remedy: the ledger of %v is moved away", p)
			p.stop()
			p.home.newLedger()
			p.start()
			return
		}
	}
	if time.Since(lastStart) < remedyAfter || w.hasQuorum() || w.quorumHasState() {
		return
	}
	var oldest *peer // so that each one has its turn
	for _, p := range w.admitted() {
		isCandidate := p.hasForgot.Load() && !p.isReady() && w.anchor().rules().IsOrderer(p.key.Public())
		if isCandidate && (oldest == nil || p.reachableSince().Before(oldest.reachableSince())) {
			oldest = p
		}
	}
	if oldest != nil && (time.Since(lastStart) > 2*remedyAfter || !strings.Contains(fmt.Sprint(oldest.node().Ready()), "has not caught up")) {
		w.logf("remedy: %v starts with --reset-lock", oldest)
		oldest.stop()
		oldest.resetLock = true
		oldest.mayEquivocate.Store(true)
		oldest.start()
	}
}

// checkOldBlocks checks that each peer gets the old blocks that it should keep, as far as the anchor has them.
func (w *network) checkOldBlocks() {
	lacksBlocks := func(p *peer) bool {
		end := p.height() + 1
		want := max(w.anchor().ledger().Base(), end-min(end, p.home.leastKeep))
		slack := 1 + (end-want)/16 // a snapshot takes the place of the first block, and a few blocks are not worth a span
		return p.ledger().Base() > want+slack
	}
	if !w.waitFor(patience, func() bool { return !slices.ContainsFunc(w.admitted(), lacksBlocks) }) {
		w.stalled("a peer does not get the old blocks that it should keep", w.admitted()[slices.IndexFunc(w.admitted(), lacksBlocks)])
	}
}

// stalled reports a lack of progress, with what the peers say about themselves.
func (w *network) stalled(kind string, subject any) {
	var reports strings.Builder
	for _, p := range w.peers() {
		if p.runs() {
			pending, _ := p.node().Pending()
			fmt.Fprintf(&reports, "\n%v: %d neighbours, %d pending, not ready: %v, note: %s", p, len(p.node().Neighbours()), pending, p.node().Ready(), p.node().DegradedReason())
		}
	}
	w.fail(kind, "%v%s", subject, &reports)
}
