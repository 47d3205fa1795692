package events

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/p2p/upkeep"
)

// The model of GossipSub is flooding on a mesh: a peer forwards a batch with any new transaction to all its mesh neighbours but the sender. The
// mesh has the degrees of package p2p. The model omits the control messages: GRAFT, PRUNE, IHAVE, IWANT and IDONTWANT.
const (
	maxMeshDegree = upkeep.MeshDegree + 1
	heartbeat     = time.Second
	// gossipOverhead is the bytes that GossipSub adds to a batch, most of them for the topic's name.
	gossipOverhead = 48
)

// gossiped is a batch of transactions on its way through the mesh.
type gossiped struct{ *message.Txs }

// gossip sends a batch to the peer's mesh neighbours, except for the one from which it came.
func (t *txDriver) gossip(w *world, m gossiped, from *peer) {
	if t.peer.misbehave(m.Txs) == nil {
		return
	}
	size := int64(message.Size(m.Txs) + gossipOverhead)
	for _, to := range t.mesh {
		if to != from {
			t.peer.send(w, to, m.Lane(), size, m)
		}
	}
}

// deliver implements payload.
func (m gossiped) deliver(w *world, from, to *peer) {
	t := to.txDriver()
	if len(w.offerTxs(t.peer, from, m.Txs.Txs, false)) > 0 {
		t.gossip(w, m, from)
	}
}

// maintainMeshes is the heartbeat of all peers. One with too few mesh neighbours grafts random ones that have room.
func (w *world) maintainMeshes() {
	w.after(heartbeat, handlerFunc((*world).maintainMeshes))
	for _, p := range w.peers {
		if !p.alive || len(p.txDriver().mesh) >= upkeep.MeshDegree {
			continue
		}
		t := p.txDriver()
		for _, i := range w.rng.Perm(len(p.flows)) {
			other := p.flows[i].to
			if o := other.txDriver(); len(t.mesh) < upkeep.MeshDegree && len(o.mesh) < maxMeshDegree && w.passes(p, other) && !slices.Contains(t.mesh, other) {
				t.mesh, o.mesh = append(t.mesh, other), append(o.mesh, p)
			}
		}
	}
}
