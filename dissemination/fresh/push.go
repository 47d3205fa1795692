package fresh

import (
	"slices"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// In a large network the pools lack the transactions of a new block, since these were routed to the orderers. If the announcement of a small
// block took them to random neighbours, each peer would get a dozen copies. Without them, each peer would have to fetch them. So the
// announcement travels along a tree with the transactions, and a little later to a few other neighbours without them: the eager and lazy
// push of Plumtree (Leitão and others, 2007). A peer that the tree has missed fetches the transactions, and relays the announcement as usual.
const (
	// maxFloodedBytes is the size of the prefilled transactions up to which an announcement goes to random neighbours. It is about that of
	// the rest of the announcement.
	maxFloodedBytes = 512
	// The lazy push waits for lazyHops times the latency of a link, and for lazyMargin. By then the tree has reached most peers.
	lazyHops   = 3
	lazyMargin = 30 * time.Millisecond
	// lazyFanout is the number of random receivers of the lazy push, besides those in a second tree, if the last block was pushed less
	// than streamGap ago. The next block then probably reveals a gap soon. Otherwise there are as many receivers as usual.
	lazyFanout = 1
	streamGap  = 500 * time.Millisecond
)

// PushTree is this peer's place in the tree of a small block.
type PushTree struct {
	Parent   wire.PeerID // empty: none
	Children []wire.PeerID
	Backups  []wire.PeerID // the children in a second tree
	Delay    time.Duration // the usual latency of a link
}

// SetPushTrees sets the function that returns the tree of a block, and reports whether there is one. IsOwn means that this peer has produced
// the block.
func (e *Engine) SetPushTrees(treeOf func(b message.Block, isOwn bool) (PushTree, bool)) {
	e.announcer.treeOf = treeOf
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
	if a.treeOf == nil || a.cfg.Mode == PullOnly || a.cfg.Fanout > 0 || !b.isSmall() || p.bytes <= maxFloodedBytes {
		return PushTree{}, false
	}
	return a.treeOf(b.block, b.facts.Via == arrival.Own)
}

// pushOwn pushes a block that this peer has produced, and reports whether it has. The other orderers get it at once, since they have to
// vote on it.
func (a *announcer) pushOwn(now time.Time, b *entry, txs []ProposedTx) bool {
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
	tree.Children = append(tree.Children, slices.DeleteFunc(a.ordererNeighbours(), func(id wire.PeerID) bool { return slices.Contains(tree.Children, id) })...)
	b.pushed = true
	a.send(b, tree.Children, p)
	a.pushLazily(now, b, tree)
	return true
}

// pushReceived relays an announcement with transactions along the block's tree. Unless the
// announcement has come the expected way, the caller's relay sends it to random neighbours too.
func (a *announcer) pushReceived(now time.Time, b *entry, from wire.PeerID, m *message.Announce) {
	if b.pushed || b.isPrivate || m.Pulled || b.block.Height <= a.tip.Height || b.stage == FetchingIDs || !a.mayAnnounce(b.block.Height) {
		return
	}
	var p prefill
	for i, index := range m.PrefillIndexes {
		p.add(index, m.PrefillSizes[i], maxPrefillBytes)
	}
	if p.bytes <= maxFloodedBytes && b.isSmall() && !a.fullMesh() && !b.relayed {
		b.prefill = p // also what this peer has in its pool, since it may have routed that
	}
	tree, ok := a.pushTree(b, p)
	if !ok {
		return
	}
	b.pushed = true
	a.send(b, slices.DeleteFunc(tree.Children, func(id wire.PeerID) bool { return id == from }), p)
	isFromLeader := a.pullHeaders && from == a.orderers.Peers[b.block.Signer]
	if !b.relayed && (from == tree.Parent || isFromLeader) {
		a.pushLazily(now, b, tree)
	}
}

// pushLazily schedules the announcements without transactions, in place of the usual relay.
func (a *announcer) pushLazily(now time.Time, b *entry, tree PushTree) {
	count := a.fanout()
	if now.Sub(a.pushedAt) < streamGap {
		count = lazyFanout
	}
	isOutside := func(id wire.PeerID) bool { return id != tree.Parent && !slices.Contains(tree.Children, id) }
	to := slices.DeleteFunc(tree.Backups, func(id wire.PeerID) bool { return !isOutside(id) })
	to = append(to, a.sample(count, func(n *neighbour) bool { return isOutside(n.id) && !slices.Contains(to, n.id) })...)
	b.relayed, b.prefill, a.pushedAt = true, prefill{}, now
	a.lazy = append(a.lazy, postponed{b, to, now.Add(lazyHops*tree.Delay + lazyMargin)})
}

// announceDue sends the announcements that are due. Lazy ones go only to the neighbours that may still lack their blocks.
func (a *announcer) announceDue(now time.Time) {
	if deadline.Due(a.postponed.at, now) {
		a.announcePostponed()
	}
	for ; len(a.lazy) > 0 && !a.lazy[0].at.After(now); a.lazy = a.lazy[1:] {
		x := a.lazy[0]
		if b := x.block; a.blocks[b.block.ID] == b {
			a.announce(b, "", slices.DeleteFunc(x.to, func(p wire.PeerID) bool { return a.byID[p] == nil || a.byID[p].tip >= b.block.Height }))
		}
	}
}
