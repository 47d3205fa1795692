package spread

import (
	"testing"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer that produces blocks becomes the root of stripes without a root, with one neighbour as the child in each
// stripe, until the orderer is back. A peer that produces no blocks waits for the orderer.
func TestProducingPeersStandInForTheRoot(t *testing.T) {
	for _, produces := range []bool{true, false} {
		s := wide(20)
		if produces {
			d := described(t, 1, 200_000)
			s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
			s.Forget(d.ID)
			s.Proposed(start, described(t, 2, 20<<10), Unpooled{})
		}
		s.OnStripes(at(1000), "p00", &message.Stripes{Latencies: noRoutes()})
		given := func(list []sent) (n int) {
			told, _ := only[*message.Stripes](list)
			for _, m := range told {
				for _, latency := range m.Latencies {
					if latency == lastResortCost {
						n++
					}
				}
			}
			return n
		}
		run(s, 1000, 30_000)
		roots := 0
		for i := range s.shared.byStripe {
			if t := s.shared.byStripe[i]; t.isStandInRoot() && len(t.children) == 1 {
				roots++
			}
		}
		if want := map[bool]int{true: stripes}[produces]; roots != want {
			t.Fatalf("produces blocks: %v; the peer is the root of %d stripes, want %d", produces, roots, want)
		}
		near := wire.PeerID("p07")
		s.OnGraft(at(30_001), near, &message.Graft{Prune: 1 << 5}) // the neighbour may be a child of this peer
		s.OnStripes(at(30_001), near, claim(5, lastResortCost-10))
		if n := given(run(s, 30_001, 30_300)); n > 0 {
			t.Errorf("the orderer is back, and this peer still assigns %d stripes", n)
		}
		if s.shared.byStripe[5].parent != s.byID[near] || s.shared.byStripe[6].isStandInRoot() {
			t.Errorf("produces blocks: %v; the neighbour near the orderer is not the parent", produces)
		}
	}
}
