package dissemination

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// toNobody is the route of transactions that one orderer hands to another. It names no orderer, so that a peer of any release adds them
// to its pool, and does not forward them.
var toNobody = []uint64{0}

// HandOverTxs sends transactions to another orderer, whose next blocks then include them: see mempool.Pool.Owe. The message may be lost.
// HandOverTxs never blocks.
func (d *Driver) HandOverTxs(to block.PublicKey, txs []*block.Tx) {
	d.send(p2p.PeerIDFromKey(to), &message.Txs{Txs: txs, Pushed: true, Orderers: toNobody})
}

// IsCongested reports whether the transactions of many origins queue on the links.
func (d *Driver) IsCongested() (is bool) {
	d.publisher.with(func(c *txroute.Core, now time.Time) { is = c.IsCongested(now) })
	return is
}

// isHandOver reports whether an orderer has sent a message with HandOverTxs.
func (ps *poolSync) isHandOver(from wire.PeerID, m *message.Txs) bool {
	if !slices.Equal(m.Orderers, toNobody) {
		return false
	}
	key, err := p2p.KeyFromPeerID(from)
	return err == nil && ps.cfg.Ledger.State().Rules().IsOrderer(key)
}

// onHandOver takes the transactions of an orderer, even if the pool is full, and the orderer's other pushes are therefore ignored.
func (ps *poolSync) onHandOver(from wire.PeerID, m *message.Txs) error {
	ps.limit.wait(from, time.Duration(len(m.Txs))*signatureCost+time.Duration(sizeOf(m.Txs))*time.Second/bytesPerSec)
	r := &receivedTxs{from: from, txs: m.Txs, orderers: m.Orderers}
	ps.inflow.addTxs(r)
	ps.cfg.Pool.Owe(time.Now(), string(from), r.valid...)
	return r.err
}

// UnsentToOrderers returns how many bytes of transactions this peer has to send before a quorum of BFT has all of them: see
// mempool.Config.Unsent. Slow or faulty orderers beyond the quorum do not count.
func (d *Driver) UnsentToOrderers() int {
	rules := d.cfg.Ledger.State().Rules()
	if !rules.BFT {
		return 0
	}
	queued := make([]int, len(rules.Orderers))
	for i, key := range rules.Orderers {
		queued[i] = d.cfg.Host.Queued(p2p.PeerIDFromKey(key), wire.Txs)
	}
	slices.Sort(queued)

	var held int
	d.publisher.with(func(c *txroute.Core, _ time.Time) { held = c.HeldBytes() })
	return held + queued[block.Quorum(len(queued))-1]
}
