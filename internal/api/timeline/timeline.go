// Package timeline adds to a replay of the web page what was done to the network: the events, and when each peer was away.
// Testnets and simulations share it.
//
// This package is for contributors.
package timeline

import (
	"fmt"
	"math"
	"slices"
	"time"

	"grapevine/internal/text/actionlog"
	"grapevine/web"
)

// Forever is the end of an absence that outlasts the run.
const Forever = float64(math.MaxInt64)

// maxNamed is the number of peers that an event's text lists. It counts them if there are more.
const maxNamed = 4

// Add adds actions, oldest first, to a run that has its peers, blocks and arrivals. Actions before the run's start decide who is
// away then, and only those that change settings are events.
func Add(run *web.Run, actions []actionlog.Action) {
	isDown := map[int]bool{}
	var connected []int // the side of a partition on which the chain continues; nil: there is no partition

	for i, a := range actions {
		at := offset(run, a.Time)
		if at >= 0 || changesSettings(a, actions[:i]) {
			run.Events = append(run.Events, web.Event{At: max(at, 0), Text: text(a, len(run.Peers)-addedBy(actions[i:]))})
		}
		if a.Sides != nil {
			connected = mainSide(run, a.Sides, at, nextChangeOfSides(run, actions[i+1:]))
		}

		for number := range run.Peers {
			peer := &run.Peers[number]
			if slices.Contains(a.Peers, number) {
				switch a.Kind {
				case actionlog.Add:
					peer.Joins = max(at, 0)
				case actionlog.Kill, actionlog.Stop, actionlog.Pause:
					isDown[number] = true
				case actionlog.Start, actionlog.Resume:
					isDown[number] = false
				default: // the peer's process is not affected
				}
			}

			isCutOff := connected != nil && !slices.Contains(connected, number)
			SetAway(peer, at, isDown[number] || isCutOff)
			if slices.Contains(a.Peers, number) {
				noteLeaving(peer, a.Kind, at, isCutOff)
			}
		}
	}
}

// changesSettings reports whether an action changes the gossip or the values of links.
func changesSettings(a actionlog.Action, earlier []actionlog.Action) bool {
	isLink := func(a actionlog.Action) bool { return a.Kind == actionlog.Link }
	mayUndoLink := a.Kind == actionlog.Heal && slices.ContainsFunc(earlier, isLink)
	return a.Kind == actionlog.Set || isLink(a) || mayUndoLink
}

// noteLeaving records the periods in which the others know that a peer has shut down.
func noteLeaving(peer *web.Peer, kind actionlog.Kind, at float64, isCutOff bool) {
	switch {
	case kind == actionlog.Stop && !isCutOff:
		peer.Left = withState(peer.Left, at, true)
	case kind == actionlog.Start:
		peer.Left = withState(peer.Left, at, false)
	}
}

// SetAway begins or ends a peer's absence at a time, unless the peer is in that state already.
func SetAway(peer *web.Peer, at float64, isAway bool) { peer.Away = withState(peer.Away, at, isAway) }

// withState returns the periods of a state, after it has begun or ended at a time.
func withState(periods [][2]float64, at float64, holds bool) [][2]float64 {
	last := len(periods) - 1
	hasHeld := last >= 0 && periods[last][1] == Forever

	switch {
	case holds && !hasHeld:
		return append(periods, [2]float64{at, Forever})
	case hasHeld && !holds:
		periods[last][1] = at
	}
	return periods
}

// offset returns a time in milliseconds since the run's start.
func offset(run *web.Run, t time.Time) float64 {
	return float64(t.Sub(time.UnixMilli(run.Start)).Microseconds()) / 1000
}

// addedBy returns the number of peers that some actions add.
func addedBy(actions []actionlog.Action) (peers int) {
	for _, a := range actions {
		if a.Kind == actionlog.Add {
			peers += len(a.Peers)
		}
	}
	return peers
}

// text describes an action in a network with a number of members, such as "cut peer 3" or "set fanout 2".
func text(a actionlog.Action, members int) string {
	isOfAll := len(a.Peers) == members && a.Kind != actionlog.Add
	whom := actionlog.PeersText(a.Peers)
	switch {
	case isOfAll:
		whom = "all"
	case len(a.Peers) > maxNamed:
		whom = fmt.Sprintf("%d peers", len(a.Peers))
	}

	hasValues := a.Detail != "" && (a.Kind == actionlog.Set || a.Kind == actionlog.Link)
	switch {
	case !hasValues:
		return fmt.Sprintf("%s %s", a.Kind, whom)
	case isOfAll:
		return fmt.Sprintf("%s %s", a.Kind, a.Detail)
	}
	return fmt.Sprintf("%s %s: %s", a.Kind, whom, a.Detail)
}

func nextChangeOfSides(run *web.Run, later []actionlog.Action) float64 {
	for _, a := range later {
		if a.Sides != nil {
			return offset(run, a.Time)
		}
	}
	return Forever
}

// mainSide returns the side that made the last block of a period, or else the largest one. If the only orderer is cut off, it is all
// the others that miss blocks. It returns nil if there is no partition.
func mainSide(run *web.Run, sides [][]int, from, to float64) []int {
	if len(sides) < 2 {
		return nil
	}

	producer := -1
	for _, a := range run.Arrivals {
		made := run.Blocks[a.Block].At
		accepted := made + float64(a.After.Milliseconds())
		if a.Way == "own" && from <= made && accepted < to {
			producer = a.Peer
		}
	}

	for _, side := range sides {
		if slices.Contains(side, producer) {
			return side
		}
	}
	return slices.MaxFunc(sides, func(a, b []int) int { return len(a) - len(b) })
}
