package plot

import (
	"fmt"
	"image/color"
	"math"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// LoadChart shows the latency of transactions against the committed throughput.
type LoadChart struct {
	Title    string
	LinkRate scenario.Rate // the end of the axis of throughput
	Curves   []LoadCurve
	OwnPeer  bool // show the latency at the peer that the client has used, and not at all peers
}

// LoadCurve is a protocol's line in a LoadChart.
type LoadCurve struct {
	Name string
	Runs []outcome.TxFigures // by ascending load
}

// Write draws the chart to a file, which CheckChart must accept.
func (c LoadChart) Write(file string) error {
	if err := CheckChart(file); err != nil {
		return err
	}
	return save(file, c)
}

func (LoadChart) size() (w, h vg.Length) { return 720, 420 }

func (c LoadChart) draw(to draw.Canvas) error {
	until := "all peers have the transaction"
	if c.OwnPeer {
		until = "the client's node has committed the transaction"
	}

	// The title explains the vertical axis, since a label on a logarithmic axis makes package plot shrink the chart.
	p := newPlot("Time from the request until " + until + "\n" + c.Title)
	for i, curve := range c.Curves {
		if err := curve.addTo(p, hues[i%len(hues)], c.OwnPeer); err != nil {
			return err
		}
	}
	grey := color.Gray{0x55}
	p.Legend.Add("p99, a dot for each offered load", &plotter.Line{LineStyle: p99Style(grey)})
	p.Legend.Add("p50", &plotter.Line{LineStyle: p50Style(grey)})

	p.X.Label.Text = "committed throughput in Mbit/s, and as a share of the link"
	p.X.Min = 0
	p.X.Max = max(p.X.Max, float64(c.LinkRate)/1e6)
	p.X.Tick.Marker = plot.TickerFunc(c.shareTicks)

	// Overload multiplies the latency by a hundred, which would flatten the rest on a linear axis.
	p.Y.Scale = plot.LogScale{}
	p.Y.Min = min(p.Y.Min, 1) / 2.5 // with room for the legend
	p.Y.Max = max(p.Y.Max, 1) * 1.5
	p.Y.Tick.Marker = plot.TickerFunc(logTicks)

	fill(to)
	w, h := c.size()
	p.Draw(within(to, 0, 0, w, h))
	return nil
}

func p99Style(c color.Color) draw.LineStyle { return draw.LineStyle{Color: c, Width: 2} }

func p50Style(c color.Color) draw.LineStyle {
	return draw.LineStyle{Color: c, Width: 1, Dashes: []vg.Length{4, 3}}
}

// addTo adds the curve's lines to a plot. It omits runs without a latency.
func (c LoadCurve) addTo(p *plot.Plot, hue color.Color, ownPeer bool) error {
	var p50, p99 plotter.XYs
	for _, run := range c.Runs {
		median, tail := run.AllP50, run.AllP99
		if ownPeer {
			median, tail = run.OwnP50, run.OwnP99
		}
		if median > 0 && tail > 0 {
			megabits := float64(run.CommittedBits) / 1e6
			p50 = append(p50, plotter.XY{X: megabits, Y: float64(median) / 1000})
			p99 = append(p99, plotter.XY{X: megabits, Y: float64(tail) / 1000})
		}
	}

	line, dots, err := plotter.NewLinePoints(p99)
	if err != nil {
		return err
	}
	line.LineStyle = p99Style(hue)
	dots.GlyphStyle = draw.GlyphStyle{Color: hue, Radius: 3, Shape: draw.CircleGlyph{}}

	p.Add(&plotter.Line{XYs: p50, LineStyle: p50Style(hue)}, line, dots)
	p.Legend.Add(c.Name, line, dots)
	return nil
}

// shareTicks places a tick at each tenth of the link's rate.
func (c LoadChart) shareTicks(_, _ float64) (out []plot.Tick) {
	for percent := 0; percent <= 100; percent += 10 {
		megabits := float64(c.LinkRate) * float64(percent) / 100 / 1e6
		out = append(out, plot.Tick{Value: megabits, Label: fmt.Sprintf("%g\n%d %%", megabits, percent)})
	}
	return out
}

// logTicks places ticks at 1, 2 and 5 times the powers of ten.
func logTicks(low, high float64) (out []plot.Tick) {
	for exponent := int(math.Floor(math.Log10(low))); math.Pow10(exponent) <= high; exponent++ {
		for _, factor := range []float64{1, 2, 5} {
			if at := factor * math.Pow10(exponent); low <= at && at <= high {
				out = append(out, plot.Tick{Value: at, Label: fmt.Sprintf("%.4g s", at)})
			}
		}
	}
	return out
}
