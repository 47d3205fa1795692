package membership

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

var totalsSize = flag.Int("totals-size", 70, "members of the network whose totals are estimated")

// acquainted starts nodes that know each other from before.
func acquainted(t testing.TB, seed uint64, n int, tune func(*Config)) *sim {
	s := newSim(t, seed, n, tune)
	s.run(time.Second)
	var records []*Record
	for _, x := range s.nodes {
		records = append(records, x.core.Own())
	}
	for i, x := range s.nodes {
		x.core.Restore(s.now, records)
		s.settle(i)
	}
	return s
}

// endEpoch runs until all nodes have completed the current epoch.
func (s *sim) endEpoch() {
	s.run(epochLength - time.Duration(s.now.UnixNano())%epochLength + 2*roundEvery)
}

// All nodes estimate the totals, with message loss, and those of the rest when some, or half of the network, are
// gone.
func TestLargeEstimates(t *testing.T) {
	size := *totalsSize
	s := acquainted(t, 1, size, func(c *Config) {
		c.FullMeshMax, c.Active = min(DefaultFullMeshMax, size*4/5), min(DefaultActive, size*2/5) // no full mesh
		c.Info.Height, c.Info.Pool, c.Info.PoolSize = 100-uint64(c.Self[0]%4/3), uint64(c.Self[1]), 1000*uint64(c.Self[1])
	})
	s.run(time.Second)
	s.cut = func(int, int) bool { return s.rng.Float64() < 0.05 }
	s.endEpoch()
	s.endEpoch()
	s.checkTotals("5 % lost", size, 0.05)
	tenth := size / 10
	for i := range tenth {
		s.kill(i)
	}
	s.endEpoch() // the epoch of the crashes: some estimates may still include the dead
	s.checkTotals("a tenth less", size-tenth, 0.12)
	for i := range size / 2 {
		s.kill(i)
	}
	s.endEpoch() // without a majority only their neighbours give them up, as connections end
	s.endEpoch()
	s.checkTotals("halved", size-size/2, 0.05)
}

// All of the weight is from one member, which may die at any time.
func TestSoakEstimatesOutliveTheLabelOwner(t *testing.T) {
	const size = 60
	for _, after := range []time.Duration{2 * time.Second, 8 * time.Second, 14 * time.Second, 24 * time.Second} {
		s := acquainted(t, 1, size, func(c *Config) {
			few(c)
			c.Info.Height, c.Info.Pool, c.Info.PoolSize = 100-uint64(c.Self[0]%4/3), 1+uint64(c.Self[1]), 1000+uint64(c.Self[1])
		})
		s.endEpoch()
		s.run(after)
		began := slices.IndexFunc(s.nodes, func(n *simNode) bool { return n.core.aggregate.epoch.own[0] == 1 })
		s.unlinkAll(func(a, b int) bool { return a == began || b == began }) // lost connections alone must not change anything
		s.endEpoch()
		s.checkTotals(fmt.Sprintf("connections ended %v after the beginning", after), size, 0.05)
		s.run(after)
		began = slices.IndexFunc(s.nodes, func(n *simNode) bool { return n.core.aggregate.epoch.own[0] == 1 })
		s.kill(began)
		s.endEpoch()
		s.run(8 * time.Second) // detecting the crash takes time
		s.checkTotals(fmt.Sprintf("%v after the beginning", after), size-1, 0.12)
	}
}

// A member that restarts has lost what others gave it: all of the weight, if it is the label's owner. Only the
// member itself may have no estimate then, and no estimate may be far off.
func TestSoakEstimatesOutliveRestarts(t *testing.T) { restartDuringEpochs(t, 4, 12, 30) }

func restartDuringEpochs(t *testing.T, sizes ...int) {
	for _, size := range sizes {
		for after := time.Second; after < epochLength; after += 4 * time.Second {
			for _, began := range []bool{true, false} {
				s := acquainted(t, 1, size, few)
				s.endEpoch()
				s.run(after)
				again := slices.IndexFunc(s.nodes, func(n *simNode) bool { return (n.core.aggregate.epoch.own[0] == 1) == began })
				s.restart(again)
				s.endEpoch()
				for i, n := range s.nodes {
					got, known := n.core.Estimate()
					if !known && i != again || known && math.Abs(got.Members/float64(size)-1) > 0.25 {
						t.Errorf("of %d members one restarts %v after an epoch's beginning, the label's owner: %v; node %d, the restarted one: %v, estimates %v members, %v", size, after, began, i, i == again, got.Members, known)
					}
				}
			}
		}
	}
}

// checkTotals compares each node's estimate with its own view, which is complete.
func (s *sim) checkTotals(when string, live int, within float64) {
	var off []float64
	for i, n := range s.nodes {
		if !n.alive {
			continue
		}
		got, _ := n.core.Estimate()
		want := n.core.Totals()
		if want.Members != float64(live) || got.MaxLag != want.MaxLag {
			s.t.Fatalf("%s: node %d's view has %.0f members of %d; its estimate of the greatest lag is %d, want %d", when, i, want.Members, live, got.MaxLag, want.MaxLag)
		}
		for _, x := range [][2]float64{{got.Members, want.Members}, {got.Lag, want.Lag}, {got.Pool, want.Pool}, {got.PoolBytes, want.PoolBytes}} {
			off = append(off, math.Abs(x[0]/x[1]-1))
		}
	}
	slices.Sort(off)
	worst := off[len(off)-1]
	s.t.Logf("%s: half of the estimates are within %.2f %%, all within %.2f %%", when, 100*off[len(off)/2], 100*worst)
	if worst > within {
		s.t.Errorf("%s: an estimate is %.1f %% off", when, 100*worst)
	}
}

// A false height in a member's record does not make others seem to lag.
func TestTotalsIgnoreFalseHeights(t *testing.T) {
	const top = 50
	for _, orderers := range [][]block.PublicKey{nil, {simKey(0)}} {
		c := known(10, func(c *Config) { c.Orderers = orderers })
		c.PeerUp(start, simKey(1), addrOf(1))
		for i := range uint64(10) {
			height := top - i%2
			if i == 9 {
				height = 1 << 60
			}
			c.Receive(start, simKey(1), &Delta{Records: []*Record{{Owner: simKey(int(i)), Version: 2, Info: Info{Height: height}}}})
		}
		c.Update(start.Add(minUpdate), Info{Height: top})
		if got := c.Totals(); got.MaxLag != 1 || got.Lag > 0.5 {
			t.Errorf("orderers %v: %v blocks behind, %d at most; want 1", orderers, got.Lag, got.MaxLag)
		}
	}
}

// A node with a wrong clock takes part in the others' epochs.
func TestEpochsFollowTheMedianClock(t *testing.T) {
	const late = 45 * time.Second
	right, wrong := known(10, nil), known(10, nil)
	wrong.SetClockOffset(late)
	right.aggregate.exchangeFlows(start.Add(time.Hour))
	wrong.aggregate.exchangeFlows(start.Add(time.Hour - late))
	if right.aggregate.epoch.epoch != wrong.aggregate.epoch.epoch {
		t.Errorf("epochs %d and %d", right.aggregate.epoch.epoch, wrong.aggregate.epoch.epoch)
	}
}

// A liar that has the lowest label and gives none of its weight, or claims to have received more than there is,
// prevents no estimate and changes it little.
func TestLargeEstimatesOutliveALiar(t *testing.T) {
	const size = 30
	for name, lie := range map[string]func(label uint64) Flow{
		"a label without weight": func(uint64) Flow { return Flow{} },
		"its weight is negative": func(uint64) Flow { return Flow{Sums: shares{-1, 1}} },
		"all was given to him":   func(label uint64) Flow { return Flow{Label: label, Sums: shares{-1000, -1000}} },
	} {
		t.Run(name, func(t *testing.T) {
			s := acquainted(t, 1, size, nil)
			s.endEpoch()
			for range int(epochLength / time.Second) {
				for i := range size - 1 { // the last one lies
					sums := s.nodes[i].core.aggregate.epoch
					flow := lie(sums.label)
					flow.Epoch = sums.epoch
					s.deliver(size-1, i, &flow)
				}
				s.run(time.Second)
			}
			for i, n := range s.nodes[:size-1] {
				if got, known := n.core.Estimate(); !known || math.Abs(got.Members/size-1) > 0.25 {
					t.Errorf("node %d estimates %v members, %v; there are %d", i, got.Members, known, size)
				}
			}
		})
	}
}

// Whatever partners send, a peer sends flows that others accept.
func TestFlowsStayValid(t *testing.T) {
	c := newCore(1)
	const peers = 2 * partners
	for i := range peers {
		c.PeerUp(start, simKey(i), addrOf(i))
		c.mergeRecord(start, simKey(i), &Record{Owner: simKey(i), Version: 1, Anchor: anchor{1}})
	}
	c.aggregate.exchangeFlows(start) // in its first epoch a peer only answers
	now := start.Add(epochLength)
	c.aggregate.exchangeFlows(now)
	for i := range peers {
		c.Receive(now, simKey(i), &Flow{Epoch: c.aggregate.epoch.epoch, Reply: true, Sums: shares{maxSum, maxSum, maxSum, maxSum, maxSum}})
	}
	for range 2 * partners {
		c.aggregate.exchangeFlows(now)
	}
	flows := 0
	for _, e := range c.Effects() {
		if s, ok := e.(Send); ok && isFlow(s.Message) {
			if _, err := Decode(Encode(s.Message)); err != nil {
				t.Fatal(err)
			}
			flows++
		}
	}
	if flows < 2*partners {
		t.Errorf("%d flows were sent", flows)
	}
}
