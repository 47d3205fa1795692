package packets

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/events"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

var (
	agreeSize  = flag.Int("agree-size", 128<<10, "the bodies' size in the comparison of the worlds, in bytes")
	agreeSeeds = flag.Int("agree-seeds", 1, "how many runs the medians of that comparison are of")
)

// agreed is a case in which the worlds are compared.
type agreed struct {
	name        string
	protocol    string
	warm, young float64
	blocks      int // so many that p99 is not one delivery's
}

// The event world is worth what it predicts. With 40 peers (and with fewer, in one run) on links of 50 Mbit/s and
// 50 ms the medians of the runs in the two worlds differ by at most so much, for blocks
// that nobody has, that nearly everybody has, and of which a part has just come to the
// orderer, so that it is sent along.
//
// One run alone says whether they are far apart; scripts/soak.sh --worlds plays more, and is strict.
//
// The packet world does not repeat: the p99 of young blocks, that of a few deliveries a
// run, came to 146 to 187 ms in the medians of five. So a difference counts as far as three
// standard errors do not explain it; the more runs there are, the less they do.
//
// (Fabric's p99 is that of its pull, of which one run has too few.)
//
// Fabric's peers have no pools, warm or cold: in the event world that is held to be so,
// message for message, and in the packet world one of the two is played.
func TestLargeWorldsAgree(t *testing.T) { worldsAgree(t, 12) }

// worldsAgree compares the worlds. If there is only one run, it has few peers.
func worldsAgree(t *testing.T, few int) {
	late, bytes := 0.15, 0.1
	seeds := *agreeSeeds
	if seeds == 1 {
		late, bytes = 0.5, 0.25
	}
	cases := []agreed{
		{"cold", grapevine, 0, 0, 4},
		{"warm", grapevine, 0.95, 0, 10},
		{"young", grapevine, 1, 0.05, 10},
		{"warm or cold", fabricProtocol, 0.95, 0, 3},
		{"warm or cold", enhanced, 0.95, 0, 3},
	}
	if seeds < 5 { // those of Fabric, which hardly ever change, are left to scripts/soak.sh --worlds
		cases = cases[:3]
	}
	inEvents, inPackets := make([][]outcome.Row, len(cases)), make([][]outcome.Row, len(cases))
	for i := range cases {
		inEvents[i], inPackets[i] = make([]outcome.Row, seeds), make([]outcome.Row, seeds)
	}
	t.Run("played", func(t *testing.T) {
		for from, upto := 0, 0; from < len(cases); from = upto {
			protocol := cases[from].protocol
			for upto < len(cases) && cases[upto].protocol == protocol {
				upto++
			}
			for seed := range uint64(seeds) {
				t.Run(fmt.Sprint(protocol, " seed ", seed+1), func(t *testing.T) {
					t.Parallel()
					var plans []*scenario.Plan
					for _, c := range cases[from:upto] {
						plans = append(plans, c.plan(t, seed+1, few))
					}
					if protocol == grapevine {
						plans = append(plans, large(t, plans[0]))
					}
					for i, o := range playingInTurn(t, plans, protocol) {
						if judge(t, plans[i], o); len(o.Arrivals) != plans[i].Peers*plans[i].Load.Blocks {
							t.Errorf("%d arrivals of %d blocks at %d peers", len(o.Arrivals), plans[i].Load.Blocks, plans[i].Peers)
						}
						if from+i < upto {
							inPackets[from+i][seed] = o.Row()
							inEvents[from+i][seed] = inEventWorld(t, plans[i], protocol).Row()
						}
					}
				})
			}
		}
	})
	if t.Failed() {
		return
	}
	for i, c := range cases {
		a, b := medians(inEvents[i]), medians(inPackets[i])
		t.Logf("%s %s: in events %.4v, in packets %.4v", c.name, c.protocol, a, b)
		for k, limit := range []float64{late, late, bytes} {
			d := a[k].value/b[k].value - 1
			chance := 3 * math.Hypot(a[k].err/b[k].value, b[k].err*a[k].value/b[k].value/b[k].value)
			if name := figures[k]; c.protocol != fabricProtocol || name != "p99" {
				what := fmt.Sprintf("%s %s: difference of the worlds in %s, beyond chance", c.name, c.protocol, name)
				testkit.AtMost(t, what, math.Abs(d)-chance, limit)
			}
		}
	}
}

var figures = [3]string{"p50", "p99", "bytes per body byte"}

// median is one of some runs, with its standard error.
type median struct{ value, err float64 }

// medians returns those of the figures. The standard error of a median is about π/2's
// square root times that of a mean.
func medians(rows []outcome.Row) (of [3]median) {
	var all [3][]float64
	for _, r := range rows {
		for i, f := range []outcome.Figure{r.P50, r.P99, r.Redundancy} {
			all[i] = append(all[i], float64(f))
		}
	}
	for i, x := range all {
		slices.Sort(x)
		var sum, squares float64
		for _, v := range x {
			sum, squares = sum+v, squares+v*v
		}
		n := float64(len(x))
		of[i] = median{x[len(x)/2], math.Sqrt(math.Pi / 2 * max(squares-sum*sum/n, 0) / max(n-1, 1) / n)}
	}
	return of
}

// large has one block of 1 MiB go through the network of another plan, which comes to everybody too.
func large(t *testing.T, network *scenario.Plan) *scenario.Plan {
	return planned(t, func(s *scenario.Scenario) {
		*s = network.Scenario
		s.Load.Blocks, s.Load.BlockSizes, s.Load.TxSize = 1, []scenario.Bytes{1 << 20}, 4000
	})
}

func (c agreed) plan(t *testing.T, seed uint64, few int) *scenario.Plan {
	return planned(t, func(s *scenario.Scenario) {
		*s = scenario.Defaults()
		s.Seed, s.Peers, s.Load.TxSize = seed, 40, 1000 // every node checks every signature
		if *agreeSeeds == 1 {
			s.Peers, s.Load.TxSize = few, 2000 // to connect everybody with everybody is most of the work
		}
		s.Load.Blocks, s.Load.BlockSizes = c.blocks, []scenario.Bytes{scenario.Bytes(*agreeSize)}
		s.Load.Warm, s.Load.Young = scenario.Cycle{c.warm}, c.young
		switch { // nothing is under way when the next is made
		case *agreeSize > 256<<10:
			s.Load.Every = seconds(12)
			s.Load.Blocks = max(c.blocks, 10) // tails of large blocks vary more
		case c.protocol == fabricProtocol: // its pulls take so long
			s.Load.Every = seconds(5)
		case c.protocol == grapevine && c.warm > 0 && c.young == 0:
			s.Load.Every = seconds(1)
		default:
			s.Load.Every = seconds(2)
		}
	})
}

// inEventWorld plays a plan in the event world, and holds other protocols than our own to
// be the same however warm the pools are.
func inEventWorld(t *testing.T, p *scenario.Plan, protocol string) *outcome.Outcome {
	t.Helper()
	play := func(p *scenario.Plan) *outcome.Outcome {
		o, err := events.Run(t.Context(), p, protocol, nil)
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	o := play(p)
	if cold := *p; protocol != grapevine {
		cold.Load.Warm = nil
		if play(&cold).Trace != o.Trace {
			t.Errorf("seed %d: the messages of %s depend on how warm the pools are, which it has not", p.Seed, protocol)
		}
	}
	return o
}

// playingInTurn plays plans of one network, that differ in their loads alone, one after
// the other: to connect the peers is most of the work.
func playingInTurn(t *testing.T, plans []*scenario.Plan, protocol string) (all []*outcome.Outcome) {
	t.Helper()
	peers := withLogs(t, newPeers)
	synctest.Test(t, func(t *testing.T) {
		w, err := newWorld(plans[0], protocol, peers)
		if err != nil {
			t.Fatal(err)
		}
		defer w.network.sim.Close()
		if err = w.connect(); err == nil {
			for _, p := range plans {
				var out *outcome.Outcome
				if out, err = w.run(patient(p, protocol), nil); err != nil {
					break
				}
				all = append(all, out)
			}
		}
		if err = errors.Join(err, w.stop()); err != nil {
			t.Fatal(err)
		}
	})
	return all
}
