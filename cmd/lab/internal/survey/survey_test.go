package survey

import (
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/events"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

func TestDrawnNetworksAreOrdinaryAndVaried(t *testing.T) {
	for _, class := range []string{Uniform, Mixed, Faulty} {
		seen := map[string]bool{}
		for number := range 200 {
			n := Series{Class: class, Seed: 1, MaxPeers: MaxPeers, Duration: time.Second}.Draw(number)
			p, err := n.plan()
			if err == nil {
				err = events.Check(p, scenario.Grapevine)
			}
			if err != nil {
				t.Fatalf("%v:\n%s", err, n.File())
			}

			for rule, holds := range rules(p) {
				if !holds {
					t.Errorf("%s is out of range:\n%s", rule, n.File())
				}
			}
			for kind, is := range map[string]bool{
				"one origin": len(p.Load.TxPeers) == 1, "a few": len(p.Load.TxPeers) > 1, "all": p.Load.TxPeers == nil,
				"sparse": p.Peers > 128, "heavy": n.share() > 0.35, "one orderer": p.Orderers == 1,
				"regions": p.Regions != nil, "unequal": p.Classes != nil, "firewalls": p.IsRestricted(), "loss": p.Link.Loss > 0,
				"fair": p.Link.Queue == 0, "drop-tail": p.Link.Queue > 0,
				"crash": p.Faults != nil && p.Faults[0].Kind == scenario.Crash, "cut": p.Faults != nil && p.Faults[0].Kind == scenario.Cut,
			} {
				if is {
					seen[kind] = true
				}
			}
		}
		if want := map[string]int{Uniform: 8, Mixed: 12, Faulty: 9}[class]; len(seen) != want {
			t.Errorf("class %s has %v, want %d kinds", class, seen, want)
		}
	}
}

// rules says which of the documented ranges a plan keeps.
func rules(p *scenario.Plan) map[string]bool {
	load := p.Load.TxRate * 8 * float64(p.Load.TxSize)
	share := 0.4
	if len(p.Load.TxPeers) == 1 || p.Peers > 128 || p.IsRestricted() {
		share = 0.25
	}
	var delay time.Duration
	for a := range p.Peers {
		for b := range a {
			delay = max(delay, p.Latency(a, b))
		}
	}

	return map[string]bool{
		"size":     p.Peers >= 4 && p.Peers <= 150 && p.Orderers <= 10,
		"link":     p.LinkRate() >= 10e6 && p.LinkRate() <= 1e9 && p.Link.Loss <= 0.01,
		"delay":    delay >= time.Millisecond && delay <= 100*time.Millisecond,
		"load":     load <= min(100e6, share*float64(p.LinkRate())) && p.Load.TxSize > 250,
		"bound":    max(p.Checks.AllP99, p.Checks.OwnP99).D() == 20*delay+time.Second/2,
		"arrivals": p.Load.Arrivals == scenario.RandomArrivals,
		"fault": !slices.ContainsFunc(p.Faults, func(f scenario.Fault) bool {
			isNeeded := f.Peers[0] == 0 || slices.Contains(p.TxPeers(), f.Peers[0])
			return isNeeded || (f.At+f.For+p.Checks.Rejoin).D() >= p.Quiet()
		}),
	}
}

func TestReportBeginsWithTheWorst(t *testing.T) {
	result := func(number int, p99, bound outcome.Figure, served bool) Result {
		run := &outcome.Row{Txs: &outcome.TxFigures{AllP99: p99}}
		return Result{Network: Network{Number: number}, Bound: bound, Served: served, Run: run}
	}
	r := Series{}.report([]Result{
		result(5, 900, 2000, true), result(4, 500, 600, true), result(3, 100, 600, false), result(2, 700, 600, false),
		{Network: Network{Number: 1}}, // it could not begin
	})

	isSorted := slices.IsSortedFunc(r.Networks, func(a, b Result) int { return a.Number - b.Number })
	if !isSorted || r.Served != 2 || r.Share != 0.4 {
		t.Errorf("the report is %+v", r)
	}
}

// With 1 % loss and a round trip of 100 ms, a connection carries about 2 Mbit/s.
func TestRenoShareCountsTheOriginsConnections(t *testing.T) {
	s, err := scenario.Parse("lossy", []byte("peers = 5\nlink.loss = 0.01\nload = {tx_rate = 250, tx_size = '2000B', tx_peers = [4]}"))
	testkit.NoError(t, err)
	p, err := s.Plan()
	testkit.NoError(t, err)

	if share := renoShare(p); share < 0.48 || share > 0.54 {
		t.Errorf("4 Mbit/s are %.2f of what four connections carry", share)
	}
}
