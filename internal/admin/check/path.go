package check

import (
	"fmt"
	"slices"
	"time"

	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/visit"
)

// The limits above which a path gets a warning. They are guesses, well beyond the links between continents.
const (
	slowLookup    = 2 * time.Second
	longRoundTrip = 500 * time.Millisecond
	slowBurst     = 100 * time.Millisecond // beyond two round trips; it means less than 1 Mbit/s
	maxLossRate   = 0.03
	minLost       = 5 // fewer packets say nothing about the rate
)

const (
	stallRemedy = "the path drops large packets, or very many: correct the MTU of its tunnels, and let ICMP pass; " +
		"if ping shows loss or delay, relieve the full link"
	poorPathRemedy = "first correct the slow or lossy path, which also causes such time-outs"
)

// pathFault returns what is wrong with the speed of the path to a peer, and the next step. Both are empty if no fault
// was found.
func (t *target) pathFault() (fault, next string) {
	const findLink = "look for a narrow, full or lossy link, or an overloaded machine"
	q := t.quality
	isLossy := q.Lost >= minLost && float64(q.Lost) > maxLossRate*float64(q.Sent)

	switch {
	case q.HasTimedOut:
		return fmt.Sprintf("it has answered once, and then not within %v", visit.InquiryTimeout), findLink
	case isLossy:
		return fmt.Sprintf("packet loss: %d of %d; %s", q.Lost, q.Sent, describeSpeed(q)),
			"find the faulty or overloaded link, for example with mtr"
	case q.RoundTrip > longRoundTrip:
		return "long delay: " + describeSpeed(q), "look for a detour or a full link; orderers may need a longer round_timeout"
	case q.Burst > 2*q.RoundTrip+slowBurst:
		return "slow: " + describeSpeed(q), findLink
	}
	return "", ""
}

func describeSpeed(q visit.Quality) string {
	return fmt.Sprintf("round trip %v, %d kB in %v", rounded(q.RoundTrip), visit.BurstKB, rounded(q.Burst))
}

func (t *target) hasPoorPath() bool {
	fault, _ := t.pathFault()
	return fault != ""
}

// hasPoorLink reports whether the paths to several peers are poor, and none is good.
func (s *survey) hasPoorLink() bool {
	poor, stalled := 0, 0
	for _, t := range s.targets {
		switch {
		case t.hasPoorPath():
			poor++
		case t.quality.RoundTrip > 0:
			return false
		case t.best().Outcome == reach.Stalled:
			stalled++
		}
	}
	return poor > 0 && poor+stalled > 1
}

// isDueToPath reports whether a poor path explains a failed visit, which then says nothing about firewalls or addresses.
func (s *survey) isDueToPath(t *target, a reach.Attempt) bool {
	hasTimedOut := slices.Contains([]reach.Outcome{reach.Silent, reach.Mute, reach.Stalled, reach.Failed}, a.Outcome)
	wasHungUpOn := a.Outcome == reach.NotAdmitted && t.best().IsReached() // the time-out of the other side
	return (hasTimedOut || wasHungUpOn) && (t.hasPoorPath() || s.hasPoorLink())
}

// judgeLink reports a fault that all paths have in common.
func (s *survey) judgeLink() (lines Lines) {
	if s.hasPoorLink() {
		lines.add(Warn, "path", "to all peers", "each is slow or lossy, so this machine's link is full, narrow or faulty",
			"see its rate and its drops with ip -s link and tc -s qdisc, also at its router; if they are low, see the processor's load")
	}
	return lines
}

// judgePath reports on the speed of the way to a peer.
func (s *survey) judgePath(t *target) (lines Lines) {
	if way := t.best(); way.Lookup > slowLookup {
		lines.add(Warn, "path", "the name "+address.Split(way.Addr).Host, fmt.Sprintf("its look-up takes %v", rounded(way.Lookup)),
			"correct this machine's name servers: the first one may not answer")
	}

	tried := "to " + t.label()
	fault, next := t.pathFault()
	switch {
	case fault != "":
		lines.add(Warn, "path", tried, fault, next)
	case t.quality.RoundTrip == 0:
		lines.add(Skip, "path", tried, "its speed was not measured", "")
	default:
		lines.pass("path", tried, describeSpeed(t.quality))
	}
	return lines
}
