package timeline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/internal/text/actionlog"
	"grapevine/web"
)

func TestActionsDecideWhoIsAway(t *testing.T) {
	const start = 5000
	do := func(at int64, kind actionlog.Kind, peer int, sides ...[]int) actionlog.Action {
		return actionlog.Action{Time: time.UnixMilli(start + at), Kind: kind, Peers: []int{peer}, Sides: sides}
	}
	all := []int{0, 1, 2}

	for _, c := range []struct {
		name          string
		actions       []actionlog.Action
		peers, events string
	}{
		{
			"a cut and a kill overlap",
			[]actionlog.Action{do(10, actionlog.Cut, 2, all[:2], all[2:]), do(20, actionlog.Kill, 2), do(30, actionlog.Heal, 2, all), do(40, actionlog.Start, 2)},
			"[{ [] 0 [] [] []} { [] 0 [] [] []} { [[10 40]] 0 [] [] []}]", "[{10 cut peer 2} {20 kill peer 2} {30 heal peer 2} {40 start peer 2}]",
		},
		{
			"only a peer that is reached can announce its stop",
			[]actionlog.Action{do(10, actionlog.Cut, 2, all[:2], all[2:]), do(20, actionlog.Stop, 1), do(20, actionlog.Stop, 2), do(40, actionlog.Start, 1)},
			"[{ [] 0 [] [] []} { [[20 40]] 0 [] [[20 40]] []} { [[10 end]] 0 [] [] []}]", "[{10 cut peer 2} {20 stop peer 1} {20 stop peer 2} {40 start peer 1}]",
		},
		{
			"the smaller side makes blocks",
			[]actionlog.Action{do(10, actionlog.Cut, 0, all[:1], all[1:])},
			"[{ [] 0 [] [] []} { [[10 end]] 0 [] [] []} { [[10 end]] 0 [] [] []}]", "[{10 cut peer 0}]",
		},
		{
			"no side makes blocks",
			[]actionlog.Action{do(10, actionlog.Cut, 0, all[:1], all[1:]), do(30, actionlog.Heal, 0, all)},
			"[{ [[10 30]] 0 [] [] []} { [] 0 [] [] []} { [] 0 [] [] []}]", "[{10 cut peer 0} {30 heal peer 0}]",
		},
		{
			"a pause before the first block, and a newcomer",
			[]actionlog.Action{do(-10, actionlog.Pause, 1), do(20, actionlog.Add, 2), do(30, actionlog.Resume, 1)},
			"[{ [] 0 [] [] []} { [[-10 30]] 0 [] [] []} { [] 20 [] [] []}]", "[{20 add peer 2} {30 resume peer 1}]",
		},
	} {
		run := web.Run{Start: start, Peers: make([]web.Peer, len(all)), Blocks: []web.Block{{At: 50}}, Arrivals: []web.Arrival{{Peer: 0, Way: "own"}}}
		Add(&run, c.actions)

		peers := strings.ReplaceAll(fmt.Sprint(run.Peers), fmt.Sprint(Forever), "end")
		if peers != c.peers || fmt.Sprint(run.Events) != c.events {
			t.Errorf("%s: got %s and %v, want %s and %s", c.name, peers, run.Events, c.peers, c.events)
		}
	}
}

func TestEventsSayWhatWasSet(t *testing.T) {
	run := web.Run{Peers: make([]web.Peer, 3)}
	at := time.UnixMilli(0)
	Add(&run, []actionlog.Action{
		{Time: at, Kind: actionlog.Set, Peers: []int{0, 1}, Detail: "fanout 1"},
		{Time: at, Kind: actionlog.Heal, Peers: []int{0, 1}},
		{Time: at, Kind: actionlog.Add, Peers: []int{2}, Detail: "through peer 0"},
		{Time: at, Kind: actionlog.Link, Peers: []int{0, 1}, Detail: "loss 20%"},
	})

	const want = "[{0 set fanout 1} {0 heal all} {0 add peer 2} {0 link peers 0, 1: loss 20%}]"
	if got := fmt.Sprint(run.Events); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
