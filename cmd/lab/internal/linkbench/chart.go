package linkbench

import (
	"fmt"
	"slices"

	"grapevine/testnet/outcome"
	"grapevine/testnet/plot"
	"grapevine/testnet/report"
	"grapevine/testnet/scenario"
)

// Chart returns a chart with a line for each system.
func (r *Result) Chart() plot.LoadChart {
	chart := plot.LoadChart{LinkRate: scenario.Rate(r.LinkRate), OwnPeer: true}
	chart.Title = fmt.Sprintf("%s as processes on %s, links of %s and %v ms, payloads of %d bytes",
		report.Count(r.Peers, "node"), report.Count(r.Cores, "core"), megabits(float64(r.LinkRate)), r.Delay, r.TxSize)

	for _, c := range r.Curves {
		line := plot.LoadCurve{Name: c.Protocol + " " + c.Version}
		if i := slices.IndexFunc(c.Points, Point.isMachineLimited); i >= 0 {
			line.Name += fmt.Sprintf(" (the machine is a limit at %s)", r.share(c.Points[i].Offered))
		}
		for _, p := range c.Points {
			line.Runs = append(line.Runs, outcome.TxFigures{CommittedBits: outcome.Figure(p.Committed), OwnP50: p.P50, OwnP99: p.P99})
		}
		chart.Curves = append(chart.Curves, line)
	}
	return chart
}
