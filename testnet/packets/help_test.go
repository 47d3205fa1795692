package packets

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// crashVariable makes the child panic before it does anything.
const crashVariable = "GRAPEVINE_PACKETS_TEST_CRASH"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" && os.Getenv(crashVariable) != "" {
		panic("a deliberate crash")
	}
	Child()
	os.Exit(testkit.Run(m))
}

// planned makes a plan of small blocks, each a second after the other.
func planned(t *testing.T, change func(s *scenario.Scenario)) *scenario.Plan {
	t.Helper()
	s := scenario.Defaults()
	s.Name, s.World = "test", scenario.Packets
	s.Load.BlockSizes, s.Load.TxSize = []scenario.Bytes{128 << 10}, 1<<10
	s.Load.Every = seconds(1)
	s.Link.Latency = scenario.Duration(20 * time.Millisecond)
	change(&s)
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func seconds(n float64) scenario.Duration { return scenario.Duration(n * 1e9) }

// playing plays a plan here, in a bubble.
func playing(t *testing.T, p *scenario.Plan, protocol string) *outcome.Outcome {
	t.Helper()
	return playingWith(t, p, protocol, newPeers)
}

func playingWith(t *testing.T, p *scenario.Plan, protocol string, peers peerMaker) *outcome.Outcome {
	t.Helper()
	if err := Check(p, protocol); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	peers = withLogs(t, peers)
	var out *outcome.Outcome
	synctest.Test(t, func(t *testing.T) {
		var err error
		if out, err = play(patient(p, protocol), protocol, peers, func(float64) {}); err != nil {
			t.Fatal(err)
		}
	})
	t.Logf("%s: %d peers, %d blocks, %v of virtual time in %v: %+v",
		protocol, p.Peers, len(out.Blocks), out.End, time.Since(began).Round(time.Millisecond), out.Row())
	return out
}

type peerMaker = func(*world, string) (peerSet, error)

// withLogs has the test print the nodes' logs if it fails. Call it outside the bubble, where the outcome is judged.
func withLogs(t *testing.T, peers peerMaker) peerMaker {
	return func(w *world, protocol string) (peerSet, error) {
		w.logger = func(peer int) *slog.Logger { return testkit.Logger(t, fmt.Sprint("peer ", peer)) }
		return peers(w, protocol)
	}
}

// patient returns a plan that gives whole nodes the tests' deadline to reach the tip. The run ends as soon as they have.
// Other protocols keep the plan's time, since some never fetch a block that they have missed.
func patient(p *scenario.Plan, protocol string) *scenario.Plan {
	if protocol != grapevine {
		return p
	}
	longer := *p
	longer.Checks.Reach = scenario.Duration(testkit.LongDeadline)
	return &longer
}

// judge holds an outcome against what must hold. For whole nodes, the plan's time to reach the tip bounds a figure.
func judge(t *testing.T, p *scenario.Plan, o *outcome.Outcome) {
	t.Helper()
	if o.World == scenario.Packets && o.Protocol == grapevine {
		var late time.Duration
		for _, a := range o.Arrivals {
			late = max(late, a.At-p.Quiet())
		}
		testkit.AtMost(t, "time to reach the tip", late, p.Checks.Reach.D())
		p = patient(p, o.Protocol)
	}

	for _, breach := range outcome.Judge(p, o) {
		t.Errorf("%s: %s", o.Protocol, breach)
	}
}

// arrivals returns those of a peer.
func arrivals(o *outcome.Outcome, peer int) []outcome.Arrival {
	return slices.DeleteFunc(slices.Clone(o.Arrivals), func(a outcome.Arrival) bool { return a.Peer != peer })
}
