package spread

import (
	"slices"
	"testing"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

func TestPeerThatTurnsToPullLeavesTheTreesAndCanReturn(t *testing.T) {
	s := withChild(message.NoRoute)

	s.SetPullOnly(true)
	list := run(s, 2000, 3000)
	grafts, prunes := grafted(list, 5)
	if len(grafts) > 0 || !slices.Contains(prunes, "p00") || !slices.Contains(prunes, "p02") {
		t.Errorf("the peer grafts %v and prunes %v, want its parent and its child pruned", grafts, prunes)
	}
	routes, _ := only[*message.Stripes](list)
	if len(routes) == 0 || routes[len(routes)-1].Latencies != noRoutes() {
		t.Errorf("the peer advertises %v, want no routes", routes)
	}

	s.SetPullOnly(false)
	requests, _ := only[*message.Stripes](run(s, 3000, 3001))
	if !slices.ContainsFunc(requests, func(m *message.Stripes) bool { return m.Resend }) {
		t.Fatalf("the peer sends %v, and asks for no routes", requests)
	}
	s.OnStripes(at(3001), "p01", claim(5, 20))
	if grafts, _ := grafted(run(s, 3001, 3200), 5); !slices.Equal(grafts, []wire.PeerID{"p01"}) {
		t.Errorf("the new parents are %v, want p01", grafts)
	}
}

func TestOrdererThatTurnsToPushAssignsItsStripesAgain(t *testing.T) {
	s := rootOf(t)
	for i, want := range []int{0, stripes} {
		s.SetPullOnly(want == 0)
		run(s, 1000*(i+1), 1000*(i+2))
		if s.shared.children != want {
			t.Errorf("the orderer feeds %d stripes, want %d", s.shared.children, want)
		}
	}
}
