package events

import (
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/seeds"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// leavesAt is when the first peer leaves.
const leavesAt = 6 * time.Second

// rejoinNetwork has four orderers, drop-tail queues, and payloads of 8 kB that arrive at random times.
type rejoinNetwork struct {
	peers      int
	rate       scenario.Rate
	neighbours int // zero: a full mesh
}

var (
	narrowMesh   = rejoinNetwork{peers: 7, rate: 10e6}
	wideMesh     = rejoinNetwork{peers: 16, rate: 50e6}
	narrowSparse = rejoinNetwork{peers: 30, rate: 10e6, neighbours: 6}
)

// underLoad returns the network with a load, as a share of the link. The peers that will be absent have no clients.
func (n rejoinNetwork) underLoad(t *testing.T, share float64, length time.Duration, absent ...int) scenario.Scenario {
	t.Helper()
	s, err := scenario.Find("rejoin")
	testkit.NoError(t, err)

	s.Peers = n.peers
	s.Link.Up, s.Link.Down = n.rate, n.rate
	if n.neighbours > 0 {
		s.Membership = scenario.Live
		s.Settings.Neighbours = n.neighbours
	}
	s.Faults = nil
	s.Checks.Rejoin = 0

	s.Load.TxRate = share * float64(n.rate) / 8 / float64(s.Load.TxSize)
	s.Load.Blocks = int(length.Seconds())
	s.Load.TxPeers = nil
	for peer := range n.peers {
		if !slices.Contains(absent, peer) {
			s.Load.TxPeers = append(s.Load.TxPeers, peer)
		}
	}
	return s
}

func TestLargePeerRejoinsUnderLoad(t *testing.T) {
	const orderer, member = 1, 6
	for _, c := range []struct {
		name    string
		network rejoinNetwork
		load    float64
		peer    int
		fault   string
		away    time.Duration
	}{
		{"cut member", narrowMesh, 0.25, member, scenario.Cut, 20 * time.Second},
		{"cut member under more load", narrowMesh, 0.4, member, scenario.Cut, 20 * time.Second},
		{"restarted orderer", narrowMesh, 0.5, orderer, scenario.Crash, 10 * time.Second},
		{"newcomer", narrowMesh, 0.4, member, scenario.Join, 20 * time.Second},
		{"wide, restarted member at 25", wideMesh, 0.25, member, scenario.Crash, 10 * time.Second},
		{"wide, restarted member at 40", wideMesh, 0.4, member, scenario.Crash, 10 * time.Second},
		{"wide, restarted member at 50", wideMesh, 0.5, member, scenario.Crash, 10 * time.Second},
		{"wide, cut member", wideMesh, 0.5, member, scenario.Cut, 10 * time.Second},
		{"wide, restarted orderer", wideMesh, 0.5, orderer, scenario.Crash, 10 * time.Second},
		{"wide, newcomer", wideMesh, 0.5, member, scenario.Join, 15 * time.Second},
		{"sparse, restarted member", narrowSparse, 0.25, member, scenario.Crash, 20 * time.Second},
		{"sparse, restarted orderer", narrowSparse, 0.25, orderer, scenario.Crash, 20 * time.Second},
	} {
		if c.network != narrowMesh && !testkit.IsCampaign() {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			// The missed bytes take this long on what the load leaves of the link.
			least := time.Duration(float64(c.away) * c.load / (1 - c.load))
			bound := least*3/2 + 10*time.Second

			s := c.network.underLoad(t, c.load, leavesAt+c.away+bound+10*time.Second, c.peer)
			fault := scenario.Fault{Kind: c.fault, Peers: []int{c.peer}, At: scenario.Duration(leavesAt), For: scenario.Duration(c.away)}
			if c.fault == scenario.Join {
				fault.At, fault.For = s.Load.First+fault.For, 0
			}
			s.Faults = []scenario.Fault{fault}
			s.Checks.Rejoin = scenario.Duration(bound)

			var limits []seeds.Bound
			if c.network == narrowSparse { // a known limit: see docs/benchmarks.md
				limits = []seeds.Bound{seeds.Refused.AtMost(30, 100), seeds.NewLeaders.AtMost(1, 3)}
			}
			seeds.CheckCostly(t, Run, s, limits...)
		})
	}
}

// The first blocks after the pause have transactions that the member has missed. If it repairs them from shards, it falls behind again.
func TestLargePeerThatHasCaughtUpStaysLive(t *testing.T) {
	s := loadScenario("restart-wide")
	s.Load.Every = scenario.Duration(16 * time.Second)

	seeds.CheckCostly(t, Run, s, refusesNothing)
}

// The new leaders, and the refusals in some runs, are a known limit: see docs/benchmarks.md.
func TestLargeMembersThatReturnTogetherCauseFewRefusals(t *testing.T) {
	s := loadScenario("six-behind")
	s.Load.Blocks = 80

	seeds.Check(t, Run, s, seeds.Refused.AtMost(0, 100), seeds.NewLeaders.AtMost(1, 3))
}

func TestLargeNobodyWaitsBehindNeighboursThatNeverCatchUp(t *testing.T) {
	for _, name := range []string{"two-slow-members", "gateway-restarts"} {
		t.Run(name, func(t *testing.T) { seeds.Check(t, Run, loadScenario(name), refusesNothing) })
	}
}

// The worst runs are a known limit: see docs/benchmarks.md.
func TestLargeOthersCommitWhileAnOrdererIsCutOff(t *testing.T) {
	seeds.Check(t, Run, loadScenario("cut-orderer"))
}

// rollingRestart restarts one orderer after another, and waits until each can vote.
type rollingRestart struct {
	downFor     time.Duration
	isRestarted bool            // the orderer whose turn it is
	readyAt     []time.Duration // of the earlier ones
}

// canVote stands for the readiness of an orderer. Its neighbours' heights stand for those that the orderers report.
func canVote(p *peer) bool {
	progress := p.txDriver().core.Progress()
	return !progress.Behind && !progress.Resuming && max(progress.ChainHeight, progress.Confirmed) <= p.tip.Height+2
}

func (r *rollingRestart) handle(w *world) {
	p := w.peers[len(r.readyAt)]
	wait := time.Second
	switch {
	case w.opening || w.elapsed() < leavesAt:
	case !r.isRestarted:
		w.apply(scenario.Event{Kind: scenario.Kill, Peers: []int{p.number}})
		r.isRestarted = true
		wait = r.downFor
	case !p.alive:
		w.apply(scenario.Event{Kind: scenario.Start, Peers: []int{p.number}})
	case len(p.flows) > 0 && canVote(p):
		r.readyAt = append(r.readyAt, w.elapsed())
		r.isRestarted = false
		wait = 0
	}

	if len(r.readyAt) < w.plan.Orderers {
		w.after(wait, r)
	}
}

func TestLargeRollingRestartRefusesNothing(t *testing.T) {
	const bound = 150 * time.Second
	s := narrowMesh.underLoad(t, 0.5, leavesAt+bound, 0, 1, 2, 3)
	plan, err := s.Plan()
	testkit.NoError(t, err)
	w, err := newWorld(plan, scenario.Grapevine)
	testkit.NoError(t, err)

	restart := &rollingRestart{downFor: 10 * time.Second}
	w.after(0, restart)
	o, err := w.run(t.Context(), nil)
	testkit.NoError(t, err)

	f := o.Row().Txs
	t.Logf("begun at %v, ready at %v; the chain stood still for at most %v", leavesAt, restart.readyAt, o.Standstill)
	if len(restart.readyAt) < plan.Orderers || slices.Max(restart.readyAt) > leavesAt+bound {
		t.Errorf("want all orderers ready within %v", bound)
	}
	if f.Refused+f.Reordered+len(o.LostTxs) > 0 {
		t.Errorf("%d refused, %d reordered and %d lost", f.Refused, f.Reordered, len(o.LostTxs))
	}
}
