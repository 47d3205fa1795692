package packets

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// Two orderers that sign with the network's key take turns, as those of a node.Consenter do: blocks of 500 KB come as
// fast from the second, which is not the peer that the network names.
func TestSoakBlocksOfTwoOrderers(t *testing.T) {
	t.Parallel()
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.Every = 8, 6, seconds(4)
		s.Load.BlockSizes = []scenario.Bytes{500_000}
	})
	o := playingWith(t, p, grapevine, func(w *world, _ string) (peerSet, error) {
		ns, err := newNodes(w)
		if err == nil {
			ns.orderers = append(ns.orderers, newOrderer(ns))
		}
		return ns, err
	})
	judge(t, p, o)
	var took [2]time.Duration
	for _, a := range o.Arrivals {
		if a.Height > 2 { // by then their links are measured
			turn := (a.Height - 1) % 2
			took[turn] = max(took[turn], a.At-o.Blocks[a.Height-1].At)
		}
	}
	testkit.AtMost(t, "latency from the first orderer", took[0], longest)
	testkit.AtMost(t, "that from the second, as a multiple", took[1].Seconds()/took[0].Seconds(), 1.5)
}

var (
	ordererSeeds      = flag.Int("orderer-seeds", 2, "how many random scenarios of several orderers are played")
	ordererEventSeeds = flag.Int("orderer-event-seeds", 40, "how many of them are played in the event world")
	firstOrdererSeed  = flag.Uint64("first-orderer-seed", 0, "the seed of the first of them")
)

// producersOf returns how many blocks each peer has made.
func producersOf(o *outcome.Outcome) map[int]int {
	made := map[int]int{}
	for _, a := range o.Arrivals {
		if a.Via == arrival.Own {
			made[a.Peer]++
		}
	}
	return made
}

// The library's scenario of several orderers keeps its promise, and another orderer takes over each time.
func TestSoakScenarioOfOrderers(t *testing.T) {
	t.Parallel()
	s, err := scenario.Find("orderers")
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	o := playing(t, p, grapevine)
	judge(t, p, o)
	made := producersOf(o)
	t.Logf("the leaders were %v, they made %v blocks, and the chain stood still for %v", o.Leaders, made, o.Standstill)
	if len(o.Leaders) != 3 || len(made) < 3 || o.Leaders[0] == o.Leaders[1] {
		t.Errorf("the leaders were %v, and %v made blocks: want another one after each fault", o.Leaders, made)
	}
	testkit.AtMost(t, "standstill", o.Standstill, 6*time.Second)
	if o.Standstill < 500*time.Millisecond {
		t.Errorf("the chain stood still for %v: want an election", o.Standstill)
	}
}

// Whatever befalls the orderers, what was acknowledged is in the chain once, and all peers have the chain.
func TestSoakRandomOrderers(t *testing.T) {
	for i := range uint64(*ordererSeeds) {
		seed := *firstOrdererSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := planned(t, func(s *scenario.Scenario) {
				s.Load.TxRate, s.Load.TxSize = 20, 300
				randomOrderers(s, seed)
			})
			logFaults(t, p)
			o := playing(t, p, grapevine)
			judge(t, p, o)
			bytes := 0
			for _, b := range o.Blocks {
				bytes += b.Bytes
			}
			if submitted := int(p.Load.TxRate) * p.Load.Blocks * int(p.Load.TxSize); bytes < submitted/2 { // no peer is down half of the time
				t.Errorf("the blocks have %d bytes, and %d were to be submitted", bytes, submitted)
			}
			t.Logf("the leaders were %v, %v made blocks, and the chain stood still for %v", o.Leaders, producersOf(o), o.Standstill)
		})
	}
}

// In the event world there is time for more of them, with both protocols. Each planned block, or each acknowledged transaction, is in the chain once.
func TestSoakRandomOrderersInTheEventWorld(t *testing.T) {
	randomOrderersInEvents(t, *ordererEventSeeds)
}

func randomOrderersInEvents(t *testing.T, seeds int) {
	var standstill []time.Duration
	for i := range uint64(seeds) {
		seed := *firstOrdererSeed + i
		p := planned(t, func(s *scenario.Scenario) {
			s.Ordering = []string{scenario.Raft, scenario.BFT}[seed%2]
			if seed%4 >= 2 {
				s.Load.TxRate, s.Load.TxSize = 5, 300
			}
			randomOrderers(s, seed)
		})
		o := inEventWorld(t, p, grapevine)
		standstill = append(standstill, o.Standstill)
		if breaches := outcome.Judge(p, o); len(breaches) > 0 {
			t.Errorf("seed %d: %s", seed, strings.Join(breaches, "\n"))
			logFaults(t, p)
		}
	}
	slices.Sort(standstill)
	t.Logf("the chain stood still for %v (median), %v (longest)", standstill[len(standstill)/2], standstill[len(standstill)-1])
}

func logFaults(t *testing.T, p *scenario.Plan) {
	t.Helper()
	for _, f := range p.Faults {
		t.Logf("%s at %v for %v: leader %t, peers %v", f.Kind, f.At, f.For, f.Leader, f.Peers)
	}
}

// randomOrderers draws a scenario in which orderers crash, are cut off, lose packets and are far away, the leader most of all.
func randomOrderers(s *scenario.Scenario, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	s.Seed, s.Peers, s.Orderers = seed, 7, 4+rng.IntN(2)
	s.Load.Blocks, s.Checks.Reach = 20, seconds(60)
	for range 6 {
		f := scenario.Fault{At: seconds(1 + 18*rng.Float64()), For: seconds(0.5 + 8*rng.Float64()), Leader: rng.IntN(3) > 0}
		if !f.Leader {
			f.Peers = []int{rng.IntN(s.Peers)}
		}
		switch f.Kind = []string{scenario.Crash, scenario.Crash, scenario.Cut, scenario.Cut, scenario.Delay, scenario.Loss}[rng.IntN(6)]; f.Kind {
		case scenario.Delay:
			f.Latency = seconds(rng.Float64())
		case scenario.Loss:
			f.Loss = 0.1 + 0.2*rng.Float64() // with more, others may take a peer for dead that is far away too
		}
		before := s.Faults
		s.Faults = append(slices.Clip(before), f)
		if _, err := s.Plan(); err != nil { // it overlaps with another one
			s.Faults = before
		}
	}
}

// untilAll returns how long each planned block took from the submission of its transactions until all peers had accepted it, ascending.
func untilAll(p *scenario.Plan, o *outcome.Outcome) (took []time.Duration) {
	for i, b := range o.Blocks {
		due, _ := p.WaitsSince(i, 0)
		last := due
		for _, a := range o.Arrivals {
			if a.ID == b.ID {
				last = max(last, a.At)
			}
		}
		took = append(took, last-due)
	}
	slices.Sort(took)
	return took
}

// With four orderers a block takes at most two round trips between them longer than with one.
func TestSoakLatencyOfOrderers(t *testing.T) {
	size, blocks := scenario.Bytes(128<<10), 4
	if testkit.IsCampaign() {
		size, blocks = 1<<20, 9 // the first large blocks open the congestion windows, so more of them are needed
	}
	latencyOfOrderers(t, size, blocks, 0, 1)
}

func latencyOfOrderers(t *testing.T, size scenario.Bytes, blocks int, warmths ...float64) {
	for _, warm := range warmths {
		var fastest, median [2]time.Duration
		for i, orderers := range []int{1, 4} {
			p := planned(t, func(s *scenario.Scenario) {
				s.Peers, s.Orderers, s.Load.Blocks, s.Load.Every, s.Load.Warm = 8, orderers, blocks, seconds(3), scenario.Cycle{warm}
				s.Load.BlockSizes, s.Link.Latency = []scenario.Bytes{size}, seconds(0.05)
			})
			o := playing(t, p, grapevine)
			judge(t, p, o)
			in := inEventWorld(t, p, grapevine)
			judge(t, p, in)
			all, inEvents := untilAll(p, o), untilAll(p, in)

			// Whole nodes do not repeat: in any number of blocks the body may take a trip longer, which is no cost of the
			// agreement. So their fastest blocks are compared, and the medians of the event world, which repeats.
			fastest[i] = all[0]
			median[i] = inEvents[len(inEvents)/2]
			t.Logf("warm %v, %d orderers: from submission until all have accepted it, median %v, at most %v; in the event world %v and %v",
				warm, orderers, all[len(all)/2], all[len(all)-1], inEvents[len(inEvents)/2], inEvents[len(inEvents)-1])
		}
		const scatter = 50 * time.Millisecond // of the time until a body has arrived
		const most = 2*100*time.Millisecond + scatter
		testkit.AtMost(t, fmt.Sprint("extra time of four orderers, warm ", warm), fastest[1]-fastest[0], most)
		if more := median[1] - median[0]; more > most {
			t.Errorf("warm %v: in the event world it takes %v longer with four orderers, want at most two round trips", warm, more)
		}
	}
}

// BFT has no terms. A fault of the leader still affects the orderer that makes the blocks, also after a change of the leader.
func TestLargeFaultsOfBFTLeaders(t *testing.T) {
	t.Parallel()
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Orderers, s.Ordering = 4, 4, scenario.BFT
		s.Load.Blocks, s.Load.Every, s.Load.TxRate, s.Load.TxSize = 10, seconds(1), 2, 300
		s.Faults = []scenario.Fault{ // the first leader is still cut off, and counts itself as the leader, when the second one is chosen
			{Kind: scenario.Cut, Leader: true, At: seconds(3), For: seconds(7)},
			{Kind: scenario.Delay, Leader: true, At: seconds(9), For: seconds(1), Latency: seconds(0.03)},
		}
	})
	o := playing(t, p, grapevine)
	judge(t, p, o)
	for i, f := range p.Faults {
		var last outcome.Arrival
		for _, a := range o.Arrivals {
			if a.Via == arrival.Own && a.At < f.At.D() && a.Height > last.Height {
				last = a
			}
		}
		if last.Height == 0 || o.Leaders[i] != last.Peer {
			t.Errorf("fault %d affected peer %d, want peer %d, which had made the block at height %d", i, o.Leaders[i], last.Peer, last.Height)
		}
	}
	if o.Leaders[0] == o.Leaders[1] {
		t.Errorf("the leaders were %v: want two different ones", o.Leaders)
	}
}
