package seeds

import (
	"fmt"

	"grapevine/testnet/outcome"
)

// Figure is a metric of a simulated run. BlockP50 and BlockP99 apply to any run; the others need a load of transactions.
type Figure struct {
	name string
	of   func(outcome.Row) outcome.Figure
}

// The figures that tests bound beside a scenario's checks. Times are in milliseconds.
var (
	BlockP50       = Figure{"the p50 of the blocks", func(r outcome.Row) outcome.Figure { return r.P50 }}
	BlockP99       = Figure{"the p99 of the blocks", func(r outcome.Row) outcome.Figure { return r.P99 }}
	Copies         = Figure{"the copies of the blocks", func(r outcome.Row) outcome.Figure { return r.Redundancy }}
	OwnP50         = Figure{"the own p50", func(r outcome.Row) outcome.Figure { return r.Txs.OwnP50 }}
	OwnP99         = Figure{"the own p99", func(r outcome.Row) outcome.Figure { return r.Txs.OwnP99 }}
	AllP50         = Figure{"the p50 at all peers", func(r outcome.Row) outcome.Figure { return r.Txs.AllP50 }}
	AllP99         = Figure{"the p99 at all peers", func(r outcome.Row) outcome.Figure { return r.Txs.AllP99 }}
	CommittedBits  = Figure{"the committed bits a second", func(r outcome.Row) outcome.Figure { return r.Txs.CommittedBits }}
	CommittedShare = Figure{"the committed share of the link", func(r outcome.Row) outcome.Figure { return r.Txs.CommittedShare }}
	Refused        = Figure{"the refused transactions", func(r outcome.Row) outcome.Figure { return outcome.Figure(r.Txs.Refused) }}
	NewLeaders     = Figure{"the new leaders", func(r outcome.Row) outcome.Figure { return outcome.Figure(r.LeaderChanges) }}
	Rejoin         = Figure{"the time to rejoin", timeToRejoin}
	TxCopies       = Figure{"the bytes per committed byte", func(r outcome.Row) outcome.Figure { return r.Txs.Copies }}
	BusiestUpload  = Figure{"the largest upload over the mean", func(r outcome.Row) outcome.Figure { return r.Busiest }}
)

// Figures has the figures by their names in the table of the rules for speed.
var Figures = map[string]Figure{
	"block p50": BlockP50, "block p99": BlockP99, "block copies": Copies, "busiest upload": BusiestUpload,
	"own p50": OwnP50, "own p99": OwnP99, "all p50": AllP50, "all p99": AllP99, "copies": TxCopies,
	"committed share": CommittedShare, "refused": Refused, "new leaders": NewLeaders, "rejoining": Rejoin,
}

// IsMoreBetter reports whether the figure is a throughput.
func (f Figure) IsMoreBetter() bool {
	return f.name == CommittedShare.name || f.name == CommittedBits.name
}

// Comparable returns the figure of a run as a positive value, so that two runs have a ratio. Values that are too small to matter count as equal.
func (f Figure) Comparable(r outcome.Row) float64 {
	floors := map[string]float64{Refused.name: 1, NewLeaders.name: 0.5, Rejoin.name: 1000}
	return max(float64(f.of(r)), floors[f.name])
}

// timeToRejoin is of the first fault. A peer that has not rejoined counts with the rest of the load, plus its lag at the end.
func timeToRejoin(r outcome.Row) outcome.Figure {
	first := r.Rejoins[0]
	if !first.Rejoined {
		return first.Observed + first.Lag
	}
	return first.Took
}

// Bound limits the median and the worst value of a figure.
type Bound struct {
	figure        Figure
	median, worst float64
	isLower       bool
}

// AtMost returns an upper bound.
func (f Figure) AtMost(median, worst float64) Bound { return Bound{f, median, worst, false} }

// AtLeast returns a lower bound.
func (f Figure) AtLeast(median, worst float64) Bound { return Bound{f, median, worst, true} }

// breach describes how a run misses a limit, or returns "". An unknown figure misses every limit.
func (b Bound) breach(r outcome.Row, limit float64) string {
	value := float64(b.figure.of(r))
	want, isKept := "at most", value <= limit
	if b.isLower {
		want, isKept = "at least", value >= limit
	}

	if isKept {
		return ""
	}
	return fmt.Sprintf("%s: %.5g, want %s %v", b.figure.name, value, want, limit)
}
