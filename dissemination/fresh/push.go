package fresh

import (
	"math"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// extraAnnouncements is the number of neighbours to which a peer in a full mesh relays the announcement of a small or
// coded block if the announcement came from the producer (a guess). The producer itself announces the block to all its
// neighbours. The relayed announcements reach peers that are not connected to the producer, and peers to which the
// producer's announcement was lost.
const extraAnnouncements = 3

// announcer decides to whom the announcement of a block goes, when, and with which transactions. Each peer pushes a new
// block once, to random neighbours (infect and die). Those that no push reaches get the block by pull.
//
//	producer ── Announce ──▶ neighbours ── Announce ──▶ their neighbours, which push it unless they have done so
type announcer struct {
	*view
	treeTargets func(time.Time, message.Block) ([]wire.PeerID, bool) // see SetTrees
	treeOf      func(message.Block, bool) (PushTree, bool)           // see SetPushTrees
	postponed   postponed
	pushedAt    time.Time   // when the last block was pushed along a tree
	lazy        []postponed // the lazy pushes, in order of their blocks' arrival
}

// push announces a new block to random neighbours. From is the neighbour that has announced it to this peer, or empty
// for this peer's own block. Only for that does sending matter.
func (a *announcer) push(now time.Time, b *entry, from wire.PeerID, sending Sending) {
	// 1. Push only news, and only once.
	isOwn := from == ""
	isNews := !b.relayed && b.block.Height > a.tip.Height
	mayRelay := !b.isPrivate && (isOwn || a.mayAnnounce(b.block.Height))
	if a.cfg.Mode == PullOnly || !isNews || !mayRelay {
		return
	}
	b.relayed = true

	// 2. If the block's shards flow down trees, its announcement takes the same way.
	if children, ok := a.shardChildren(b, from); ok {
		a.announce(b, from, children)
		return
	}

	// 3. Decide how many neighbours get it.
	isProducer := b.isOwn
	isCodedIDList := b.block.Coded() && !b.asShards
	var count int
	switch {
	case a.cfg.Fanout > 0: // the setting overrides all other cases
		count = a.cfg.Fanout
	case isProducer && b.asShards: // nobody can verify a shard without the announcement
		count = len(a.peers)
	case isProducer && b.goesToAll() && a.fullMesh(): // one hop reaches everybody
		count = len(a.peers)
	case a.fromProducerToAll(b, from): // the others have it too, unless their copy is lost
		count = extraAnnouncements
	case !isOwn && isCodedIDList: // each receiver may fetch the whole body
		count = extraAnnouncements
	default:
		count = a.fanout()
	}

	// 4. Draw them among the live neighbours that may lack the block. If there are places for all, dead ones get theirs
	// too: the verdict may be wrong, and votes and shards depend on the announcement.
	isToAll := count >= len(a.peers)
	to := a.sample(count, func(n *neighbour) bool {
		mayLack := n.id != from && n.tip < b.block.Height
		return mayLack && (!n.isDead || isToAll)
	})

	// 5. Send the announcement. Neighbours that relay none of the producer's shards get theirs after the shards.
	to = a.postponeIdle(now, b, to, sending)
	a.announce(b, from, to)
}

// fanout returns the usual number of neighbours that get an announcement. The method push has the exceptions.
func (v *view) fanout() int {
	if v.cfg.Fanout > 0 {
		return v.cfg.Fanout
	}
	members := max(v.members, len(v.peers)+1)
	return int(math.Ceil(math.Log(float64(members)))) + 7 // Config.Fanout explains the formula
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
	m.PrefillIndexes = p.indexes
	m.PrefillSizes = p.sizes
	a.effects.Add(effect.Send{To: to, Msg: m})
}

// announcement returns this peer's announcement of the block.
func (b *entry) announcement() *message.Announce {
	hop := 0
	if !b.isOwn {
		hop = min(b.facts.Hop+1, message.MaxHop)
	}
	return &message.Announce{Block: b.block, Hop: hop, Complete: b.complete(), HasIDList: !b.asShards, PlannedShards: b.plannedShards}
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
