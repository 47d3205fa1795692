package packets

import (
	"math"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/events"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// inBothWorlds runs a plan with Grapevine in the event world and in the packet world, and judges neither run.
func inBothWorlds(t *testing.T, p *scenario.Plan) []*outcome.Outcome {
	t.Helper()
	o, err := events.Run(t.Context(), p, grapevine, nil)
	if err != nil {
		t.Fatal(err)
	}
	return []*outcome.Outcome{o, playing(t, p, grapevine)}
}

// Clients offer one member four times its link.
func TestLargeWorldsRefuseOverloadAlike(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers = 3
		s.Link.Up, s.Link.Down = 4e6, 4e6
		s.Load.TxRate, s.Load.TxSize, s.Load.TxPeers = 250, 8000, []int{2}
		s.Load.Blocks = 10

		// The backlog of whole nodes varies widely, so its bound is on the median.
		s.Checks.Reach = seconds(600)
	})
	runs := inBothWorlds(t, p)
	if took := runs[0].End - p.Quiet(); took >= 10*time.Second {
		t.Errorf("in the event world the backlog lasts %v after the load, want less than 10 s", took)
	}
	testkit.MedianAtMost(t, "backlog after the load", runs[1].End-p.Quiet(), 10*time.Second)

	var refused []float64
	for _, o := range runs {
		judge(t, p, o)
		f := o.Row().Txs
		t.Logf("%s: the backlog lasts %v; %+v", o.World, o.End-p.Quiet(), *f)
		if f.Reordered > 0 {
			t.Errorf("%s: %d transactions are reordered", o.World, f.Reordered)
		}
		if f.Acknowledged+f.Refused != 2500 {
			t.Errorf("%s: %d acknowledged and %d refused, want 2500 together", o.World, f.Acknowledged, f.Refused)
		}
		refused = append(refused, float64(f.Refused)/2500)
	}
	if refused[0] < 0.3 || refused[1] == 0 {
		t.Errorf("the worlds refuse the shares %.2f of the load: want much of it", refused)
	}
	testkit.AtMost(t, "difference of the refused shares", math.Abs(refused[0]-refused[1]), 0.2)
}

func TestLargeBacklogIsNotReportedAsLoss(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers = 3
		s.Load.TxRate, s.Load.Blocks = 20, 1
		s.Settings.BlockTimeout = seconds(20)
		s.Checks.Reach = seconds(1)
	})
	p.Duration = scenario.Duration(p.End()) // ends the run before the block is due
	for _, o := range inBothWorlds(t, p) {
		breaches := outcome.Judge(p, o)
		if o.Row().Txs.Backlog != 20 || len(breaches) != 1 || !strings.Contains(breaches[0], "backlog of 20") {
			t.Errorf("%s: a backlog of %d, and the breaches %q", o.World, o.Backlog, breaches)
		}
	}
}
