package spread

import (
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// PushTree is a peer's place in the tree along which a block that is too small for shards travels with its transactions. It is the tree
// of one stripe, which depends on the block, so that blocks load different peers.
type PushTree struct {
	Parent   wire.PeerID // empty at the producer, and if the stripe does not reach this peer
	Children []wire.PeerID
	Backups  []wire.PeerID // the children in another stripe
	Delay    time.Duration // one way, to the median neighbour
}

// PushTree returns the tree for a block. It reports false in a full mesh, and for a block of this peer that it cannot send along a tree.
func (s *Spreader) PushTree(d message.Block, isOwn bool) (PushTree, bool) {
	f := s.forestFor(d.Signer)
	stripe := d.ShortID() % stripes
	t := &f.byStripe[stripe]
	hasTrees := !s.fullMesh() && len(s.peers) > 0
	hasFirstRelay := f.isRootOrderer() && len(t.children) > 0
	if !hasTrees || (isOwn && !hasFirstRelay) {
		return PushTree{}, false
	}
	var tree PushTree
	if t.parent != nil {
		tree.Parent = t.parent.id
	}
	for n := range f.receivers(int(stripe)) {
		tree.Children = append(tree.Children, n.id)
	}
	tree.Children = append(tree.Children, s.idsOf(func(n *neighbour) bool { return f.link(n).dependsOnThisPeer(int(stripe)) })...)
	for n := range f.receivers(int(stripe+stripes/2+1) % stripes) { // adjacent stripes often have the same parents
		tree.Backups = append(tree.Backups, n.id)
	}
	delays := make([]time.Duration, len(s.peers))
	for i, n := range s.peers {
		delays[i] = n.distance()
	}
	tree.Delay = median(delays)
	return tree, true
}

// dependsOnThisPeer reports whether the neighbour has no parent in a stripe, and gets its earliest stripe from this peer. So exactly
// one peer pushes the stripe's blocks to it, and it need not wait for the lazy push.
func (l *treeLink) dependsOnThisPeer(stripe int) bool {
	return l.routes != 0 && !(l.routes | l.childIn).has(stripe) && l.childIn.has(int(l.earliest))
}
