package events

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
)

// txDriver drives a peer's cores for users' transactions, from its clients' requests to the blocks that it cuts.
type txDriver struct {
	*grapevine
	intake      intake
	reconciler  *txs.Reconciler
	cutter      *cutter             // nil: the peer is no orderer
	mesh        []*peer             // the neighbours in GossipSub's mesh
	connectedAt map[*peer]time.Time // by neighbour

	batcher txs.Batcher
	uplink  txs.Uplink
	members int

	pushed  []pushedTxs // that wait for their group
	groupAt time.Time   // when the next group may enter the pool
}

// pushedTxs is a batch that a neighbour has sent without a request.
type pushedTxs struct {
	from *peer
	*message.Txs
}

func newTxDriver(w *world, g *grapevine, seed uint64) *txDriver {
	p := g.peer
	if p.driver != nil {
		for _, request := range p.txDriver().intake.waiting {
			w.users.fail(request)
		}
	}
	p.pool.restart()
	t := &txDriver{
		grapevine: g, intake: intake{g: g, throttle: txs.NewThrottle(w.time()), accepted: p.pool.own}, connectedAt: map[*peer]time.Time{},
		reconciler: txs.NewReconciler(txs.Config{Self: p.id, Preferred: g.core.Preferred}, seed, w.time()),
	}
	if p.number < w.plan.Orderers {
		t.cutter = newCutter(w, p)
	}
	return t
}

// txDriver returns the driver of a peer that has started in a run with users' transactions.
func (p *peer) txDriver() *txDriver { return p.driver.(*grapevine).txs }

func (t *txDriver) peerUp(now time.Time, other *peer) {
	t.connectedAt[other] = now
	t.reconciler.PeerUp(now, other.id)
}

func (t *txDriver) peerDown(_ time.Time, other *peer) {
	delete(t.connectedAt, other)
	t.mesh = slices.DeleteFunc(t.mesh, func(p *peer) bool { return p == other })
	t.reconciler.PeerDown(other.id)
}

func (t *txDriver) setMembers(n int) {
	t.members = n
	t.intake.throttle.Share(n)
}

func (t *txDriver) deadline() time.Time {
	at := earliest(earliest(t.reconciler.Deadline(), t.intake.checkAt), t.batcher.Deadline())
	if len(t.pushed) > 0 {
		at = earliest(at, t.groupAt)
	}
	if t.cutter != nil {
		at = earliest(at, t.cutter.next)
	}
	return at
}

func (t *txDriver) tick(now time.Time) {
	if isDue(t.reconciler.Deadline(), now) {
		t.reconciler.Tick(now)
	}
}

// applyEffects does all work that is due, and says whether there was any.
func (t *txDriver) applyEffects(w *world) bool {
	t.batcher.Add(t.intake.admit(w)...)
	t.addGroup(w)
	acted := t.sendBatch(w)
	if t.cutter != nil {
		t.cutter.next = time.Time{} // until the orderer may propose a block
		if w.orderers == nil && int(t.peer.tip.Height) == len(w.blocks) {
			if b := t.cut(w); b != nil {
				w.proposeAlone(t.peer, b)
			}
		}
	}
	return t.reconcile(w) || acted
}

func (t *txDriver) sendBatch(w *world) bool {
	if t.batcher.Deadline().IsZero() {
		return false
	}
	batch := t.batcher.Peek(w.time())
	if len(batch) == 0 {
		return false
	}
	t.batcher.Sent(w.time(), len(batch))
	m, n := &message.Txs{Txs: batch, Pushed: true}, len(t.peer.flows)
	others := max(t.members-1, n)
	if n == 0 || others < 8*(others-n) || n > meshDegree && !t.uplink.Allow(w.time(), n*message.Size(m)) {
		t.publish(w, batch)
		return true
	}
	for _, f := range t.peer.flows {
		t.reply(w, f.to, m)
	}
	return true
}

// receive handles a neighbour's message about transactions.
func (t *txDriver) receive(w *world, from *peer, m message.Message) {
	switch m := m.(type) {
	case *message.Inventory:
		t.onInventory(w, from, m)
	case *message.Want:
		t.onWant(w, from, m)
	case *message.Txs:
		if m.Pushed {
			t.pushed = append(t.pushed, pushedTxs{from, m})
		} else {
			t.onAnswer(w, from, m)
		}
	default:
		panic("events: a message that is not about transactions")
	}
}

// addGroup adds the waiting batches to the pool, unless the last group was too recent. A node verifies signatures in such groups.
func (t *txDriver) addGroup(w *world) {
	if len(t.pushed) == 0 || t.groupAt.After(w.time()) {
		return
	}
	for _, m := range t.pushed {
		t.addPushed(w, m.Txs.Txs)
	}
	t.pushed, t.groupAt = t.pushed[:0], w.time().Add(25*time.Millisecond)
}

// addPushed adds a batch to the pool, and returns the number of new transactions.
func (t *txDriver) addPushed(w *world, batch []*block.Tx) int {
	added := w.addTxs(t.peer, batch, false)
	t.uplink.Received(added * int(w.plan.Load.TxSize))
	return added
}

// committed handles a block that is in the ledger now.
func (t *txDriver) committed(w *world, b *simBlock) {
	w.users.durable(w, t.peer, b)
	count, waited := w.removeCommitted(t.peer)
	t.intake.committed(w, b, count, waited)
}

// proposedTxs describes the transactions of a block to the core of the peer that spreads it.
func (t *txDriver) proposedTxs(w *world, b *simBlock) []fresh.ProposedTx {
	arrived := make(map[uint32]instant, len(t.peer.pool.entries))
	for _, e := range t.peer.pool.entries {
		arrived[e.number] = e.at
	}
	list := make([]fresh.ProposedTx, b.txs)
	for i, tx := range b.body {
		list[i].Size = b.txSize
		if at, ok := arrived[uint32(tx.Nonce)]; ok {
			list[i].Arrived = w.timeAt(at)
		}
	}
	return list
}
