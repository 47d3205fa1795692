package fresh

import (
	"fmt"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// If there are enough preferred neighbours, they are at least half of every sample. If there are few or none, other
// neighbours fill the sample.
func TestHalfOfASampleIsPreferred(t *testing.T) {
	for name, c := range map[string]struct {
		preferred, others, lowest, highest int
	}{
		"many others":       {10, 90, 5, 7},
		"few are preferred": {2, 98, 2, 2},
		"all are preferred": {40, 0, 12, 12},
		"none is preferred": {0, 40, 0, 0},
		"few others":        {40, 2, 10, 10},
	} {
		e := New(Config{}, 1, start, block.Tip{})
		for i := range c.preferred + c.others {
			p := wire.PeerID(fmt.Sprintf("%03d", i))
			e.PeerUp(start, p, 0)
			if i < c.preferred {
				e.Prefer(p)
				e.Prefer(p) // has no further effect
			}
		}
		sampled := map[wire.PeerID]int{}
		for range 200 {
			preferred, all := 0, e.sample(12, func(*neighbour) bool { return true })
			for _, p := range all {
				sampled[p]++
				if e.Preferred(p) {
					preferred++
				}
			}
			if len(all) != 12 || preferred < c.lowest || preferred > c.highest {
				t.Fatalf("%s: %d of %d sampled neighbours are preferred, want %d to %d of 12", name, preferred, len(all), c.lowest, c.highest)
			}
		}
		if len(sampled) != c.preferred+c.others {
			t.Errorf("%s: only %d of %d neighbours are ever sampled", name, len(sampled), c.preferred+c.others)
		}
		for i := range c.preferred {
			e.PeerDown(start.Add(time.Second), wire.PeerID(fmt.Sprintf("%03d", i)))
		}
		if e.preferred != 0 {
			t.Errorf("%s: %d preferred neighbours are left, want none", name, e.preferred)
		}
	}
}
