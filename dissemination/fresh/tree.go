package fresh

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// In a large network the pools lack the transactions of a new block, since these were routed to the orderers. If the
// announcement of a small block took them to random neighbours, each peer would get a dozen copies. Without them, each
// peer would have to fetch them. So the announcement travels along a tree with the transactions, and a little later to
// a few other neighbours without them: the eager and lazy push of Plumtree (Leitão and others, 2007). A peer that the
// tree has missed fetches the transactions, and relays the announcement as usual.
const (
	// maxFloodedBytes is the size of the prefilled transactions up to which an announcement goes to random neighbours.
	// It is about that of the rest of the announcement. A tree would save bytes, but take more hops.
	maxFloodedBytes = 512
	// The lazy push waits for lazyHops times the latency of a link, and for lazyMargin. By then the tree has reached
	// most peers. On short links, processing and queues take longer than the hops, which the margin covers.
	lazyHops   = 3
	lazyMargin = 30 * time.Millisecond
	// lazyFanout is the number of random receivers of the lazy push, besides those in a second tree, if the last block
	// was pushed less than tuning.StreamGap ago. The next block then probably reveals a gap soon. Otherwise there are as many
	// receivers as usual.
	lazyFanout = 1
)

// PushTree is this peer's place in the tree of a small block.
type PushTree struct {
	Parent   wire.PeerID // empty: none
	Children []wire.PeerID
	Backups  []wire.PeerID // the children in a second tree
	Delay    time.Duration // the usual latency of a link
}

// SetPushTrees sets the function that returns the tree of a block, and reports whether there is one. IsOwn means that
// this peer has produced the block.
func (e *Engine) SetPushTrees(treeOf func(b message.Block, isOwn bool) (PushTree, bool)) {
	e.announcer.treeOf = treeOf
}

// SetTrees sets the function that chooses the receivers of a coded block's announcement by the trees of its shards. If the function
// reports false, or Config.Fanout is set, the receivers are random.
func (e *Engine) SetTrees(targets func(now time.Time, b message.Block) ([]wire.PeerID, bool)) {
	e.announcer.treeTargets = targets
}

// shardChildren returns this peer's children in the trees of a block's shards, and reports whether the announcement
// that a neighbour has sent follows these trees.
func (a *announcer) shardChildren(b *entry, from wire.PeerID) ([]wire.PeerID, bool) {
	usesTrees := a.treeTargets != nil && a.cfg.Fanout <= 0 // a set fan-out means random receivers
	if !usesTrees || !b.asShards || from == "" {
		return nil, false
	}

	children, ok := a.treeTargets(b.facts.FirstSeen, b.block)
	return slices.DeleteFunc(children, func(id wire.PeerID) bool { return id == from }), ok
}

// deadline returns when announceDue has something to send; zero means never.
func (a *announcer) deadline() time.Time {
	if len(a.lazy) == 0 {
		return a.postponed.at
	}
	return deadline.Earliest(a.postponed.at, a.lazy[0].at)
}

// pushTree returns the tree of a block whose announcement has a prefill, and reports whether the block travels along it.
func (a *announcer) pushTree(b *entry, p prefill) (PushTree, bool) {
	usesTrees := a.treeOf != nil && a.cfg.Mode != PullOnly && a.cfg.Fanout <= 0 // a set fan-out means random receivers
	needsTree := b.isSmall() && p.bytes > maxFloodedBytes
	if !usesTrees || !needsTree {
		return PushTree{}, false
	}
	return a.treeOf(b.block, b.isOwn)
}

// pushOwnAlongTree pushes a block that this peer has produced along its tree. It returns false if the block takes no tree.
func (a *announcer) pushOwnAlongTree(now time.Time, b *entry, txs []ProposedTx) bool {
	var p prefill
	for i, t := range txs {
		if t.LikelyUnknown(now) {
			p.add(uint32(i), t.Size, maxPrefillBytes)
		}
	}

	tree, ok := a.pushTree(b, p)
	if !ok {
		return false
	}

	// The other orderers get the block at once, since they have to vote on it.
	for _, id := range a.ordererNeighbours() {
		if !slices.Contains(tree.Children, id) {
			tree.Children = append(tree.Children, id)
		}
	}

	b.pushed = true
	a.send(b, tree.Children, p)
	a.pushLazily(now, b, tree)
	return true
}

// relayAlongTree relays an announcement with transactions along the block's tree. Unless the
// announcement has come the expected way, the caller's push sends it to random neighbours too.
func (a *announcer) relayAlongTree(now time.Time, b *entry, from wire.PeerID, m *message.Announce) {
	isNews := !b.pushed && !m.Pulled && b.block.Height > a.tip.Height
	mayRelay := !b.isPrivate && a.mayAnnounce(b.block.Height)
	doubtsTxs := b.stage == FetchingIDs // they have not matched the header
	if !isNews || !mayRelay || doubtsTxs {
		return
	}

	var p prefill
	for i, index := range m.PrefillIndexes {
		p.add(index, m.PrefillSizes[i], maxPrefillBytes)
	}

	// A prefill that is too small for a tree goes whole into the usual relay. That includes what this peer has in its
	// pool: it may have routed those transactions, and then other pools lack them.
	isFlooded := p.bytes <= maxFloodedBytes && b.isSmall() && !a.fullMesh()
	if isFlooded && !b.relayed {
		b.prefill = p
	}

	tree, ok := a.pushTree(b, p)
	if !ok {
		return
	}
	b.pushed = true
	children := slices.DeleteFunc(tree.Children, func(id wire.PeerID) bool { return id == from })
	a.send(b, children, p)

	// Only an orderer pulls headers, and it expects the block from the leader: see pushOwnAlongTree.
	isFromLeader := a.pullHeaders && from == a.orderers.Peers[b.block.Signer]
	cameExpectedWay := from == tree.Parent || isFromLeader
	if cameExpectedWay && !b.relayed {
		a.pushLazily(now, b, tree)
	}
}

// pushLazily schedules the announcements without transactions, in place of the usual relay.
func (a *announcer) pushLazily(now time.Time, b *entry, tree PushTree) {
	count := a.fanout()
	if now.Sub(a.pushedAt) < tuning.StreamGap {
		count = lazyFanout
	}
	a.pushedAt = now

	// The receivers are the children in the second tree and some random neighbours, unless the first tree covers them.
	isInTree := func(id wire.PeerID) bool { return id == tree.Parent || slices.Contains(tree.Children, id) }
	backups := slices.DeleteFunc(tree.Backups, isInTree)
	random := a.sample(count, func(n *neighbour) bool { return !isInTree(n.id) && !slices.Contains(backups, n.id) })

	b.relayed = true
	b.prefill = prefill{}
	a.lazy = append(a.lazy, postponed{
		block: b,
		to:    append(backups, random...),
		at:    now.Add(lazyHops*tree.Delay + lazyMargin),
	})
}

// announceDue sends the announcements that are due. Lazy ones go only to the neighbours that may still lack their
// blocks.
func (a *announcer) announceDue(now time.Time) {
	if deadline.Due(a.postponed.at, now) {
		a.announcePostponed()
	}

	for len(a.lazy) > 0 && !a.lazy[0].at.After(now) {
		due := a.lazy[0]
		a.lazy = a.lazy[1:]

		b := due.block
		if a.blocks[b.block.ID] != b {
			continue // the block has been forgotten meanwhile
		}

		to := slices.DeleteFunc(due.to, func(id wire.PeerID) bool {
			n := a.byID[id]
			return n == nil || n.tip >= b.block.Height
		})
		a.announce(b, "", to)
	}
}
