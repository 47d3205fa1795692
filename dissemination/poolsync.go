package dissemination

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// poolSync reconciles this node's pool with the pools of its neighbours, and requests missing transactions.
type poolSync struct {
	pool   *mempool.Pool
	send   func(to wire.PeerID, m message.Message) bool
	addTxs func(...*receivedTxs)
	post   func(event)

	isBehind  func() bool // see Driver.isBehind
	settleAge func(with wire.PeerID) time.Duration

	answerLimit *rateLimit // limits answers to Inventory and Want
	limits      func() block.Limits

	mu          sync.Mutex
	outstanding map[wire.PeerID]outstanding // guarded by mu
	connectedAt map[wire.PeerID]time.Time   // guarded by mu; by neighbour
}

// outstanding counts the transactions and the answers that were requested from a peer and have not arrived yet.
type outstanding struct{ txs, answers int }

func newPoolSync(d *Driver) *poolSync {
	return &poolSync{
		pool: d.cfg.Pool,
		send: d.sendAnswer, addTxs: d.addTxs, post: d.post, isBehind: d.isBehind, settleAge: d.publisher.settleAge,
		answerLimit: newRateLimit(0, d.done), limits: d.limits, outstanding: map[wire.PeerID]outstanding{}, connectedAt: map[wire.PeerID]time.Time{},
	}
}

// reconciler is the part of poolSync that the loop owns.
type reconciler struct {
	*poolSync
	core *txs.Reconciler
}

func newReconciler(l *loop, now time.Time) reconciler {
	cfg := l.cfg.Txs
	cfg.Preferred, cfg.Unknown = l.core.Preferred, l.cfg.Pool.Unknown
	return reconciler{l.poolSync, txs.NewReconciler(cfg, l.cfg.Seed, now)}
}

// tick handles the core's deadline if it has passed.
func (p reconciler) tick(now time.Time) {
	if !p.core.Deadline().After(now) {
		p.core.Tick(now)
	}
}

// drain carries out the core's effects, and reports whether there were any.
func (p reconciler) drain(now time.Time) bool {
	list := p.core.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case txs.SendInventory:
			p.sendInventory(now, x)
		case txs.RequestTxs:
			p.requestTxs(x)
		}
	}
	return len(list) > 0
}

func (p reconciler) peerUp(now time.Time, peer wire.PeerID) {
	p.mu.Lock()
	p.connectedAt[peer] = now
	p.mu.Unlock()
	p.core.PeerUp(now, peer)
}

func (p reconciler) peerDown(peer wire.PeerID) {
	p.core.PeerDown(peer)
	p.answerLimit.forget(peer)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.outstanding, peer)
	delete(p.connectedAt, peer)
}

// ordererComparisons is the number of orderers with which CompareWithOrderers compares the pool.
const ordererComparisons = 4

// CompareWithOrderers begins to reconcile the pool with those of a few random orderers, if it has transactions that gossip should have
// delivered by now.
func (d *Driver) CompareWithOrderers() {
	if _, _, oldest := d.cfg.Pool.Pending(); oldest.IsZero() || time.Since(oldest) < txs.SettleAge {
		return
	}
	orderers := d.cfg.Ledger.State().Rules().Orderers
	d.post(func(l *loop, now time.Time) {
		for _, i := range rand.Perm(len(orderers))[:min(len(orderers), ordererComparisons)] {
			l.reconciler.core.CompareWith(now, p2p.PeerIDFromKey(orderers[i]))
		}
	})
}

// isNew reports whether a neighbour connected so recently that it may have missed the gossip of recent transactions.
func (p *poolSync) isNew(now time.Time, peer wire.PeerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	connected, known := p.connectedAt[peer]
	return !known || now.Sub(connected) < txs.SettleAge
}

// maxBehind is the number of blocks by which a peer may be behind the orderer and still compare pools. While its last block is younger than
// recentBlock it may be CatchupGap behind, since many blocks are on their way in a fast network (guesses).
const (
	maxBehind   = 4
	recentBlock = time.Second
)

// behindTTL is how long the highest header shows that a peer is behind (a guess). A faulty orderer can sign one that the chain never reaches.
const behindTTL = 10 * time.Second

// isBehind reports whether the orderer has signed several blocks that this peer does not have. The pool of such a peer has many
// transactions that others have committed. So to compare pools would cost it much, and find little. With BFT most neighbours have
// to be that far ahead instead, since a faulty orderer can sign one higher header after another.
func (d *Driver) isBehind() bool {
	state := d.cfg.Ledger.State()
	limit := state.Tip.Height + maxBehind
	if time.Since(time.Unix(0, state.Tip.TimeNano)).Abs() < recentBlock {
		limit = state.Tip.Height + CatchupGap
	}
	if state.Rules().BFT {
		return d.Progress().Confirmed > limit
	}
	return d.HighestSigned() > limit && time.Since(time.Unix(0, d.highestSignedAt.Load())) < behindTTL
}

// settledBy returns the latest time of arrival of the transactions that a comparison with a neighbour considers. Later ones may
// still be on their way, by gossip or towards the orderers. A new neighbour has missed that gossip: the result is then zero, so that the comparison considers
// all transactions.
func (p *poolSync) settledBy(now time.Time, with wire.PeerID, isNew bool) time.Time {
	if isNew {
		return time.Time{}
	}
	return now.Add(-p.settleAge(with))
}

// sendInventory sends the hashes of a range of the pool.
func (p reconciler) sendInventory(now time.Time, x txs.SendInventory) {
	if !x.First && p.isBehind() {
		p.core.Skip(x.To)
		return
	}
	hashes, covered := p.pool.InventoryBefore(x.Salt, p.settledBy(now, x.To, x.First), x.Low, math.MaxUint64, message.MaxHashes)
	p.core.InventorySent(x.To, covered)
	p.send(x.To, &message.Inventory{Salt: x.Salt, Low: x.Low, High: covered, Hashes: hashes})
}

// onInventory compares a neighbour's inventory with the pool. The core then requests the transactions that the pool
// lacks, and the reply lists the transactions that the neighbour lacks.
func (p *poolSync) onInventory(from wire.PeerID, m *message.Inventory) {
	p.answerLimit.wait(from, poolInterval)
	if p.isBehind() { // neither peer learns of missing transactions
		p.post(func(l *loop, now time.Time) { l.reconciler.core.OnInventory(now, from, m.Salt, m.Reply, nil) })
		if !m.Reply {
			p.send(from, &message.Inventory{Salt: m.Salt, Low: m.Low, High: m.High, Reply: true})
		}
		return
	}
	now := time.Now()
	own, covered := p.pool.InventoryBefore(m.Salt, p.settledBy(now, from, p.isNew(now, from)), m.Low, m.High, message.MaxHashes)
	var missing []uint64
	if p.pool.Room(string(from)) { // a full pool would refuse the transactions; a later comparison finds them again
		missing = p.pool.Unknown(m.Salt, difference(atMost(m.Hashes, covered), own))
	}
	p.post(func(l *loop, now time.Time) { l.reconciler.core.OnInventory(now, from, m.Salt, m.Reply, missing) })
	if !m.Reply {
		lacking := difference(own, m.Hashes) // transactions that the neighbour lacks
		p.send(from, &message.Inventory{Salt: m.Salt, Low: m.Low, High: covered, Hashes: lacking, Reply: true})
	}
}

// requestTxs requests transactions from a peer, and records how many transactions the peer may send.
func (p *poolSync) requestTxs(x txs.RequestTxs) {
	if p.send(x.From, &message.Want{Salt: x.Salt, Hashes: x.Hashes}) {
		p.mu.Lock()
		defer p.mu.Unlock()
		open := p.outstanding[x.From]
		p.outstanding[x.From] = outstanding{open.txs + len(x.Hashes), open.answers + 1}
	}
}

// onWant sends the requested transactions, in messages of at most PayloadBytes, until the send queue is full.
func (p *poolSync) onWant(from wire.PeerID, m *message.Want) {
	p.answerLimit.wait(from, poolInterval)
	batch, size := []*block.Tx(nil), 0
	flush := func() bool { // sends the batch, and reports whether there was room for it
		sent := len(batch) == 0 || p.send(from, &message.Txs{Txs: batch})
		batch, size = nil, 0
		return sent
	}
	for _, t := range p.pool.BySaltedHash(m.Salt, m.Hashes, txs.WantBytes) {
		if size+t.Size() > message.PayloadBytes && !flush() {
			return
		}
		batch, size = append(batch, t), size+t.Size()
	}
	if flush() {
		p.send(from, &message.Txs{}) // an empty message ends the answer
	}
}

// onTxs adds transactions that were requested, and ignores others. It reports whether all transactions were
// requested, and returns the size of the ignored transactions and the result for the others.
func (p *poolSync) onTxs(from wire.PeerID, m *message.Txs) (allRequested bool, unrequestedBytes int, result *receivedTxs) {
	p.mu.Lock()
	open := p.outstanding[from]
	allowed := min(open.txs, len(m.Txs))
	allRequested = allowed == len(m.Txs)
	open.txs -= allowed
	if len(m.Txs) == 0 { // the end of an answer
		allRequested = open.answers > 0
		open.answers--
		if open.answers <= 0 { // transactions that are still missing after the last answer will not arrive
			open = outstanding{}
		}
	}
	p.outstanding[from] = open
	p.mu.Unlock()
	result = &receivedTxs{from: from, txs: m.Txs[:allowed], isSecondHand: true}
	p.addTxs(result)
	if allowed > 0 || allRequested {
		bytes, added := sizeOf(m.Txs[:allowed]), result.added
		if result.wasted > added { // the pool's share is full, so the rest is not worth another request at once
			added = 0
		}
		p.post(func(l *loop, now time.Time) {
			l.reconciler.core.OnTxs(now, from, bytes, added, p.limits().MaxTxBytes)
		})
	}
	return allRequested, sizeOf(m.Txs[allowed:]), result
}

// difference returns the elements of a that are not in b. Both slices and the result are in ascending order.
func difference(a, b []uint64) []uint64 {
	var out []uint64
	for _, h := range a {
		for len(b) > 0 && b[0] < h {
			b = b[1:]
		}
		if len(b) == 0 || b[0] != h {
			out = append(out, h)
		}
	}
	return out
}

// atMost returns the elements of the ascending slice a that are at most high.
func atMost(a []uint64, high uint64) []uint64 {
	for len(a) > 0 && a[len(a)-1] > high {
		a = a[:len(a)-1]
	}
	return a
}
