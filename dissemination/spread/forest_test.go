package spread

import (
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// keyOf returns the key of an orderer, which is named by a letter. The letter is also the ID of its forest.
func keyOf(orderer wire.PeerID) block.PublicKey { return block.PublicKey{orderer[0]} }

func orderers(ids ...wire.PeerID) message.Orderers {
	o := message.Orderers{Peers: map[block.PublicKey]wire.PeerID{}, Root: ids[0]}
	for _, id := range ids {
		o.Peers[keyOf(id)] = id
	}
	return o
}

// inForests returns peer x in a large network. Of its neighbours, the first ones take part in the orderers' own forests.
func inForests(o message.Orderers, neighbours, upgraded int) *Spreader {
	s := wide(neighbours)
	s.SetOrderers(o)
	for _, p := range names(upgraded) {
		s.SupportsForests(start, p)
	}
	return s
}

// sentInForest returns the receivers of the pending messages about a forest, and of the ones that are due until a time.
func sentInForest(s *Spreader, id uint64, untilMs int) (to []wire.PeerID) {
	for due := s.Deadline(); !due.IsZero() && due.Before(at(untilMs)); due = s.Deadline() {
		s.Tick(due)
	}
	for _, x := range s.Effects() {
		send, _ := x.(effect.Send)
		routes, _ := send.Msg.(*message.Stripes)
		graft, _ := send.Msg.(*message.Graft)
		if routes != nil && routes.Forest == id || graft != nil && graft.Forest == id {
			to = append(to, send.To...)
		}
	}
	slices.Sort(to)
	return slices.Compact(to)
}

// routesIn returns an advertisement of all stripes of a forest.
func routesIn(id uint64) *message.Stripes {
	m := claims(20)
	m.Forest = id
	return m
}

// Older peers would penalize a message about an orderer's own forest, so they get none, even if they send one. An orderer
// assigns its stripes only if three quarters of its neighbours take part.
func TestOlderPeersHearNothingOfForests(t *testing.T) {
	for _, upgraded := range []int{5, 6} {
		s := inForests(orderers("a", "x"), 8, upgraded)
		for _, p := range names(8) {
			m := routesIn('a')
			m.Resend = true
			s.OnStripes(start, p, m)
			s.OnGraft(start, p, &message.Graft{Forest: 'a', Stripes: 1})
		}
		if to := sentInForest(s, 'a', 1000); !slices.Equal(to, names(upgraded)) {
			t.Errorf("%d upgraded neighbours: messages go to %v", upgraded, to)
		}
		s = inForests(orderers("a", "x"), 8, upgraded)
		if to, want := sentInForest(s, 'x', 1000), map[int][]wire.PeerID{6: names(6)}[upgraded]; !slices.Equal(to, want) {
			t.Errorf("%d upgraded neighbours: the orderer assigns stripes to %v, want %v", upgraded, to, want)
		}
	}
}

// An orderer withdraws its stripes when too few neighbours take part in its forest, and uses the shared one again.
func TestOrderersReturnToTheSharedForest(t *testing.T) {
	s := inForests(orderers("x", "a"), 8, 6)
	sentInForest(s, 'x', 1000)
	if s.forestFor(keyOf("x")).isShared() {
		t.Fatal("the orderer does not use its own forest")
	}
	s.PeerDown(at(1000), "p00")
	if to := sentInForest(s, 'x', 2000); !slices.Equal(to, names(6)[1:]) || !s.forestFor(keyOf("x")).isShared() {
		t.Errorf("the orderer withdraws its stripes from %v, and uses forest %d", to, s.forestFor(keyOf("x")).id)
	}
}

// Peers learn of a new orderer, or of the size of the network, at different times. The later one asks for the latencies that it
// has ignored, and gets them from roots and other peers. A full mesh has no forests.
func TestLatePeersJoinForests(t *testing.T) {
	s := inForests(orderers("a", "b"), 4, 4)
	s.SetOrderers(orderers("a", "b", "c"))
	if to := sentInForest(s, 'c', 1000); len(to) != 4 {
		t.Errorf("after a change of the orderers, the peer asks %v", to)
	}
	s.SetMembers(5)
	s.SetOrderers(orderers("a", "b", "d"))
	if to := sentInForest(s, 'd', 1000); to != nil {
		t.Errorf("in a full mesh, the peer asks %v", to)
	}
	s.SetMembers(1000)
	if to := sentInForest(s, 'd', 1000); len(to) != 4 {
		t.Errorf("after the network has grown, the peer asks %v", to)
	}
	for _, id := range []uint64{'a', 'x'} {
		s := inForests(orderers("a", "x"), 4, 4)
		s.OnStripes(start, "p00", routesIn('a'))
		sentInForest(s, id, 2000) // longer than refreshDelay
		s.OnStripes(at(2000), "p02", &message.Stripes{Forest: id, Latencies: noRoutes(), Resend: true})
		if to := sentInForest(s, id, 3000); !slices.Equal(to, []wire.PeerID{"p02"}) {
			t.Errorf("forest %c: the answer goes to %v", id, to)
		}
	}
}

// When an orderer is removed, its blocks and its forest's messages do no harm, and the other forests keep their parents.
func TestForestsOutliveOtherOrderers(t *testing.T) {
	s := inForests(orderers("a", "b", "c"), 4, 4)
	s.OnStripes(start, "p00", routesIn('a'))
	s.OnStripes(start, "p01", routesIn('c'))
	sentInForest(s, 'c', 1000)
	d := described(t, 1, 200_000)
	d.Signer = keyOf("a")
	s.Announced(at(1000), "p00", d, d.BodyCode.DataLeaves(), false)
	s.SetOrderers(orderers("b", "c"))
	s.OnStripes(at(1000), "p00", routesIn('a'))
	f := s.forestFor(keyOf("c"))
	if f.id != 'c' || f.link(s.byID["p01"]).parentIn.count() != 3*maxPerNeighbour || f.link(s.byID["p00"]).advertised {
		t.Errorf("forest %c has the links %+v and %+v", f.id, f.link(s.byID["p00"]), f.link(s.byID["p01"]))
	}
	s.Completed(at(1100), d.ID)
	if to := sentInForest(s, 'a', 2000); to != nil || !s.entry(d.ID).forest.isShared() {
		t.Errorf("messages about the removed forest go to %v, and its block uses forest %d", to, s.entry(d.ID).forest.id)
	}
}

// The first orderer has no say in the blocks of another one: it cannot make a peer send their shards to all neighbours.
func TestOnlyTheProducerAppointsRelays(t *testing.T) {
	for _, members := range []int{7, 1000} {
		s := inForests(orderers("a", "b"), 4, 4)
		s.SetMembers(members)
		s.PeerUp(start, "a")
		s.PeerUp(start, "b")
		s.OnStripes(start, "p00", routesIn('b'))
		sentInForest(s, 'b', 1000)
		d := described(t, 1, 200_000)
		d.Signer = keyOf("b")
		s.Announced(at(1000), "b", d, d.BodyCode.DataLeaves(), false)
		for leaf, from := range []wire.PeerID{"a", "b"} {
			before := s.Stats().Relayed
			s.OnShards(at(1001), from, &message.Shards{
				ShortBlockID: d.ShortID(), Part: message.PartBody, Span: coding.Span{First: leaf, Leaves: 1}, Relay: true, Bytes: d.BodyCode.LeafBytes(),
			})
			if n := s.Stats().Relayed - before; (n == 5) != (from == "b") {
				t.Errorf("%d members: shards from %s go to %d neighbours", members, from, n)
			}
		}
	}
}

// An orderer that spreads another one's block reassigns stripes when a relay withholds shards. It keeps its routes in that forest,
// however few of its neighbours take part.
func TestOnlyTheRootWithdrawsStripes(t *testing.T) {
	s := inForests(orderers("a", "x"), 8, 5)
	s.OnStripes(start, "p00", routesIn('a'))
	sentInForest(s, 'a', 1000)
	f := s.forest('a')
	if f.assignStripes(start); !f.hasRoutes() {
		t.Error("the orderer has lost its routes")
	}
}

// The number of members lags behind while a network starts. So an orderer that is a bootstrap peer takes the network for a full mesh
// when most of its first neighbours leave. It assigns their stripes once it learns the true size, and does not wait for a block.
func TestOrdererAssignsStripesAfterFullMesh(t *testing.T) {
	const remaining = 16
	s := inForests(orderers("x"), wire.FullMeshMax, 0)
	s.SetMembers(remaining)
	sentInForest(s, 0, 1000)
	for _, p := range names(wire.FullMeshMax)[remaining:] {
		s.PeerDown(at(1000), p)
	}
	if s.Tick(at(2000)); len(s.Effects()) > 0 || !s.Deadline().IsZero() {
		t.Error("the orderer maintains trees in a full mesh")
	}
	s.SetMembers(1000)
	if to := sentInForest(s, 0, 3000); len(to) != remaining || s.shared.children != stripes {
		t.Errorf("%d of %d stripes have a relay, and assignments go to %v", s.shared.children, stripes, to)
	}
}

// Neighbours do not repeat their advertisements. So a peer acts on those that it got while it took the network for a full mesh.
func TestPeerChoosesParentsAfterFullMesh(t *testing.T) {
	s := inForests(orderers("a"), 16, 16)
	s.SetMembers(17)
	for _, p := range names(16) {
		s.OnStripes(start, p, claims(20))
	}
	if s.Tick(at(1000)); s.shared.hasRoutes() {
		t.Error("the peer chooses parents in a full mesh")
	}
	s.SetMembers(1000)
	sentInForest(s, 0, 2000)
	if got := routesOf(&s.shared.advertised.Latencies).count(); got != stripes {
		t.Errorf("the peer advertises %d of %d stripes", got, stripes)
	}
}

// A new neighbour can end the full mesh before the number of members does.
func TestNewNeighbourEndsFullMesh(t *testing.T) {
	s := inForests(orderers("a", "b"), wire.FullMeshMax-1, wire.FullMeshMax-1)
	s.SetMembers(wire.FullMeshMax)
	s.SetOrderers(orderers("a", "b", "c"))
	s.PeerUp(start, "z")
	s.SetMembers(wire.FullMeshMax + 1)
	if to := sentInForest(s, 'c', 1000); len(to) != wire.FullMeshMax-1 {
		t.Errorf("the peer asks %d neighbours for their latencies", len(to))
	}
}

// When a network outgrows a full mesh again, an orderer's former relays have the time to find other parents.
func TestRelaysLingerAfterFullMesh(t *testing.T) {
	s, d := inForests(orderers("a", "x"), 8, 8), described(t, 1, 200_000)
	run(s, 0, 1000)
	s.Announced(at(1000), "p00", d, 0, false)
	s.Completed(at(1000), d.ID)
	s.SetMembers(20)
	for _, p := range names(12)[8:] {
		s.PeerUp(at(1000), p)
		s.SupportsForests(at(1000), p)
	}
	s.SetMembers(1000)
	if run(s, 2000, 2100); s.forest('x').lingeringStripes() == 0 {
		t.Error("the former relays are pruned at once")
	}
}
