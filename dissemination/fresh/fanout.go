package fresh

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	// A transaction is recent if it has been in the orderer's pool for less than recentAge. Other peers probably do
	// not have recent transactions yet (a guess: the batching delay, and the time for a few hops of gossip).
	recentAge = 100 * time.Millisecond
	// maxPrefillBytes is the maximum total size of the transactions that the orderer prefills. In a large network the
	// announcement goes to a dozen neighbours, and each neighbour relays the transactions that it lacked.
	maxPrefillBytes = 16 << 10
)

// announcer decides to whom the announcement of a block goes, when, and with which transactions.
type announcer struct {
	*view
	treeTargets func(time.Time, message.Block) ([]wire.PeerID, bool) // see SetTrees
	treeOf      func(message.Block, bool) (PushTree, bool)           // see SetPushTrees
	postponed   postponed
	pushedAt    time.Time   // when the last block was pushed along a tree
	lazy        []postponed // the lazy pushes, in order of their blocks' arrival
}

// prefill describes the transactions that an announcement includes. Their total size is at most message.PrefillBytes.
type prefill struct {
	indexes []uint32 // ascending
	sizes   []int    // in bytes
	bytes   int      // sum of sizes
}

// add adds a transaction, unless the total size would then exceed a limit.
func (p *prefill) add(index uint32, size, limit int) {
	if p.bytes+size <= limit {
		p.indexes, p.sizes, p.bytes = append(p.indexes, index), append(p.sizes, size), p.bytes+size
	}
}

// ProposedTx describes a transaction of a block that this peer has produced.
type ProposedTx struct {
	Arrived time.Time // when the transaction entered the pool; zero: it never was in the pool
	Size    int       // in bytes
	Routed  bool      // the transaction was sent only towards the orderers
	Pushed  bool      // another peer has sent it directly, as it does to all its neighbours
	Sliced  bool      // relays have forwarded it, as they do to all peers

	isPooled, isDoubted bool // see Engine.Plan
}

// LikelyUnknown reports whether other peers probably lack the transaction.
func (t ProposedTx) LikelyUnknown(now time.Time) bool {
	return t.Routed || t.isDoubted || t.Arrived.IsZero() || !t.isPooled && now.Sub(t.Arrived) < recentAge
}

// likelyUnknown returns the transactions that the announcement of this peer's own block includes. A small block in a full
// mesh has all transactions that other peers probably lack: each peer gets them from this peer, in one trip. Otherwise
// neighbours relay the transactions, each to a dozen others, so that only recent transactions are included.
// A larger block has too many routed ones, unless Plan has counted them.
func (a *announcer) likelyUnknown(now time.Time, b *entry, txs []ProposedTx) prefill {
	var out prefill
	onlyRecent := !b.goesToAll() || !a.fullMesh()
	for i, t := range txs {
		if t.LikelyUnknown(now) && !(onlyRecent && t.Arrived.IsZero()) && (b.isSmall() || !t.Routed || !onlyRecent) {
			out.add(uint32(i), t.Size, maxPrefillBytes)
		}
	}
	return out
}

// SetTrees sets the function that chooses the receivers of a coded block's announcement by the trees of its shards. If the function
// reports false, or Config.Fanout is set, the receivers are random.
func (e *Engine) SetTrees(targets func(now time.Time, b message.Block) ([]wire.PeerID, bool)) {
	e.announcer.treeTargets = targets
}

// relay sends a block's announcement to random neighbours, but at most once for each block (infect and die). From is
// the neighbour that has sent the announcement to this peer, and is left out.
func (a *announcer) relay(b *entry, from wire.PeerID) { a.announce(b, from, a.takeReceivers(b, from)) }

// takeReceivers returns the neighbours to which a block's announcement is relayed, and marks the block as relayed.
// For a block that is marked already it returns none.
func (a *announcer) takeReceivers(b *entry, from wire.PeerID) []wire.PeerID {
	if a.cfg.Mode == PullOnly || b.relayed || b.isPrivate || b.block.Height <= a.tip.Height || from != "" && !a.mayAnnounce(b.block.Height) {
		return nil
	}
	b.relayed = true
	if a.treeTargets != nil && a.cfg.Fanout <= 0 && b.asShards && from != "" {
		if to, ok := a.treeTargets(b.facts.FirstSeen, b.block); ok {
			return slices.DeleteFunc(to, func(p wire.PeerID) bool { return p == from })
		}
	}
	return a.sample(a.relayCount(b, from), func(n *neighbour) bool { return n.id != from && n.tip < b.block.Height })
}

// announce sends a block's announcement to neighbours. From is the neighbour that sent it, or empty for this peer's own block.
func (a *announcer) announce(b *entry, from wire.PeerID, to []wire.PeerID) {
	p := b.prefill
	if a.fromProducerToAll(b, from) { // the producer has sent the same transactions to the receivers
		p = prefill{}
	}
	a.send(b, to, p)
}

// send sends an announcement with some transactions. If the receivers would decline the block without its seal, the seal goes first.
func (a *announcer) send(b *entry, to []wire.PeerID, p prefill) {
	if len(to) == 0 {
		return
	}
	a.stats.Relayed += uint64(len(to))
	if b.seal != nil {
		a.effects.Add(effect.Send{To: to, Msg: b.seal})
	}
	m := b.announcement()
	m.PrefillIndexes, m.PrefillSizes = p.indexes, p.sizes
	a.effects.Add(effect.Send{To: to, Msg: m})
}

// announcement returns this peer's announcement of the block.
func (b *entry) announcement() *message.Announce {
	hop := 0
	if b.facts.Via != arrival.Own {
		hop = min(b.facts.Hop+1, message.MaxHop)
	}
	return &message.Announce{Block: b.block, Hop: hop, Complete: b.complete(), HasIDList: !b.asShards, PlannedShards: b.plannedShards}
}

// extraAnnouncements is the number of neighbours to which a peer in a full mesh relays the announcement of a coded
// block if the announcement came from the producer (a guess). The producer itself announces the block to all its
// neighbours. The relayed announcements reach peers that are not connected to the producer, and peers to which the
// producer's announcement was lost.
const extraAnnouncements = 3

// relayCount returns the number of neighbours to which a block's announcement is sent.
func (a *announcer) relayCount(b *entry, from wire.PeerID) int {
	switch {
	case a.cfg.Fanout > 0:
		return a.fanout()
	case b.facts.Via == arrival.Own && (b.asShards || b.goesToAll() && a.fullMesh()):
		return len(a.peers)
	case a.fromProducerToAll(b, from), from != "" && b.block.Coded() && !b.asShards: // each receiver of an ID list may fetch the whole body
		return extraAnnouncements
	}
	return a.fanout()
}

// fromProducerToAll reports whether an announcement came from the block's producer, which has sent it to all other
// peers, too.
func (a *announcer) fromProducerToAll(b *entry, from wire.PeerID) bool {
	isToAll := a.cfg.Fanout == 0 && b.goesToAll() && a.fullMesh()
	return isToAll && from != "" && from == a.orderers.Peers[b.block.Signer]
}

// isSmall reports whether the announcement of a block is so small that its producer can send it to all peers of a full
// mesh, with all transactions. In networks without coding there are larger blocks, which are announced with an ID list.
func (b *entry) isSmall() bool { return b.block.BodyBytes <= block.CodedAbove }

// goesToAll reports whether the producer announces a block to all peers of a full mesh.
func (b *entry) goesToAll() bool { return b.isSmall() || b.block.Coded() }
