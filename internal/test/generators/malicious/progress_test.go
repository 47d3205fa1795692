package malicious

import (
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/test/generators/explore"
	"grapevine/mempool"
)

// commitTime is how long a transaction may take with BFT while the member misbehaves. It covers an honest orderer's return after an outage.
const commitTime = 30 * time.Second

// receipt is an honest peer's acknowledgement of a transaction.
type receipt struct {
	tx   *block.Tx
	peer *peer
}

// knowsHonestPeer reports whether a peer is honest, and has the address of another honest one to which it has a link. Otherwise the
// member can cut it off.
func (w *world) knowsHonestPeer(p *peer) bool {
	last := len(w.setup.Keep) - 1
	if w.setup.Remote && p.number == last {
		return w.setup.Neighbours == 0 && !w.mayOrder(last-1)
	}
	return !w.setup.isMalicious(p.number) && p.number <= last
}

// noteVerdicts notes the transactions that a peer has accepted, unless the member can cut it off.
func (w *world) noteVerdicts(p *peer, txs []*block.Tx, verdicts []mempool.Verdict) {
	for i, v := range verdicts {
		if v.Status == mempool.Accepted && w.knowsHonestPeer(p) {
			w.owed[txs[i].ID()] = receipt{txs[i], p}
		}
	}
}

// readChains checks the new blocks of all honest peers, and notes their transactions.
func (w *world) readChains() {
	for _, p := range w.honest() {
		for p.read = max(p.read, w.setup.History); p.read < p.node.Tip().Height; p.read++ {
			if b, err := p.node.Block(p.read + 1); err == nil { // otherwise it has been pruned or skipped
				w.readBlock(p, b)
			}
		}
	}
}

func (w *world) readBlock(p *peer, b *block.Block) {
	if id, ok := w.chain[b.Height]; ok {
		if id != b.ID() && !w.setup.Equivocate {
			explore.Fail("the chain has forked", "peer %d differs from others at height %d", p.number, b.Height)
		}
		return
	}
	w.chain[b.Height] = b.ID()
	w.checkWriters(p, b)
	switch kind := w.member.forgedKind(b.ID()); kind {
	case "":
	case validBlock, markerBlock:
		explore.Count("committed blocks of the member", 1)
	default:
		explore.Fail("a block is committed: "+kind, "peer %d, height %d", p.number, b.Height)
	}
	for _, tx := range b.Txs {
		if tx.Kind == block.KindMarker && !(w.setup.BFT && w.setup.Role == orderer) {
			explore.Fail("a marker of a peer that is no orderer of BFT is committed", "peer %d, height %d", p.number, b.Height)
		}
		delete(w.owed, tx.ID())
	}
	maps.DeleteFunc(w.owed, func(_ block.ID, r receipt) bool { return r.tx.Expiry <= b.Height })
}

// expectProgress runs the step "expect progress". The member keeps up its habits all the time.
func (w *world) expectProgress(p *peer) {
	if !w.knowsHonestPeer(p) {
		p = w.peers[1]
	}
	for _, p := range w.peers {
		w.start(p)
	}
	await := func(finding string, condition func() bool) {
		if !w.await(commitTime, func() bool { w.member.renewHabits(); w.readChains(); return condition() }) {
			explore.Fail("while the member runs, "+finding, "peer %d, after %v, with %d transactions owed:%s", p.number, commitTime, len(w.owed), w.status())
		}
	}
	var probe []*block.Tx
	await("an honest peer accepts no transaction", func() bool {
		if slices.ContainsFunc(w.peers, func(p *peer) bool { return p.offline.Load() > 0 }) {
			return false
		}
		probe = []*block.Tx{w.tx(w.highest().node.Tip().Height+maxLifetime/2, 10)}
		verdicts, _ := p.node.Submit(w.t.Context(), probe)
		w.noteVerdicts(p, probe, verdicts)
		return w.owed[probe[0].ID()].tx != nil
	})
	first := uint64(len(w.chain)) + w.setup.History
	await("an acknowledged transaction is not committed", func() bool { return len(w.owed) == 0 })
	if !w.isCommitted(probe[0], first) {
		explore.Fail("while the member runs, a transaction is left out until it expires", "peer %d, expiry %d", p.number, probe[0].Expiry)
	}
	explore.Count("checks of progress", 1)
}

// isCommitted reports whether a block above a recent height includes a transaction.
func (w *world) isCommitted(tx *block.Tx, above uint64) bool {
	for height, n := above+1, w.highest().node; height <= n.Tip().Height; height++ {
		if b, err := n.Block(height); err == nil && slices.Contains(b.TxIDs(), tx.ID()) {
			return true
		}
	}
	return false
}

// crown gives each leader an outage, until the member has produced the last block, or another orderer has if leads is false.
func (w *world) crown(leads bool) {
	for range w.setup.Orderers - 1 {
		n := w.highest().node
		last, err := n.Block(n.Tip().Height)
		if err != nil || (last.Producer == keyOf(0).Public()) == leads {
			return
		}
		leader := w.peers[slices.IndexFunc(w.peers, func(p *peer) bool { return p.config.Key.Public() == last.Producer })]
		leader.offline.Add(1)
		w.submit(w.peers[w.successor()], step{Do: submit, Count: 1})
		w.await(2*time.Second, func() bool { return n.Tip().Height > last.Height })
		leader.offline.Add(-1)
	}
}
