package sweep

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"grapevine/testnet/outcome"
	"grapevine/testnet/plot"
	"grapevine/testnet/report"
	"grapevine/testnet/scenario"
)

func megabits(bits outcome.Figure) string  { return bits.Show("%.2f Mbit/s", 1e-6) }
func seconds(millis outcome.Figure) string { return millis.Show("%.2f s", 1e-3) }

// String describes the run in one line.
func (p Point) String() string {
	return fmt.Sprintf("offered %s, committed %s, p99 %s", megabits(p.OfferedBits), megabits(p.CommittedBits), seconds(p.AllP99))
}

var columns = []report.Column[Point]{
	{Head: "offered", Cell: func(p Point) string { return megabits(p.OfferedBits) }},
	{Head: "committed", Cell: func(p Point) string { return megabits(p.CommittedBits) }},
	{Head: "of link", Cell: func(p Point) string { return p.CommittedShare.Show("%.1f %%", 100) }},
	{Head: "tx/s", Cell: func(p Point) string { return p.CommittedTxs.Count() }, Spare: 1},
	{Head: "all p50", Cell: func(p Point) string { return seconds(p.AllP50) }, Spare: 1},
	{Head: "all p99", Cell: func(p Point) string { return seconds(p.AllP99) }},
	{Head: "refused", Cell: func(p Point) string { return strconv.Itoa(p.Refused) }},
	{Head: "backlog", Cell: func(p Point) string { return strconv.Itoa(p.Backlog) }, Spare: 2},
	{Head: "reordered", Cell: func(p Point) string { return strconv.Itoa(p.Reordered) }, Spare: 3},
	{Head: "new leaders", Cell: func(p Point) string { return strconv.Itoa(p.LeaderChanges) }, Spare: 3},
	{Head: "copies", Cell: func(p Point) string { return p.Copies.Times() }, Spare: 4},
	{Head: "carried", Cell: func(p Point) string { return map[bool]string{true: "yes", false: "no"}[p.Carried] }},
}

func (r *Result) title() string {
	return fmt.Sprintf("%s: %d peers, %g Mbit/s, %.4g ms one way, transactions of %v, seed %d",
		r.Scenario, r.Peers, float64(r.LinkRate)/1e6, float64(r.Delay), scenario.Bytes(r.TxSize), r.Seed)
}

func (c *Curve) name() string {
	orderers := report.Count(c.Orderers, "orderer")
	if c.Orderers > 1 {
		orderers += ", ordering " + c.Ordering
	}
	return fmt.Sprintf("%s (%s, world %s)", c.Protocol, orderers, c.World)
}

// WriteTable writes a table for each protocol, and what the protocol carries.
func (r *Result) WriteTable(w io.Writer, width int) error {
	var b strings.Builder
	fmt.Fprintln(&b, r.title())
	for _, c := range r.Curves {
		fmt.Fprintf(&b, "\n%s:\n", c.name())
		_ = report.WriteAligned(&b, width, columns, c.Points) // a Builder never fails
		for _, p := range c.Points {
			for _, rejoin := range p.Rejoins {
				fmt.Fprintf(&b, "at %s, %v\n", megabits(p.OfferedBits), rejoin)
			}
		}
		fmt.Fprintf(&b, "with a p99 within %s and no refusals, it carries %s\n", seconds(r.Within), r.capacity(c))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// capacity describes between which of its loads a curve's limit lies.
func (r *Result) capacity(c *Curve) string {
	carried := c.carried()
	if carried == 0 {
		return "less than " + megabits(c.Points[0].OfferedBits)
	}
	most := fmt.Sprintf("%s (%.0f %% of the link)", megabits(c.Carries), 100*float64(c.Carries)/float64(r.LinkRate))
	if carried == len(c.Points) {
		return "at least " + most
	}
	return most + ", but not " + megabits(c.Points[carried].OfferedBits)
}

// Chart returns the picture of the sweep.
func (r *Result) Chart() plot.LoadChart {
	chart := plot.LoadChart{Title: r.title(), LinkRate: scenario.Rate(r.LinkRate)}
	for _, c := range r.Curves {
		curve := plot.LoadCurve{Name: c.name()}
		for _, p := range c.Points {
			curve.Runs = append(curve.Runs, p.TxFigures)
		}
		chart.Curves = append(chart.Curves, curve)
	}
	return chart
}
