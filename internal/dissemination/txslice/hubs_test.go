package txslice

import (
	"fmt"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// newFirewalledMesh returns a mesh in which only the leader and a to c accept connections.
func newFirewalledMesh(t *testing.T) *mesh {
	const edges = "odefgh"
	m := newMesh(t)
	for _, a := range edges {
		for _, b := range edges {
			m.peers[wire.PeerID(a)].PeerDown(m.now, wire.PeerID(b))
		}
	}

	for range 2 { // the hubs answer the reports of the edges
		for _, p := range m.peers {
			others := len(m.ids) - 1
			p.SetReach(others, others-p.Neighbours())
			p.SetRelaying(m.now, message.Relaying{})
		}
		m.run(2 * delay)
	}
	return m
}

func TestEdgeReachesAllPeersThroughHubs(t *testing.T) {
	const batches = 100 // more than the initial credit pays for
	m := newFirewalledMesh(t)
	m.load(batches)
	m.run(crossing)
	m.wantAll()

	if o := m.peers[origin]; o.uploaded > batches*batchBytes*106/100 || m.peers["d"].Stats().Forwarded > 0 {
		t.Errorf("the origin uploads %d bytes, or an edge relays", o.uploaded)
	}

	m.run(3 * keepFor)
	if p := m.peers["d"]; len(p.streams)+len(p.heldFor) > 0 || !p.Deadline().IsZero() {
		t.Error("an idle edge keeps a stream or a timer")
	}
}

func TestSilentHubOnlyDelaysEdges(t *testing.T) {
	m := newFirewalledMesh(t)
	m.peers["a"].tamper = func(wire.PeerID, message.Message) message.Message { return nil }
	m.load(8)
	m.run(time.Second)
	m.wantAll()
}

func TestCarriedManifestsMayOvertakeEachOther(t *testing.T) {
	m := newFirewalledMesh(t)
	p := m.peers["d"]
	for _, first := range []uint64{9, 7, 9, 8, 7} {
		p.Receive(m.now, "a", &message.Manifest{First: first, Bytes: 10, Digests: []uint64{1}, Origin: origin})
	}
	if got := len(p.streamOf(origin).incomplete); got != 3 {
		t.Errorf("awaits %d batches, want each of the three once", got)
	}
}

func TestInventedOriginsTakeOnlyTheirHubsShare(t *testing.T) {
	m := newFirewalledMesh(t)
	p := m.peers["d"]
	m.peers["a"].tamper = func(wire.PeerID, message.Message) message.Message { return nil }
	for i := range uint64(100_000) {
		invented := wire.PeerID(fmt.Sprint("invented", i%7))
		p.Receive(m.now, "a", &message.Manifest{First: i, Bytes: 10, Digests: []uint64{1}, Origin: invented})
	}
	if len(p.streams) > 5 || p.heldBytes > maxHeldBytes/2+SliceBytes {
		t.Errorf("holds %d bytes of %d origins", p.heldBytes, len(p.streams))
	}

	m.load(1)
	m.run(time.Second)
	m.wantAll()
}

// A member has failed, so that all lack one. Two of them deny that.
func TestMinorityCannotMakeItselfTheOnlyHubs(t *testing.T) {
	m := newMesh(t)
	o := m.peers[origin]
	o.SetReach(len(m.ids), 1)
	for _, name := range "Lcdefgh" {
		o.Receive(m.now, wire.PeerID(name), &message.Relaying{Unreached: 1})
	}
	if o.IsEdge() || len(o.relays(m.now)) != 8 {
		t.Errorf("the origin has %d relays, and is an edge: %v", len(o.relays(m.now)), o.IsEdge())
	}
}

func TestOlderNeighbourGetsNothingThatItCannotRead(t *testing.T) {
	m := newMesh(t)
	for _, p := range m.peers {
		p.PeerDown(m.now, "h")
		p.PeerUp("h", delay, true)
	}
	m.peers["g"].SetRelaying(m.now, message.Relaying{Paused: true, Behind: true})
	m.run(2 * delay)
	if got := m.peers["h"].byID["g"].relaying; got != (message.Relaying{Paused: true}) {
		t.Errorf("it is told %+v", got)
	}

	m.peers["h"].downloaded = 0
	m.load(2)
	m.run(crossing)

	m.wantAll("g", "h")
	if got := m.peers["h"].downloaded; got > 0 {
		t.Errorf("it downloads %d bytes", got)
	}
}
