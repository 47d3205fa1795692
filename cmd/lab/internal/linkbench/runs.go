package linkbench

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"grapevine/internal/lab/median"
	"grapevine/testnet/report"
)

// figureOf selects one figure of a point.
type figureOf func(Point) report.Figure

func committedOf(p Point) report.Figure { return report.Figure(p.Committed) }
func p50Of(p Point) report.Figure       { return p.P50 }
func p99Of(p Point) report.Figure       { return p.P99 }
func copiesOf(p Point) report.Figure    { return p.Copies }

// medianOf combines the runs of one system under one load. Each figure is their median, and the counts of payloads add up.
func medianOf(runs []Point) Point {
	if len(runs) == 1 {
		return runs[0]
	}

	middle := func(of figureOf) report.Figure { return unrank(median.Of(ranks(runs, of))) }
	p := Point{
		Offered:   runs[0].Offered,
		Committed: int64(middle(committedOf)),
		P50:       middle(p50Of),
		P99:       middle(p99Of),
		Copies:    middle(copiesOf),
		TCP:       middle(func(p Point) report.Figure { return p.TCP }),
		Packets:   middle(func(p Point) report.Figure { return p.Packets }),
		Dropped:   middle(func(p Point) report.Figure { return p.Dropped }),
		Late:      middle(func(p Point) report.Figure { return p.Late }),
		Busy:      middle(func(p Point) report.Figure { return p.Busy }),
		Runs:      runs,
	}

	carried := 0
	for _, run := range runs {
		p.Payloads += run.Payloads
		p.Failed += run.Failed
		p.Error = cmp.Or(run.Error, p.Error)
		if run.Carried {
			carried++
		}
	}
	p.Carried = 2*carried > len(runs)
	p.MachineLimited = p.isMachineLimited()
	return p
}

// ranks returns one figure of each run. An unknown figure ranks last, since it comes from a run in which payloads have failed.
func ranks(runs []Point, of figureOf) (values []float64) {
	for _, run := range runs {
		value := math.Inf(1)
		if of(run).Known() {
			value = float64(of(run))
		}
		values = append(values, value)
	}
	return values
}

// unrank turns a value of ranks into a figure again.
func unrank(value float64) report.Figure {
	if math.IsInf(value, 1) {
		return report.Figure(math.NaN())
	}
	return report.Figure(value)
}

// withRange formats a figure of the point, followed by its range if there were several runs.
func (p Point) withRange(of figureOf, format func(report.Figure) string) string {
	if len(p.Runs) == 0 {
		return format(of(p))
	}
	values := ranks(p.Runs, of)
	least, most := unrank(slices.Min(values)), unrank(slices.Max(values))
	return fmt.Sprintf("%s (%s to %s)", format(of(p)), format(least), format(most))
}
