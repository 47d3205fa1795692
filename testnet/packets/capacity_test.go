package packets

import (
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// between blocks the link of two peers from the start.
func between(a, b int) func(int, int, time.Duration) bool {
	return func(from, to int, _ time.Duration) bool { return from == a && to == b || from == b && to == a }
}

// Peer 3 has no link to the only orderer, so its 100 transactions a second are late. The clients of peer 4, whose links are fine, offer 500.
func TestSoakBrokenLinkThrottlesNoOtherPeer(t *testing.T) {
	c := &consortium{
		seconds: 15, change: func(s *scenario.Scenario) { s.Peers, s.Orderers = 10, 1 }, isBlocked: between(0, 3),
		clients: []client{{peer: 4, txs: 25, every: 50 * time.Millisecond}, {peer: 3, txs: 100, every: time.Second}},
	}
	s := c.serviceAt(c.play(t), 4, 0)
	t.Log(s)
	testkit.AtLeast(t, "accepted transactions", s.total, 7500*95/100)
}

// Clients give one member 2 Mbit/s, a twenty-fifth of its link. Each of its six connections carries about 1.2 Mbit/s at this loss.
func TestSoakOneMemberSubmitsOverLossyLinks(t *testing.T) {
	c := &consortium{
		seconds: 15, change: func(s *scenario.Scenario) { s.Link.Loss = 0.01 },
		clients: []client{{peer: 4, txs: 5, every: 40 * time.Millisecond, size: bytesEach(2000)}},
	}
	s := c.serviceAt(c.play(t), 4, 0)
	t.Log(s)
	testkit.AtLeast(t, "accepted transactions", s.total, 1875*95/100)
	testkit.AtMost(t, "p99", s.p99, 2*time.Second)
}

// The uplink carries the file in 4 s. If the origin answers the requests for slices that still queue there, it takes over 20 s.
func TestLargeImportPassesANarrowUplinkOnce(t *testing.T) {
	c := &consortium{
		seconds: 1, clients: []client{{peer: 6, txs: 125, every: time.Second, size: bytesEach(8000)}},
		change: func(s *scenario.Scenario) {
			s.Peers, s.Classes = 7, []scenario.Class{{Name: "narrow", Peers: []int{6}, Link: scenario.Link{Up: 2e6}}}
		},
	}
	s := c.serviceAt(c.play(t), 6, 0)
	t.Log(s)
	testkit.AtLeast(t, "accepted transactions", s.total, 125)
	testkit.AtMost(t, "p99", s.p99, 6*time.Second)
}

// The first leader, peer 2, uploads 5 Mbit/s, and the other orderers 50. The load is 4 Mbit/s.
func TestSoakSlowLeaderSlowsNoNetwork(t *testing.T) {
	c := &consortium{
		seconds: 20, clients: []client{{peer: 4, txs: 10, every: 40 * time.Millisecond, size: bytesEach(2000)}},
		change: func(s *scenario.Scenario) {
			s.Peers, s.Classes = 5, []scenario.Class{{Name: "slow", Peers: []int{2}, Link: scenario.Link{Up: 5e6}}}
		},
	}
	s := c.serviceAt(c.play(t), 4, 10)
	t.Log(s)
	testkit.AtLeast(t, "accepted transactions", s.total, 2500*95/100)
	testkit.AtMost(t, "p99", s.p99, time.Second)
}

// Clients give one member 8 Mbit/s, a sixth of its link. The number of orderers must not matter.
func TestSoakOneMemberSubmitsToTenOrderers(t *testing.T) {
	c := &consortium{
		seconds: 8, change: func(s *scenario.Scenario) { s.Peers, s.Orderers = 11, 10 },
		clients: []client{{peer: 10, txs: 20, every: 40 * time.Millisecond, size: bytesEach(2000)}},
	}
	s := c.serviceAt(c.play(t), 10, 0)
	t.Log(s)
	testkit.AtLeast(t, "accepted transactions", s.total, 4000*95/100)
}

// Seven clients together offer half of the links' rate.
func TestSoakWholeNodesCarryHalfOfTheLinks(t *testing.T) {
	c := &consortium{seconds: 6}
	for i := range 7 {
		const gap = 20 * time.Millisecond
		c.clients = append(c.clients, client{peer: i, txs: 4, every: 7 * gap, from: time.Duration(i) * gap, size: bytesEach(15_600)})
	}
	f := c.play(t).Row().Txs
	testkit.AtMost(t, "p50 in ms", f.AllP50, 600)
	testkit.AtMost(t, "copies", f.Copies, 1.2)
	if f.Refused > 0 || c.overtaken > 0 {
		t.Errorf("%+v, and %d overtaken", *f, c.overtaken)
	}
}
