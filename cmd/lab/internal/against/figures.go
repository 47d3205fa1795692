package against

import (
	"math"

	"grapevine/testnet/outcome"
)

// figure is something that is compared.
type figure struct {
	name   string
	format string            // of a value
	of     func(Run) float64 // NaN: the run lacks it

	// floor is the value below which all count as equal. It also gives a ratio to zero.
	floor        float64
	isMoreBetter bool
}

type txFigures = outcome.TxFigures

var figures = []figure{
	{name: "own p50", format: "%.0f ms", floor: 5, of: ofTxs(func(f txFigures) outcome.Figure { return f.OwnP50 })},
	{name: "own p99", format: "%.0f ms", floor: 5, of: ofTxs(func(f txFigures) outcome.Figure { return f.OwnP99 })},
	{name: "all p50", format: "%.0f ms", floor: 5, of: ofTxs(func(f txFigures) outcome.Figure { return f.AllP50 })},
	{name: "all p99", format: "%.0f ms", floor: 5, of: ofTxs(func(f txFigures) outcome.Figure { return f.AllP99 })},
	{name: "copies", format: "%.2f", floor: 0.05, of: ofTxs(func(f txFigures) outcome.Figure { return f.Copies })},
	{name: "committed", format: "%.0f tx/s", floor: 0.1, of: ofTxs(func(f txFigures) outcome.Figure { return f.CommittedTxs }), isMoreBetter: true},
	{name: "refused", format: "%.1f %%", floor: 0.5, of: ofTxs(refusedPercent)},

	{name: "p50", format: "%.0f ms", floor: 5, of: ofBlocks(func(r Run) outcome.Figure { return r.P50 })},
	{name: "p99", format: "%.0f ms", floor: 5, of: ofBlocks(func(r Run) outcome.Figure { return r.P99 })},
	{name: "copies", format: "%.2f", floor: 0.05, of: ofBlocks(func(r Run) outcome.Figure { return r.Redundancy })},

	{name: "new leaders", format: "%.1f", floor: 0.5, of: func(r Run) float64 { return float64(r.LeaderChanges) }},
	{name: "rejoining", format: "%.1f s", floor: 1, of: slowestRejoin},
	{name: "failed checks", format: "%.0f %% of runs", floor: 10, of: failedPercent},
}

// ofTxs returns a figure of the runs that have users' transactions.
func ofTxs(get func(txFigures) outcome.Figure) func(Run) float64 {
	return func(r Run) float64 {
		if r.Txs == nil {
			return math.NaN()
		}
		return float64(get(*r.Txs))
	}
}

// ofBlocks returns a figure of the other runs. With transactions the orderers choose the blocks, whose figures then mean little.
func ofBlocks(get func(Run) outcome.Figure) func(Run) float64 {
	return func(r Run) float64 {
		if r.Txs != nil {
			return math.NaN()
		}
		return float64(get(r))
	}
}

func refusedPercent(f txFigures) outcome.Figure {
	return 100 * outcome.Figure(f.Refused) / outcome.Figure(f.Refused+f.Acknowledged)
}

// slowestRejoin returns the longest time, in seconds, that a peer needed to catch up after a fault. For a peer that never
// caught up, it takes the time since its return plus its final lag.
func slowestRejoin(r Run) float64 {
	if len(r.Rejoins) == 0 {
		return math.NaN()
	}

	var slowest outcome.Figure
	for _, rejoin := range r.Rejoins {
		took := rejoin.Took
		if !rejoin.Rejoined {
			took = rejoin.Observed + rejoin.Lag
		}
		slowest = max(slowest, took)
	}
	return float64(slowest) / 1000
}

func failedPercent(r Run) float64 {
	if r.HasFailedChecks {
		return 100
	}
	return 0
}
