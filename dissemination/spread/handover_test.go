package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// withChild returns a peer whose parent in stripe 5 is p00, and whose child is p02. P01 advertises a latency.
func withChild(latency uint8) *Spreader {
	s := wide(3)
	s.OnStripes(start, "p00", claim(5, 20))
	run(s, 0, 200)
	s.OnStripes(at(200), "p01", claim(5, latency))
	s.OnGraft(at(200), "p02", &message.Graft{Stripes: 1 << 5})
	run(s, 200, 2000)
	return s
}

// lingeringStripes returns the stripes in which a child lingers.
func (f *forest) lingeringStripes() (set stripeSet) {
	for _, n := range f.peers {
		set |= f.link(n).lingering
	}
	return set
}

// highest returns the highest latency that was advertised in a stripe.
func highest(list []sent, stripe int) (latency uint8) {
	ms, _ := only[*message.Stripes](list)
	for _, m := range ms {
		latency = max(latency, m.Latencies[stripe])
	}
	return latency
}

// expiring returns the stripes whose end each neighbour was told.
func expiring(list []sent) map[wire.PeerID]stripeSet {
	told := map[wire.PeerID]stripeSet{}
	ms, to := only[*message.Graft](list)
	for i, m := range ms {
		if m.Expiring != 0 {
			told[to[i]] |= stripeSet(m.Expiring)
		}
	}
	return told
}

func TestExpiringParentIsReplacedUnnoticed(t *testing.T) {
	s := withChild(25)
	s.OnGraft(at(2000), "p00", &message.Graft{Expiring: 1 << 5})
	if grafts, prunes := grafted(run(s, 2000, 2010), 5); !slices.Equal(grafts, []wire.PeerID{"p01"}) || prunes != nil {
		t.Fatalf("grafts at %v and prunes at %v, want p01, and none before it could refuse", grafts, prunes)
	}
	list := run(s, 2010, 3000)
	if _, prunes := grafted(list, 5); !slices.Equal(prunes, []wire.PeerID{"p00"}) || highest(list, 5) > 40 {
		t.Errorf("prunes at %v, and a latency of %d is advertised; want p00, and the usual latency", prunes, highest(list, 5))
	}
}

// A neighbour with a higher latency may be in the subtree. It becomes the parent only after it has had the time to follow the rise.
func TestSubtreeMovesFirst(t *testing.T) {
	s := withChild(55)
	s.PeerLeaving(at(2000), "p00")
	converged := 2000 + int(convergenceTime.Milliseconds())
	list := run(s, 2000, converged)
	if grafts, prunes := grafted(list, 5); grafts != nil || prunes != nil || !isSteepRise(31, highest(list, 5)) {
		t.Fatalf("grafts at %v and prunes at %v with the latency %d, want only a high latency", grafts, prunes, highest(list, 5))
	}
	if grafts, _ := grafted(run(s, converged, converged+400), 5); !slices.Equal(grafts, []wire.PeerID{"p01"}) {
		t.Errorf("grafts at %v, want p01", grafts)
	}
}

func TestNeighbourThatStaysIsUsedAgain(t *testing.T) {
	s := withChild(message.NoRoute)
	before := s.shared.byStripe[5].latency
	s.OnGraft(at(2000), "p00", &message.Graft{Expiring: message.AllStripes})
	run(s, 2000, 15_000)
	if got := s.shared.advertised.Latencies[5]; got != before || !s.shared.handoverAt.IsZero() {
		t.Errorf("the latency is %d and the deadline %v, want %d and none", got, s.shared.handoverAt, before)
	}
}

// rootOf returns an orderer that has assigned its stripes to eight neighbours and knows a block. P07 runs an older release.
func rootOf(t *testing.T) *Spreader {
	s := newSpreader(producer)
	s.SetMembers(1000)
	for _, p := range names(8) {
		if s.PeerUp(start, p); p != "p07" {
			s.SupportsForests(start, p)
		}
	}
	s.addBlock(start, described(t, 1, 100_000))
	run(s, 0, 200)
	return s
}

func TestOrdererFeedsBothRelaysForAWhile(t *testing.T) {
	s := rootOf(t)
	link := &s.byID["p00"].link
	had := link.childIn
	s.OnGraft(at(200), "p00", &message.Graft{Expiring: message.AllStripes})
	if told := expiring(run(s, 200, 1000)); had == 0 || told["p00"] != had {
		t.Fatalf("p00 has the stripes %x, and is told that %x expire", had, told["p00"])
	}
	for i := range stripes {
		if list := s.shared.byStripe[i].children; had.has(i) && (len(list) != 2 || list[1].id != "p00") {
			t.Errorf("stripe %d has %d children, want a new relay and p00", i, len(list))
		}
	}
	if run(s, 1000, 5000); link.childIn != 0 || s.shared.children != stripes {
		t.Errorf("p00 still has the stripes %x, and there are %d children", link.childIn, s.shared.children)
	}
}

func TestOlderPeersAreNotToldOfExpiry(t *testing.T) {
	s := rootOf(t)
	s.PeerLeaving(at(200), "p07")
	if told := expiring(run(s, 200, 1000)); told["p07"] != 0 || s.byID["p07"].link.childIn != 0 {
		t.Errorf("p07 is told that %x expire, and keeps %x", told["p07"], s.byID["p07"].link.childIn)
	}
}

// However many neighbours arrive, handovers at most double the orderer's upload.
func TestOrdererSendsNoStripeMoreThanTwice(t *testing.T) {
	s := rootOf(t)
	for i, p := range names(64)[8:] {
		s.PeerUp(at(200+10*i), p)
		s.SupportsForests(at(200+10*i), p)
		run(s, 200+10*i, 210+10*i)
	}

	if s.shared.lingeringStripes() == 0 {
		t.Fatal("no stripe is being handed over")
	}
	for i := range stripes {
		if receivers := len(s.shared.byStripe[i].children); receivers < 1 || receivers > 2 {
			t.Errorf("stripe %d has %d receivers", i, receivers)
		}
	}
}

// A slow relay's tree still works, and stays until its peers have moved. That of a silent one is given up at once.
func TestOnlyRelaysThatDeliverLinger(t *testing.T) {
	s := rootOf(t)
	slow, silent := s.byID["p00"], s.byID["p01"]
	had := slow.link.childIn
	slow.excludeRelay(1)
	silent.relay.silent = true
	if s.shared.assignStripes(at(200)); slow.link.lingering != had || silent.link.childIn != 0 {
		t.Errorf("the slow relay keeps %x of %x, and the silent one %x", slow.link.lingering, had, silent.link.childIn)
	}
}

// If all neighbours are slow, the best relay for a stripe may be the one that has it. The stripe is not handed over from that relay to itself.
func TestStripeIsNotHandedOverToItsOwnRelay(t *testing.T) {
	s := rootOf(t)
	for _, n := range s.peers {
		n.excludeRelay(1)
	}
	s.shared.assignStripes(at(200))
	for i := range stripes {
		if list := s.shared.byStripe[i].children; len(list) == 2 && list[0] == list[1] {
			t.Errorf("%s is a child in stripe %d twice", list[0].id, i)
		}
	}
	s.PeerDown(at(300), "p00")
	for _, n := range s.peers {
		n.slowUntil = 0
	}
	run(s, 300, 10_000)
	for i := range stripes {
		if list := s.shared.byStripe[i].children; len(list) != 1 || s.byID[list[0].id] == nil || !list[0].link.childIn.has(i) {
			t.Errorf("stripe %d is not assigned to one neighbour", i)
		}
	}
}

// A stand-in accepts children, and so its next relay may be a child already.
func TestChildThatBecomesTheRelayIsListedOnce(t *testing.T) {
	s := wide(2)
	f := s.shared
	f.byStripe[5].latency = lastResortCost
	s.OnGraft(start, "p00", &message.Graft{Stripes: 1 << 5})
	s.OnGraft(start, "p01", &message.Graft{Stripes: 1 << 5})
	s.byID["p00"].relay.silent = true
	f.assignStripes(at(100))
	if list := f.byStripe[5].children; len(list) != 1 || list[0].id != "p01" || f.children != 1 {
		t.Errorf("the stripe has %d children, and %d are counted; want only p01", len(list), f.children)
	}
}

// A relay's acknowledgement waits behind the shards for its children. To replace the relay would tear down the whole tree.
func TestLateAcknowledgementKeepsTheStripe(t *testing.T) {
	s := rootOf(t)
	for _, p := range names(8) {
		s.SetPath(p, wire.Path{Delay: 20 * time.Millisecond})
	}
	propose := func(height uint64, ms int, late wire.PeerID) {
		d := described(t, height, 60_000)
		s.Proposed(at(ms), d, Unpooled{Symbols: d.BodyCode.Data})
		shards, to := only[*message.Shards](run(s, ms, ms+39))
		for i, m := range shards {
			if to[i] != late {
				s.OnShardsAck(at(ms+40), to[i], &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			}
		}
	}
	propose(2, 200, "")
	link := &s.byID["p00"].link
	had := link.childIn
	propose(3, 300, "p00")
	if run(s, 340, 600); had == 0 || link.childIn != had {
		t.Errorf("after 300 ms without an acknowledgement the relay has the stripes %x, want %x", link.childIn, had)
	}
	if run(s, 600, 1000); link.childIn != 0 {
		t.Errorf("after 700 ms without an acknowledgement the relay still has the stripes %x", link.childIn)
	}
}
