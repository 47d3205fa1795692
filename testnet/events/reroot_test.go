package events

import (
	"testing"
	"time"

	"grapevine/testnet/scenario"
)

// The shared trees move to the orderer that replaces a single one, whether it learns of that before or after most other peers.
func TestLargeTreesFollowTheOrderer(t *testing.T) {
	const blocks, size, groups = 8, 6000, 5
	r := newRotation(t, func(s *scenario.Scenario) {
		s.Peers, s.Settings.Neighbours, s.Load.BlockSizes = 100, 16, []scenario.Bytes{size}
	})
	for _, orderer := range []int{0, 5, 9, int(r.peers[9].neighbours[3]), 0} {
		for group := range groups {
			for i := group; i < len(r.peers); i += groups {
				r.peers[i].driver.(*grapevine).core.SetOrderers(r.rules(orderer))
				r.peers[i].applyEffects(r.world)
			}
			r.wait(100 * time.Millisecond)
		}
		r.wait(5 * time.Second)
		r.resetTraffic()
		var slowest time.Duration
		for range blocks {
			slowest = max(slowest, r.spread(orderer, orderer))
		}
		if copies := r.peers[orderer].sent / (blocks * size); slowest > 350*time.Millisecond || copies > 4 {
			t.Errorf("orderer %d sends %d copies, and blocks take up to %v: want at most 4 and 350 ms", orderer, copies, slowest)
		}
	}
}
