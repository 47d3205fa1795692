package events

import (
	"testing"
	"time"

	"grapevine/internal/test/seeds"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

var (
	refusesNothing = seeds.Refused.AtMost(0, 0)
	refusesSome    = seeds.Refused.AtLeast(1, 1)
)

// underLoad returns a scenario of 16 peers with four orderers, whose clients offer a share of the links' 50 Mbit/s.
func underLoad(t *testing.T, share float64) scenario.Scenario {
	t.Helper()
	s, err := scenario.Find("capacity")
	if err != nil {
		t.Fatal(err)
	}
	s.Load.Blocks = 10
	s.Load.TxRate = share * 50e6 / 8 / float64(s.Load.TxSize)
	return s
}

func TestLargeMeshCarriesHeavyLoads(t *testing.T) {
	throughOne := func(s *scenario.Scenario) { s.Load.TxPeers = []int{s.Peers - 1} }
	for _, c := range []struct {
		name      string
		share     float64
		change    func(*scenario.Scenario)
		maxP99    int // in milliseconds
		maxCopies float64
	}{
		{"half of the links", 0.5, func(*scenario.Scenario) {}, 750, 1.2},
		{"one orderer", 0.5, func(s *scenario.Scenario) { s.Orderers = 1 }, 400, 1.2},
		{"one origin", 0.16, throughOne, 650, 1.2},
		{"the leader as the origin", 0.25, func(s *scenario.Scenario) { s.Load.TxPeers = []int{0} }, 650, 1.2},
		{"four peers", 0.5, func(s *scenario.Scenario) { s.Peers = 4 }, 750, 1.2},
		{"large transactions", 0.25, func(s *scenario.Scenario) {
			s.Load.TxSize *= 16
			s.Load.TxRate /= 16
		}, 750, 1.2},
		{"a slow relay", 0.25, func(s *scenario.Scenario) {
			throughOne(s)
			s.Classes = []scenario.Class{{Name: "slow", Peers: []int{9}, Link: scenario.Link{Up: 5e6}}}
		}, 1300, 1.2},
		{"narrow and short links", 0.07, func(s *scenario.Scenario) {
			s.Peers = 30
			s.Link.Up, s.Link.Down = 10e6, 10e6
			s.Link.Latency = scenario.Duration(2 * time.Millisecond)
		}, 540, 1.3},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := underLoad(t, c.share)
			c.change(&s)
			s.Checks.AllP99, s.Checks.Copies = milliseconds(c.maxP99), c.maxCopies

			seeds.CheckCostly(t, Run, s, seeds.NewLeaders.AtMost(0, 0))
		})
	}
}

// Each connection carries less than 1 Mbit/s under this loss, so the origin needs all of its five relays.
func TestLargeLossyLinksKeepTheirRelays(t *testing.T) {
	s := underLoad(t, 0.07)
	s.Peers = 7
	s.Link.Loss = 0.01
	s.Load.TxPeers = []int{4}
	s.Load.Blocks = 40
	s.Checks.AllP99 = milliseconds(1500)

	seeds.Check(t, Run, s)
}

// The crashed members stay neighbours for a while, and their queues never drain.
func TestLargeCrashedMembersThrottleNobody(t *testing.T) {
	s := underLoad(t, 0.04)
	s.Peers = 8
	s.Load.TxPeers = []int{4}
	s.Faults = []scenario.Fault{{Kind: scenario.Crash, Peers: []int{5, 6, 7}, At: scenario.Duration(5 * time.Second)}}

	seeds.Check(t, Run, s, refusesNothing)
}

// The peers lag while they request the slices of the missing relay, although the links are nearly idle.
func TestLargeCutRelayOnLongLinksThrottlesNobody(t *testing.T) {
	s := underLoad(t, 0.04)
	s.Peers, s.Orderers = 4, 1
	s.Link.Latency = scenario.Duration(90 * time.Millisecond)
	s.Load.TxPeers = []int{0}
	s.Faults = []scenario.Fault{{Kind: scenario.Cut, Peers: []int{3}, At: scenario.Duration(5 * time.Second), For: scenario.Duration(5 * time.Second)}}

	seeds.Check(t, Run, s, refusesNothing)
}

// Idle connections, the throttle's window and the size of blocks all have to grow first.
func TestLargeSuddenLoadOnLongLinksIsNotRefused(t *testing.T) {
	s := underLoad(t, 1.4)
	s.Peers, s.Orderers = 5, 3
	s.Link.Up, s.Link.Down = 400e6, 400e6
	s.Link.Latency = scenario.Duration(86 * time.Millisecond)
	s.Load.TxPeers = []int{0}
	s.Checks.AllP99 = milliseconds(20*86 + 500)

	seeds.CheckCostly(t, Run, s)
}

func TestLargeOverloadIsRefusedAndThroughputHolds(t *testing.T) {
	mesh := underLoad(t, 1.2)

	sparse := underLoad(t, 1)
	sparse.Peers = 36
	sparse.Membership = scenario.Live
	sparse.Settings.Neighbours = 10
	sparse.Load.First = scenario.Duration(12 * time.Second)

	for _, c := range []struct {
		name     string
		s        scenario.Scenario
		minShare float64
	}{
		{"full mesh", mesh, 0.68},
		{"sparse", sparse, 0.27},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.s.Load.Blocks = 25
			seeds.CheckCostly(t, Run, c.s, seeds.CommittedShare.AtLeast(c.minShare, 0.75*c.minShare), refusesSome, seeds.NewLeaders.AtMost(1, 3))
		})
	}
}

func TestLargeSlicesKeepTheirOrderWhenTheLeaderCrashes(t *testing.T) {
	s := underLoad(t, 0.16)
	s.Peers = 7
	s.Load.TxPeers = []int{4}
	s.Faults = []scenario.Fault{{Kind: scenario.Crash, Leader: true, At: scenario.Duration(5 * time.Second), For: scenario.Duration(5 * time.Second)}}

	if row := runLoad(t, s); row.Txs.Reordered > 0 || row.LeaderChanges != 1 {
		t.Errorf("%+v with %d new leaders", *row.Txs, row.LeaderChanges)
	}
}

// The peer is down for some seconds, and then has half of its link to spare.
func TestLargeRestartedPeerReachesTheTipUnderLoad(t *testing.T) {
	const second = scenario.Duration(time.Second)
	for name, fault := range map[string]scenario.Fault{
		"member": {Kind: scenario.Crash, Peers: []int{6}, At: 5 * second, For: 5 * second},
		"leader": {Kind: scenario.Crash, Peers: []int{0}, At: 5 * second, For: 4 * second},
	} {
		t.Run(name, func(t *testing.T) {
			s := underLoad(t, 0.5)
			s.Peers = 7
			s.Load.Blocks = 50
			s.Load.TxPeers = []int{2, 3, 4, 5}
			s.Faults = []scenario.Fault{fault}
			s.Checks.Copies = 1.2

			seeds.CheckCostly(t, Run, s, seeds.AllP50.AtMost(1500, 3000))
		})
	}
}

func runLoad(t *testing.T, s scenario.Scenario) outcome.Row {
	t.Helper()
	plan, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	o, err := Run(t.Context(), plan, scenario.Grapevine, func(float64) {})
	if err != nil {
		t.Fatal(err)
	}
	if len(o.LostTxs)+len(o.Drops)+o.Backlog > 0 {
		t.Errorf("lost %v, dropped %v, and left %d", o.LostTxs, o.Drops, o.Backlog)
	}
	return o.Row()
}
