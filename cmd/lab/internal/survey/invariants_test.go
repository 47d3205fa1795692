package survey

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/events"
	"grapevine/testnet/scenario"
)

var networks = flag.Int("networks", 3, "how many networks of each class TestLargeDrawnNetworksKeepTheInvariants runs")

// The random scenarios of testnet/scenario have one orderer and no users, so only these networks reach seals and the cores for transactions.
func TestLargeDrawnNetworksKeepTheInvariants(t *testing.T) {
	invariants.Enabled = true
	defer func() { invariants.Enabled = false }()

	for number := 1; number <= *networks; number++ {
		for _, class := range Classes {
			t.Run(fmt.Sprint(class, "-", number), func(t *testing.T) {
				if _, err := events.Run(t.Context(), smallPlan(t, class, number), scenario.Grapevine, nil); err != nil {
					t.Errorf("%v (to run it again, add -networks %d)", err, number)
				}
			})
		}
	}
}

// smallPlan draws a network that is quick to run. It may be sparse despite its size, and its absent peer has clients too, and so a backlog.
func smallPlan(t *testing.T, class string, number int) *scenario.Plan {
	const (
		maxPeers         = 20
		maxTxRate        = 100
		maxAwaySeconds   = 12
		sparseNeighbours = 6
	)

	n := Series{Class: class, Seed: 1, MaxPeers: maxPeers, Duration: 2 * time.Second}.Draw(number)
	n.TxRate = min(n.TxRate, maxTxRate)
	if n.Fault != nil {
		n.Origins = append(n.Origins, n.Fault.Peer)
		n.Fault.Seconds = min(n.Fault.Seconds, maxAwaySeconds)
	}

	s, err := scenario.Parse(t.Name(), []byte(n.File()))
	testkit.NoError(t, err)
	if number%2 == 1 && n.Accepting == 0 {
		s.Settings.Neighbours = sparseNeighbours
	}
	if n.Fault != nil { // the load ends soon after the return, since no latency is judged
		s.Load.Every = scenario.Duration(faultAfter + n.Fault.away() + n.series.Duration)
	}

	plan, err := s.Plan()
	testkit.NoError(t, err)
	return plan
}
