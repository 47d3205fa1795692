package membership

import (
	"testing"
	"time"
)

// The dissemination cores rely on a full mesh as soon as Size allows one. A crashed member's connection lasts longer.
func TestMeshIsCompletedWhileADeadMemberIsConnected(t *testing.T) {
	const limit = 16
	c := known(limit, func(cfg *Config) { cfg.FullMeshMax, cfg.Active = limit, limit/2 })
	c.PeerUp(start, simKey(0), addrOf(0))
	c.selectNeighbours(start)
	if c.Size() != limit+1 || len(c.selection.wanted) > limit/2 {
		t.Fatalf("%d of %d members are selected, want a sparse network", len(c.selection.wanted), c.Size())
	}

	c.setState(start, c.view.get(simKey(0)), Dead)
	c.selectNeighbours(start.Add(time.Second))
	for i := 1; i < limit; i++ {
		if !c.selection.wanted[simKey(i)] {
			t.Errorf("member %d of %d live ones is not selected", i, c.Size())
		}
	}
}
