package packets

import (
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// Transactions come to each peer once, and little besides: 1.5 bytes for each that is committed in blocks of four,
// where by GossipSub it is 2.66.
func TestLargeTransactionsComeOnce(t *testing.T) {
	t.Parallel()
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.TxRate = 8, 2, 200
	})
	o := playing(t, p, grapevine)
	judge(t, p, o)
	testkit.AtMost(t, "bytes received per committed byte", o.Row().Redundancy, 1.699)
}

// Users submit nearly as much as the links take, and at times more comes. What is let in keeps to what
// those who are behind can follow: without a look at them the last was 37 s behind, at the end, and the
// more the longer it lasted. Now it is 5 to 10 s, and 22 s in one play of thirty.
func TestSoakLoadFollowsThoseBehind(t *testing.T) {
	t.Parallel()
	p := planned(t, func(s *scenario.Scenario) {
		s.World = scenario.Packets
		s.Peers = 5
		s.Link.Up, s.Link.Down = 4e6, 4e6
		s.Load.TxSize, s.Load.TxRate = 1000, 400
		s.Load.Blocks, s.Load.Every = 30, seconds(1)
	})
	o := playing(t, p, grapevine)
	judge(t, patient(p, grapevine), o)
	testkit.MedianAtMost(t, "lag of the last peer", lastBehind(o), 20*time.Second)
}

// lastBehind is how much later than at the orderer a block came to any peer, at most.
func lastBehind(o *outcome.Outcome) (worst time.Duration) {
	made := map[uint64]time.Duration{}
	for _, a := range o.Arrivals {
		if a.Peer == 0 {
			made[a.Height] = a.At
		}
	}
	for _, a := range o.Arrivals {
		worst = max(worst, a.At-made[a.Height])
	}
	return worst
}
