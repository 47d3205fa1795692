package plot

import (
	"time"

	"grapevine/internal/text/actionlog"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// actionKinds has the events that a replay marks.
var actionKinds = map[scenario.EventKind]actionlog.Kind{
	scenario.Partition: actionlog.Cut,
	scenario.Heal:      actionlog.Heal,
	scenario.Kill:      actionlog.Kill,
	scenario.Start:     actionlog.Start,
}

// actions returns a run's partitions, crashes and starts, as a testnet would have recorded them from the Unix time 0 on.
func actions(o *outcome.Outcome) (list []actionlog.Action) {
	isCutOff := make([]bool, len(o.Peers))
	hasCrashed := map[int]bool{} // by fault

	for _, e := range o.Events {
		leader, affectsLeader := o.Leaders[e.Fault]
		if affectsLeader {
			e.Peers = []int{leader}
		}
		a := actionlog.Action{Time: time.Unix(0, 0).Add(e.At), Kind: actionKinds[e.Kind], Peers: e.Peers}
		if a.Kind == "" || len(a.Peers) == 0 {
			continue
		}

		switch {
		case a.Kind == actionlog.Kill:
			hasCrashed[e.Fault] = true
		case a.Kind == actionlog.Start && !hasCrashed[e.Fault]:
			a.Kind = actionlog.Add
		case a.Kind == actionlog.Cut || a.Kind == actionlog.Heal:
			for _, peer := range a.Peers {
				isCutOff[peer] = a.Kind == actionlog.Cut
			}
			a.Sides = sides(isCutOff)
		}
		list = append(list, a)
	}
	return list
}

// sides returns the peers that are not cut off, and those that are.
func sides(isCutOff []bool) [][]int {
	var connected, cutOff []int
	for peer, isCut := range isCutOff {
		if isCut {
			cutOff = append(cutOff, peer)
		} else {
			connected = append(connected, peer)
		}
	}
	return [][]int{connected, cutOff}
}
