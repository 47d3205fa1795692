package events

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// twoOrderers has two peers produce blocks of 500 KB in turn. It returns, for each of them, how long its last blocks took to reach
// everybody, and how many times their size it sent.
func twoOrderers(t *testing.T, peers, blocks int, gap time.Duration) (took [2]time.Duration, sent [2]float64) {
	w := opened(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.BlockSizes = peers, []scenario.Bytes{500_000}
		if peers < 128 {
			s.Membership = scenario.Live
		}
	})
	for _, p := range w.peers {
		p.driver.(*grapevine).core.SetOrderers(message.Orderers{
			Peers: map[block.PublicKey]wire.PeerID{{}: w.peers[0].id, {1}: w.peers[1].id}, Root: w.peers[0].id,
		})
	}
	w.play(w.now + int64(gap))
	for i := range blocks {
		by := w.peers[i%2]
		before := by.sent
		at := everywhere(t, w, by, gap)
		if i >= 2 { // their links are measured
			took[i%2] = max(took[i%2], at)
		}
		sent[i%2] = float64(by.sent-before) / 500_000
	}
	return took, sent
}

// everywhere has a peer make the next block, and returns how long it takes to all that live.
func everywhere(t *testing.T, w *world, by *peer, most time.Duration) (took time.Duration) {
	t.Helper()
	made, came, living := w.elapsed(), 0, 0
	w.propose(by, len(w.blocks))
	w.play(w.now + int64(most))
	for _, a := range w.out.Arrivals {
		if a.Height == uint64(len(w.blocks)) {
			came++
			took = max(took, a.At-made)
		}
	}
	for _, p := range w.peers {
		if p.alive {
			living++
		}
	}
	if came != living {
		t.Fatalf("after %v block %d has come to %d peers of %d", most, len(w.blocks), came, living)
	}
	return took
}

// TestTwoOrderers: blocks of 500 KB spread as fast from a second peer that makes some as from the one that the network names.
func TestTwoOrderers(t *testing.T) {
	if took, _ := twoOrderers(t, 12, 6, 20*time.Second); took[1] > took[0]*5/4 || took[0] > 400*time.Millisecond {
		t.Errorf("from the first orderer it takes %v, from the second %v", took[0], took[1])
	}
}

// Where not all are neighbours of all, a second orderer's blocks take the way to the root of the stripes longer, and cost it as
// little as the first.
func TestLargeNetworksHaveTwoOrderers(t *testing.T) {
	took, sent := twoOrderers(t, 150, 4, 2*time.Second)
	t.Logf("they take %v, and their makers send %.2f bodies", took, sent)
	if took[1] > took[0]*3/2 || took[0] > 400*time.Millisecond || max(sent[0], sent[1]) > 1.5 {
		t.Errorf("from the first orderer it takes %v, from the second %v; they send %.2f bodies, want 1.5 at most", took[0], took[1], sent)
	}
}

// The other orderers are the roots of the stripes while the one that the network names is away, and no longer.
func TestSoakNetworksOutliveTheirRoot(t *testing.T) {
	w := opened(t, func(s *scenario.Scenario) { s.Peers, s.Load.BlockSizes = 150, []scenario.Bytes{500_000} })
	w.play(w.now + int64(2*time.Second))
	named, other := w.peers[0], w.peers[1]
	everywhere(t, w, other, 2*time.Second)
	named.end()
	w.checkLinks()
	w.play(w.now + int64(idleTimeout+5*time.Second))
	without, before := everywhere(t, w, other, 2*time.Second), other.sent
	everywhere(t, w, other, 2*time.Second)
	sent := float64(other.sent-before) / 500_000
	named.begin(w)
	w.checkLinks()
	w.play(w.now + int64(5*time.Second))
	back := everywhere(t, w, named, 2*time.Second)
	t.Logf("without it %v, and %.2f bodies; when it is back %v", without, sent, back)
	if without > 500*time.Millisecond || back > 500*time.Millisecond || sent > 1.5 {
		t.Errorf("a block takes %v without the orderer that the network names, and %.2f bodies, and %v when that is back: want 500 ms and 1.5 at most", without, sent, back)
	}
}

// playOrderers plays a scenario with four orderers, and judges it.
func playOrderers(t *testing.T, change func(*scenario.Scenario)) (*scenario.Plan, *outcome.Outcome) {
	t.Helper()
	p, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
		s.Orderers = 4
		change(s)
	})
	for _, breach := range outcome.Judge(p, o) {
		t.Error(breach)
	}
	t.Logf("leaders %v, standstill %v, %+v", o.Leaders, o.Standstill, o.Row())
	return p, o
}

// Each planned block is made once, whatever happens to the leaders, and one seed gives one trace.
func TestLeadersGoAway(t *testing.T) {
	testkit.Slow(t)
	for _, ordering := range []string{scenario.BFT, scenario.Raft} {
		t.Run(ordering, func(t *testing.T) { leadersGoAway(t, ordering) })
	}
}

func leadersGoAway(t *testing.T, ordering string) {
	run := func() (*scenario.Plan, *outcome.Outcome) {
		return playOrderers(t, func(s *scenario.Scenario) {
			s.Peers, s.Load.Blocks, s.Load.Every, s.Load.BlockSizes = 12, 30, scenario.Duration(time.Second), []scenario.Bytes{100_000}
			s.Ordering = ordering
			for i, kind := range []string{scenario.Crash, scenario.Cut, scenario.Crash, scenario.Cut} {
				s.Faults = append(s.Faults, scenario.Fault{
					Kind: kind, Leader: true, At: scenario.Duration(3900+6000*i) * scenario.Duration(time.Millisecond), For: scenario.Duration(4 * time.Second),
				})
			}
		})
	}
	_, o := run()
	if len(o.Leaders) != 4 || o.Standstill < 500*time.Millisecond || o.Standstill > 6*time.Second {
		t.Errorf("the leaders were %v, and the chain stood still for %v", o.Leaders, o.Standstill)
	}
	if _, again := run(); again.Trace != o.Trace {
		t.Errorf("the traces are %x and %x", o.Trace, again.Trace)
	}
}

// Where not all are neighbours of all, a block of several orderers comes as well, and an orderer that crashes is replaced.
func TestSoakNetworksHaveSeveralOrderers(t *testing.T) {
	replaceOrdererAmong(t, 200, membership.DefaultActive)
}

func replaceOrdererAmong(t *testing.T, peers, neighbours int) {
	_, o := playOrderers(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.Every, s.Load.BlockSizes = peers, 6, scenario.Duration(2*time.Second), []scenario.Bytes{128 << 10}
		s.Settings.Neighbours = neighbours
		s.Faults = []scenario.Fault{{Kind: scenario.Crash, Leader: true, At: scenario.Duration(6 * time.Second)}}
	})
	// The body, two round trips of 100 ms, and two hops of the seal.
	if p50 := o.Row().P50; p50 > 600 || o.Standstill > 4*time.Second {
		t.Errorf("a block takes %v ms, and the chain stood still for %v", p50, o.Standstill)
	}
}

// Members relay seals with wrong heights. Nobody halts, and all honest peers get all blocks.
func TestSealsWithWrongHeights(t *testing.T) {
	playOrderers(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.Every, s.Load.BlockSizes = 12, 30, scenario.Duration(200*time.Millisecond), []scenario.Bytes{2000}
		s.Faults = []scenario.Fault{{Kind: scenario.Lie, Peers: []int{8, 9, 10, 11}, At: scenario.Duration(time.Millisecond), For: scenario.Duration(time.Minute)}}
	})
}
