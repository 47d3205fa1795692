package spread

import (
	"slices"
	"testing"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

func TestSmallBlockIsPushedToAChildThatLacksItsStripe(t *testing.T) {
	s, d := wide(5), described(t, 1, 4000)
	own := int(d.ShortID() % stripes)
	earliest, later := (own+1)%stripes, (own+2)%stripes
	m := claim(earliest, 10)
	m.Latencies[later] = 10
	s.OnStripes(start, "p00", m)
	run(s, 0, 200)
	for p, child := range map[wire.PeerID]struct {
		stripe  int
		latency uint8 // in the block's stripe
	}{"p01": {earliest, message.NoRoute}, "p02": {earliest, 60}, "p03": {later, message.NoRoute}} {
		m := claim(earliest, 30)
		m.Latencies[later], m.Latencies[own] = 40, child.latency
		s.OnStripes(at(200), p, m)
		s.OnGraft(at(200), p, &message.Graft{Stripes: 1 << child.stripe})
	}
	if tree, _ := s.PushTree(d, false); !slices.Equal(tree.Children, []wire.PeerID{"p01"}) {
		t.Errorf("the block is pushed to %v, want p01: p02 has the stripe, and p03 gets its earliest one from another peer", tree.Children)
	}
}
