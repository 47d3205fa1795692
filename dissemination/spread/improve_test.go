package spread

import (
	"slices"
	"testing"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// toldOf returns the neighbours that were sent a route in a stripe.
func toldOf(list []sent, stripe int) (told []wire.PeerID) {
	ms, to := only[*message.Stripes](list)
	for i, m := range ms {
		if m.Latencies[stripe] != message.NoRoute {
			told = append(told, to[i])
		}
	}
	return told
}

// A route that the parent refuses is never advertised, even if another route is advertised meanwhile.
func TestUnconfirmedRoutesAreNotAdvertised(t *testing.T) {
	s := wide(3)
	s.OnStripes(start, "p00", claim(5, 20))
	list := run(s, 0, 90)
	s.OnStripes(at(90), "p01", claim(6, 20))
	list = append(list, run(s, 90, 150)...)
	s.OnGraft(at(150), "p01", &message.Graft{Prune: 1 << 6})
	list = append(list, run(s, 150, 400)...)
	if len(toldOf(list, 5)) == 0 || toldOf(list, 6) != nil {
		t.Errorf("stripe 5 is advertised to %v and the refused stripe 6 to %v", toldOf(list, 5), toldOf(list, 6))
	}
}

// A neighbour that has a stripe hears of another route late, or as soon as it has lost its own.
func TestRoutesAreAdvertisedFirstToThoseWhoLackThem(t *testing.T) {
	s := wide(4)
	s.OnStripes(start, "p00", claim(5, 20))
	s.OnStripes(start, "p01", claim(5, 90))
	s.OnStripes(start, "p02", claim(5, 90))
	if told := toldOf(run(s, 0, 300), 5); !slices.Equal(told, []wire.PeerID{"p03"}) {
		t.Errorf("the route first goes to %v, want p03", told)
	}
	s.OnStripes(at(300), "p01", &message.Stripes{Latencies: noRoutes()})
	if told := toldOf(run(s, 300, 400), 5); !slices.Equal(told, []wire.PeerID{"p01"}) {
		t.Errorf("after p01 has lost its route, the route goes to %v", told)
	}
	if told := toldOf(run(s, 400, 5000), 5); !slices.Equal(told, []wire.PeerID{"p00", "p02"}) {
		t.Errorf("the route finally goes to %v, want p00 and p02", told)
	}
}

// withBetterParent returns a peer whose parent in stripe 5 is p00, although p01 is much better. It has just lost another parent.
func withBetterParent(t *testing.T) *Spreader {
	s := wide(3)
	s.OnStripes(start, "p00", claim(5, 60))
	s.OnStripes(start, "p02", claim(6, 20))
	run(s, 0, 200)
	s.OnStripes(at(200), "p01", claim(5, 20))
	if grafts, _ := grafted(run(s, 200, 1000), 5); grafts != nil {
		t.Fatalf("an undisturbed peer moves to %v", grafts)
	}
	s.PeerDown(at(1000), "p02")
	return s
}

func TestStripesMoveToBetterParents(t *testing.T) {
	s := withBetterParent(t)
	if grafts, prunes := grafted(run(s, 1000, 1130), 5); !slices.Equal(grafts, []wire.PeerID{"p01"}) || prunes != nil {
		t.Fatalf("grafts at %v and prunes at %v, want p01, and none before it could refuse", grafts, prunes)
	}
	if _, prunes := grafted(run(s, 1130, 5000), 5); !slices.Equal(prunes, []wire.PeerID{"p00"}) || !s.shared.improveAt.IsZero() {
		t.Errorf("prunes at %v, want p00; the next search is at %v, want none", prunes, s.shared.improveAt)
	}
}

func TestRefusedMovesKeepTheParent(t *testing.T) {
	s := withBetterParent(t)
	run(s, 1000, 1130)
	s.OnGraft(at(1130), "p01", &message.Graft{Prune: 1 << 5})
	if grafts, prunes := grafted(run(s, 1130, 5000), 5); grafts != nil || prunes != nil || s.shared.byStripe[5].parent.id != "p00" {
		t.Errorf("grafts at %v and prunes at %v, want none", grafts, prunes)
	}
}

func TestClaimsAloneTakeNoWorkingStripe(t *testing.T) {
	s := withBetterParent(t)
	d := described(t, 1, 100_000)
	s.Announced(at(1000), "p00", d, 0, false)
	s.Completed(at(1000), d.ID)
	if grafts, _ := grafted(run(s, 1000, 5000), 5); grafts != nil {
		t.Errorf("the stripe moves to %v, which has delivered nothing", grafts)
	}
}

// A full peer makes room only in its early stripes, and only a few times for each neighbour.
func TestEarlyStripesDisplaceChildren(t *testing.T) {
	s := wide(30)
	for i, p := range names(stripes / maxPerNeighbour) {
		m := &message.Stripes{Latencies: noRoutes()}
		for k := range maxPerNeighbour {
			m.Latencies[i*maxPerNeighbour+k] = uint8(10 + 10*i)
		}
		s.OnStripes(start, p, m)
	}
	run(s, 0, 200)
	const late = uint64(0xff) << 56
	displaced := func(m *message.Graft) (n int) {
		for _, p := range names(30)[10:20] {
			s.OnGraft(at(200), p, &message.Graft{Stripes: late})
		}
		drained(s)
		s.OnGraft(at(200), "p29", m)
		list, _ := drained(s)
		s.OnGraft(at(200), "p29", &message.Graft{Prune: m.Stripes})
		return len(slices.DeleteFunc(list, func(x sent) bool { return x.to == "p29" }))
	}
	for _, step := range []struct {
		stripes uint64
		want    int
	}{{0xff << 32, 0}, {0xff, maxPerNeighbour}, {0xff, 0}} {
		if got := displaced(&message.Graft{Stripes: step.stripes}); got != step.want {
			t.Errorf("a graft in the stripes %x displaces %d children, want %d", step.stripes, got, step.want)
		}
	}
}

// While there are blocks, a refusal may wait behind shards.
func TestLateRefusalKeepsTheParent(t *testing.T) {
	s := withBetterParent(t)
	s.addBlock(at(1000), described(t, 1, 100_000))
	s.byID["p01"].hasDelivered = true
	list := run(s, 1000, 1220) // the move begins after 100 ms, and a round trip takes 40 ms
	s.OnGraft(at(1220), "p01", &message.Graft{Prune: 1 << 5})
	grafts, prunes := grafted(append(list, run(s, 1220, 1300)...), 5)
	if !slices.Equal(grafts, []wire.PeerID{"p01"}) || prunes != nil || s.shared.byStripe[5].parent != s.byID["p00"] {
		t.Errorf("grafts at %v and prunes at %v, want p01, and p00 to remain the parent", grafts, prunes)
	}
}
