package events

import (
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
	"grapevine/testnet/baseline/fabric"
	"grapevine/testnet/scenario"
)

// fabrics has the settings of the two variants of Fabric's gossip, by protocol name.
var fabrics = map[string]func(scenario.FabricSettings) fabric.Config{
	"fabric":          scenario.FabricSettings.Protocol,
	"fabric-enhanced": func(scenario.FabricSettings) fabric.Config { return fabric.Enhanced() },
}

// fabricDriver is the driver of Fabric's gossip. Its core learns its neighbours' heights from its
// own messages, so the driver ignores membership.
type fabricDriver struct {
	core *fabric.Peer
	peer *peer
}

func newFabric(w *world, p *peer, seed uint64) driver {
	var chain []fabric.Block
	for _, b := range w.blocks[:p.tip.Height] {
		chain = append(chain, b.fabric())
	}
	return &fabricDriver{fabric.New(fabrics[w.out.Protocol](w.plan.Fabric), seed, w.time(), chain), p}
}

func (b *simBlock) fabric() fabric.Block {
	return fabric.Block{ID: b.id, Parent: b.parent, Height: b.height, Size: b.bytes}
}

func (f *fabricDriver) peerUp(now time.Time, other *peer)       { f.core.PeerUp(now, other.id) }
func (f *fabricDriver) peerDown(now time.Time, other *peer)     { f.core.PeerDown(now, other.id) }
func (f *fabricDriver) heightReported(time.Time, *peer, uint64) {}
func (f *fabricDriver) setMembers(int)                          {}
func (f *fabricDriver) propose(w *world, b *simBlock)           { f.core.Proposed(w.time(), b.fabric()) }
func (f *fabricDriver) deadline() time.Time                     { return f.core.Deadline() }
func (f *fabricDriver) duplicateBytes() int64                   { return int64(f.core.Stats().DuplicateBytes) }

func (f *fabricDriver) tick(now time.Time) {
	if deadline.Due(f.core.Deadline(), now) {
		f.core.Tick(now)
	}
}

// fabricMessage is a message of Fabric's gossip in flight.
type fabricMessage struct{ fabric.Message }

func (m fabricMessage) deliver(w *world, from, to *peer) {
	to.driver.(*fabricDriver).core.Receive(w.time(), from.id, m.Message)
}

func (f *fabricDriver) applyEffects(w *world) bool {
	list := f.core.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case fabric.Send:
			size, what := int64(wire.FramedSize(fabric.Size(x.Message))), payload(fabricMessage{x.Message})
			for _, id := range x.To {
				f.peer.send(w, w.peer(id), fabric.Lane(x.Message), size, what)
			}
		case fabric.Accept:
			f.peer.accept(w, w.blocksByID[x.Block.ID], arrival.Facts{Via: x.Via, From: x.From, Hop: x.Hop})
		}
	}
	return len(list) > 0
}
