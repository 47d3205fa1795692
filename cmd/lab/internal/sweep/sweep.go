// Package sweep runs a scenario under rising loads, and reports latency against throughput.
//
// The package is for the command lab sweep.
package sweep

import (
	"slices"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// Result is a sweep of one scenario.
type Result struct {
	Scenario string         `json:"scenario"`
	Seed     uint64         `json:"seed"`
	Peers    int            `json:"peers"`
	LinkRate int64          `json:"link_bits_per_s"`
	Delay    outcome.Figure `json:"delay_ms"` // the longest, one way
	TxSize   int            `json:"tx_size"`
	Within   outcome.Figure `json:"within_ms"` // the bound on the p99 of a load that is carried
	Curves   []*Curve       `json:"curves"`
}

// Curve has the runs of one protocol, by ascending load.
type Curve struct {
	Protocol string `json:"protocol"`
	World    string `json:"world"`
	Orderers int    `json:"orderers"`
	Ordering string `json:"ordering"` // solo, bft or raft
	// Carries is the highest offered load up to which all runs were carried; zero: not even the first was.
	Carries outcome.Figure `json:"carries_bits_per_s"`
	Points  []Point        `json:"points"`
}

// Point is the run of one load.
type Point struct {
	outcome.TxFigures
	LeaderChanges int              `json:"leader_changes"`
	Carried       bool             `json:"carried"`            // all of the load was committed, and its p99 is within the bound
	Breaches      []string         `json:"breaches,omitempty"` // failed checks that overload does not explain
	Rejoins       []outcome.Rejoin `json:"rejoins,omitempty"`
}

// Add judges a run, and adds it to the curve.
func (c *Curve) Add(plan *scenario.Plan, o *outcome.Outcome, within outcome.Figure) Point {
	row := o.Row()
	p := Point{LeaderChanges: row.LeaderChanges, Breaches: breaches(plan, *o), Rejoins: row.Rejoins}
	if row.Txs != nil {
		p.TxFigures = *row.Txs
	}

	// A peer that a fault has stopped answers nothing, however light the load is.
	wasBusy := slices.ContainsFunc(o.Refusals, func(q outcome.Request) bool { return o.Peers[q.Peer].IsUp(q.At) })
	p.Carried = !wasBusy && p.Backlog == 0 && p.AllP99 <= within && len(p.Breaches) == 0

	c.Points = append(c.Points, p)
	if c.carried() == len(c.Points) {
		c.Carries = p.OfferedBits
	}
	return p
}

// breaches returns the failed checks of a run. A sweep is meant to overload the network, so a backlog is no failure, nor
// are the blocks that were on their way when it ended the run.
func breaches(plan *scenario.Plan, o outcome.Outcome) []string {
	if o.Backlog > 0 {
		o.Backlog = 0
		o.NoChain = true
	}
	return outcome.Judge(plan, &o)
}

// carried returns the number of runs before the first that was not carried.
func (c *Curve) carried() int {
	for i, p := range c.Points {
		if !p.Carried {
			return i
		}
	}
	return len(c.Points)
}

// keepsUp is the share of its load that a network commits at least if it is not overloaded. The rest allows for the
// steps in which blocks arrive.
const keepsUp = 0.9

func (p Point) isOverloaded() bool { return !p.Carried && p.CommittedBits < keepsUp*p.OfferedBits }

// IsSaturated says whether the last two loads were more than the network commits. Higher ones take long to simulate,
// and show little more.
func (c *Curve) IsSaturated() bool {
	n := len(c.Points)
	return n >= 2 && c.Points[n-1].isOverloaded() && c.Points[n-2].isOverloaded()
}

// LongestDelay returns the longest one-way delay between two peers.
func LongestDelay(p *scenario.Plan) (longest time.Duration) {
	for a := range p.Peers {
		for b := range a {
			longest = max(longest, p.Latency(a, b))
		}
	}
	return longest
}
