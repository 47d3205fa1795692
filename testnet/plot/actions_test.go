package plot

import (
	"fmt"
	"testing"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

func TestReplayHasTheFaultsOfThePlan(t *testing.T) {
	plan := &scenario.Plan{PeerPlans: make([]scenario.PeerPlan, 4), Events: []scenario.Event{
		{Kind: scenario.Propose, Fault: -1},
		{At: 1 * time.Millisecond, Kind: scenario.Partition, Peers: []int{2}},
		{At: 2 * time.Millisecond, Kind: scenario.Kill, Fault: 1},
		{At: 3 * time.Millisecond, Kind: scenario.Heal, Peers: []int{2}},
		{At: 4 * time.Millisecond, Kind: scenario.Start, Fault: 1},
		{At: 5 * time.Millisecond, Kind: scenario.Start, Fault: 2, Peers: []int{3}},
	}}
	o := outcome.New(plan, scenario.Processes, "one")
	o.Leaders = map[int]int{1: 0}
	o.Peers[0].Down(2 * time.Millisecond)
	o.Peers[0].Up(4 * time.Millisecond)

	run := toReplay(o, nil)

	const events = "[{1 cut peer 2} {2 kill peer 0} {3 heal peer 2} {4 start peer 0} {5 add peer 3}]"
	const peers = "[{peer 0 [[2 4]] 0 [] [] []} {peer 1 [] 0 [] [] []} {peer 2 [[1 3]] 0 [] [] []} {peer 3 [] 5 [] [] []}]"
	if fmt.Sprint(run.Events) != events || fmt.Sprint(run.Peers) != peers {
		t.Errorf("got %v and %v, want %s and %s", run.Events, run.Peers, events, peers)
	}
}
