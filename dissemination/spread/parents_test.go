package spread

import (
	"slices"
	"testing"

	"grapevine/dissemination/message"
)

// fullClaim returns a message that advertises a latency for one stripe, and no room for children.
func fullClaim(stripe int, latency uint8) *message.Stripes {
	m := claim(stripe, latency)
	m.Children = maxAllChildren
	return m
}

func TestParentsWithRoomComeBeforeNearerOnes(t *testing.T) {
	s := wide(2)
	s.OnStripes(start, "p00", fullClaim(5, 10))
	s.OnStripes(start, "p01", claim(5, 80))
	grafts, to := only[*message.Graft](run(s, 0, 300))
	if !slices.Equal(to, names(2)[1:]) || grafts[0].Urgent {
		t.Errorf("grafts %+v go to %v, want one to p01, which is not urgent", grafts, to)
	}
}

// A peer whose only candidate is full waits for another one, and then asks the full one urgently.
func TestFullParentsAreAskedLast(t *testing.T) {
	for _, another := range []bool{false, true} {
		s := wide(2)
		s.OnStripes(start, "p00", fullClaim(5, 10))
		if grafts, _ := grafted(run(s, 0, 60), 5); len(grafts) > 0 {
			t.Fatalf("%v is asked at once", grafts)
		}
		want := names(1)
		if another {
			s.OnStripes(at(61), "p01", claim(5, 80))
			want = names(2)[1:]
		}
		grafts, to := only[*message.Graft](run(s, 61, 300))
		if !slices.Equal(to, want) || grafts[0].Urgent == another {
			t.Errorf("with another candidate %v: grafts %+v go to %v, want one to %v, urgent %v", another, grafts, to, want, !another)
		}
	}
}

// Small changes of the number of children are not advertised, but for the one that takes the last room.
func TestBeingFullIsAdvertised(t *testing.T) {
	s := wide(20)
	s.OnStripes(start, "p19", claims(10))
	run(s, 0, 200)
	stripe := slices.IndexFunc(s.shared.byStripe[:], func(t tree) bool { return t.parent != nil })
	s.shared.children, s.shared.advertised.Children = maxAllChildren-2, maxAllChildren-2
	for i, p := range names(2) {
		s.OnGraft(at(300*(i+1)), p, &message.Graft{Stripes: 1 << stripe})
		told, _ := only[*message.Stripes](run(s, 300*(i+1), 300*(i+2)-1))
		if isFull := i == 1; (len(told) > 0) != isFull {
			t.Errorf("with %d children the peer sends %d advertisements", s.shared.children, len(told))
		}
	}
}

// Six neighbours suffice for all stripes. Older peers are asked only for what they accept.
func TestFewNeighboursCoverAllStripes(t *testing.T) {
	for isOlder, want := range map[bool]int{false: stripes, true: 6 * maxPerNeighbour} {
		s := wide(6)
		for _, p := range names(6) {
			if s.OnStripes(start, p, claims(20)); !isOlder {
				s.SupportsForests(start, p)
			}
		}
		run(s, 0, 1000)
		if got := routesOf(&s.shared.advertised.Latencies).count(); got != want {
			t.Errorf("older peers: %v; %d stripes have a parent, want %d", isOlder, got, want)
		}
	}
}

// Only a peer with few neighbours gives one of them more stripes, and only on an urgent request.
func TestUrgentChildrenOfSparsePeers(t *testing.T) {
	for _, c := range []struct {
		neighbours int
		urgent     bool
		want       int
	}{{12, false, maxPerNeighbour}, {12, true, 2 * maxPerNeighbour}, {30, true, maxPerNeighbour}} {
		s := wide(c.neighbours)
		for _, p := range names(8) {
			s.OnStripes(start, p, claims(20))
		}
		run(s, 0, 200)
		s.OnGraft(at(200), "p11", &message.Graft{Stripes: message.AllStripes, Urgent: c.urgent})
		if got := s.byID["p11"].link.childIn.count(); got != c.want {
			t.Errorf("%+v: the neighbour is a child in %d stripes", c, got)
		}
	}
}
