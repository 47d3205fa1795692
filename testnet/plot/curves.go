package plot

import (
	"cmp"
	"fmt"
	"image/color"
	"math"
	"slices"
	"strconv"
	"time"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/testnet/outcome"
)

var (
	white     = color.White
	gridColor = color.Gray{0xe4}
)

// hues are distinguishable with colour blindness (Okabe and Ito 2008).
var hues = []color.NRGBA{
	{0x00, 0x72, 0xb2, 0xff}, {0xd5, 0x5e, 0x00, 0xff}, {0x00, 0x9e, 0x73, 0xff},
	{0xcc, 0x79, 0xa7, 0xff}, {0xe6, 0x9f, 0x00, 0xff}, {0x56, 0xb4, 0xe9, 0xff}, {0x55, 0x55, 0x55, 0xff},
}

// newPlot returns an empty plot with a grid and small sans-serif type.
func newPlot(title string) *plot.Plot {
	p := plot.New()
	sans := func(size float64) font.Font {
		return font.Font{Typeface: "Liberation", Variant: "Sans", Size: vg.Points(size)}
	}
	p.Title.Text, p.Title.Padding = title, 8
	p.Title.TextStyle.Font = sans(12)
	for _, a := range []*plot.Axis{&p.X, &p.Y} {
		a.Label.TextStyle.Font, a.Tick.Label.Font = sans(10), sans(9)
		a.LineStyle.Color, a.Tick.LineStyle.Color = color.Gray{0x80}, color.Gray{0x80}
		a.Padding = 4
	}
	p.Legend.TextStyle.Font = sans(9)
	p.Legend.ThumbnailWidth, p.Legend.Padding = 18, 2
	grid := plotter.NewGrid()
	grid.Vertical.Color, grid.Horizontal.Color = gridColor, gridColor
	p.Add(grid)
	return p
}

// addLine adds a line through the given points to a plot.
func addLine(p *plot.Plot, at plotter.XYs, c color.Color, width vg.Length) (*plotter.Line, error) {
	line, err := plotter.NewLine(at)
	if err == nil {
		line.Color, line.Width = c, width
		p.Add(line)
	}
	return line, err
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// drawCurves draws the latency curves of all runs. The time axis is linear and begins at zero: a
// logarithmic axis would hide how much slower a protocol is. The details of a fast protocol are in
// its spread, which has its own time axis.
func (p *picture) drawCurves(c draw.Canvas) error {
	pl := newPlot(p.title())
	pl.Title.TextStyle.Font.Size = 14
	pl.X.Label.Text, pl.Y.Label.Text = "ms since the block was made", "share of peers that accepted it"
	pl.Y.Min, pl.Y.Max = 0, 1
	curves, edge := p.curves()
	pl.X.Min, pl.X.Max = 0, edge
	lines := make([]*plotter.Line, len(p.runs))
	for i, curve := range slices.Backward(curves) { // draws the first run's curve on top
		var err error
		if lines[i], err = addLine(pl, curve, hues[i%len(hues)], 2); err != nil {
			return err
		}
	}
	for i, o := range p.runs {
		pl.Legend.Add(o.Protocol, lines[i])
	}
	pl.X.Tick.Marker, pl.Y.Tick.Marker = ticks(8), ticks(5)
	pl.Draw(c)
	return nil
}

// curves returns each run's share of deliveries over time, and the end of their common time axis in ms.
func (p *picture) curves() (curves []plotter.XYs, edge float64) {
	all, edge := make([][]float64, len(p.runs)), 1.0
	for i, o := range p.runs {
		if all[i] = latencies(o); len(all[i]) > 0 {
			edge = max(edge, slices.Max(all[i])*1.02)
		}
	}
	for i, o := range p.runs {
		curves = append(curves, steps(all[i], o.Expected(), edge))
	}
	return curves, edge
}

// latencies returns the latencies of all expected deliveries in milliseconds, ascending.
func latencies(o *outcome.Outcome) []float64 {
	var out []float64
	for _, d := range o.Deliveries() {
		if d.Expected {
			out = append(out, millis(d.Latency))
		}
	}
	slices.Sort(out)
	return out
}

// maxSteps bounds the steps of a curve: more would not be visible.
const maxSteps = 1000

// steps returns a step function over the ascending times: it grows by 1/n at each time, and stays
// constant after the last one up to edge.
func steps(times []float64, n int, edge float64) plotter.XYs {
	out := plotter.XYs{{X: 0, Y: 0}}
	every := len(times)/maxSteps + 1 // draws only every n-th step
	for i := every - 1; i < len(times); i += every {
		out = append(out, plotter.XY{X: times[i], Y: out[len(out)-1].Y}, plotter.XY{X: times[i], Y: float64(i+1) / float64(n)})
	}
	if k := len(times); k > 0 && k%every != 0 {
		out = append(out, plotter.XY{X: times[k-1], Y: float64(k) / float64(n)})
	}
	return append(out, plotter.XY{X: edge, Y: out[len(out)-1].Y})
}

// ticks places about n ticks on an axis, at round numbers. It implements plot.Ticker.
type ticks int

func (n ticks) Ticks(low, high float64) []plot.Tick {
	rough := (high - low) / float64(n) // the step is the next larger one of 1, 2 and 5 times a power of ten
	unit := math.Pow(10, math.Floor(math.Log10(rough)))
	step := unit
	for _, m := range []float64{2, 5, 10} {
		if step < rough {
			step = m * unit
		}
	}
	decimals := max(0, int(-math.Floor(math.Log10(step)+1e-9)))
	var out []plot.Tick
	for k := math.Ceil(low / step); k*step <= high; k++ {
		out = append(out, plot.Tick{Value: k * step, Label: strconv.FormatFloat(k*step, 'f', decimals, 64)})
	}
	return out
}

// blocks describes the number and the sizes of a run's blocks.
func blocks(o *outcome.Outcome) string {
	if len(o.Blocks) == 0 {
		return "no blocks"
	}
	least, most := o.Blocks[0].Bytes, o.Blocks[0].Bytes
	for _, b := range o.Blocks {
		least, most = min(least, b.Bytes), max(most, b.Bytes)
	}
	what := fmt.Sprintf("%d blocks of %s", len(o.Blocks), size(least))
	if len(o.Blocks) == 1 {
		what = "a block of " + size(least)
	}
	if most > least {
		what += " to " + size(most)
	}
	return what
}

// size formats a number of bytes with three digits. A body has whole transactions, so it is a little
// smaller than the planned, round size; the rounding hides the difference.
func size(n int) string {
	switch f := float64(n); {
	case f >= 0.9995*(1<<20):
		return fmt.Sprintf("%.3g MiB", f/(1<<20))
	case f >= 0.9995*(1<<10):
		return fmt.Sprintf("%.3g KiB", f/(1<<10))
	}
	return fmt.Sprintf("%d B", n)
}

// ways has the colour of each way in which a block can arrive, in the legend's order.
var ways = []struct {
	via   arrival.Via
	color color.NRGBA
}{
	{arrival.Own, color.NRGBA{0x20, 0x20, 0x20, 0xff}},
	{arrival.Push, hues[0]},
	{arrival.Shards, hues[2]},
	{arrival.Pull, hues[1]},
	{arrival.CatchUp, hues[3]},
}

// spread is the dissemination of one block.
type spread struct {
	block  outcome.Block
	points []point // in the order of arrival
	peers  int     // number of peers in the network
}

// point is the arrival of the block at one peer.
type point struct {
	outcome.Arrival
	latency time.Duration // since the block was made
	from    int           // index of the sender's point; -1: there is no known sender
}

// typical returns the spread of the run's median block: the blocks are ordered by the number of
// peers that they reached, and then by their last arrival.
func typical(o *outcome.Outcome) spread {
	all := make([]spread, len(o.Blocks))
	index := make(map[block.ID]int, len(all))
	for i, b := range o.Blocks {
		all[i], index[b.ID] = spread{block: b, peers: len(o.Peers)}, i
	}
	if len(all) == 0 {
		return spread{}
	}
	seen := map[[2]int]bool{}
	for _, a := range o.Arrivals {
		if i, ok := index[a.ID]; ok && !seen[[2]int{i, a.Peer}] {
			seen[[2]int{i, a.Peer}] = true
			all[i].points = append(all[i].points, point{Arrival: a, latency: a.At - all[i].block.At, from: -1})
		}
	}
	slices.SortStableFunc(all, func(a, b spread) int {
		return cmp.Or(cmp.Compare(len(a.points), len(b.points)), cmp.Compare(a.last(), b.last()))
	})
	s := all[(len(all)-1)/2]
	s.link()
	return s
}

// last returns the latency of the last arrival.
func (s *spread) last() time.Duration {
	if len(s.points) == 0 {
		return 0
	}
	return s.points[len(s.points)-1].latency
}

// link sorts the points by latency and sets the index of each sender's point.
func (s *spread) link() {
	slices.SortStableFunc(s.points, func(a, b point) int { return cmp.Compare(a.latency, b.latency) })
	index := make(map[int]int, len(s.points))
	for i, p := range s.points {
		index[p.Peer] = i
	}
	for i := range s.points {
		if from, ok := index[s.points[i].From]; ok {
			s.points[i].from = from
		}
	}
}

// maxPoints bounds the points of a spread. If there are more arrivals, only every second, third…
// is drawn.
const maxPoints = 2000

// drawSpread draws the dissemination of a run's typical block.
func (p *picture) drawSpread(c draw.Canvas, o *outcome.Outcome) error {
	s := typical(o)
	every := len(s.points)/(maxPoints+1) + 1 // draws only every n-th point
	pl := newPlot(s.title(o.Protocol, every))
	pl.X.Label.Text, pl.Y.Label.Text = "ms since the block was made", "peers, by arrival"
	pl.X.Min, pl.X.Max, pl.Y.Min, pl.Y.Max = 0, max(1, millis(s.last())*1.02), 0, float64(max(s.peers, 1))
	pl.X.Tick.Marker, pl.Y.Tick.Marker = ticks(5), ticks(5)
	if err := s.addLines(pl, every); err != nil {
		return err
	}
	for _, way := range ways {
		at := plotter.XYs{}
		for i := 0; i < len(s.points); i += every {
			if s.points[i].Via == way.via {
				at = append(at, s.xy(i))
			}
		}
		if len(at) == 0 {
			continue
		}
		dots, err := plotter.NewScatter(at)
		if err != nil {
			return err
		}
		radius, _ := s.density()
		dots.GlyphStyle = draw.GlyphStyle{Color: way.color, Radius: radius, Shape: draw.CircleGlyph{}}
		pl.Add(dots)
		legendDot := *dots
		legendDot.Radius = largest
		pl.Legend.Add(way.via.String(), &legendDot)
	}
	pl.Draw(c)
	return nil
}

func (s *spread) title(protocol string, every int) string {
	if len(s.points) == 0 {
		return protocol
	}
	title := fmt.Sprintf("%s, block %d: %d of %d peers", protocol, s.block.Height, len(s.points), s.peers)
	if every > 1 {
		title += fmt.Sprintf(" (one in %d drawn)", every)
	}
	return title
}

// xy returns the position of a point in the plot.
func (s *spread) xy(i int) plotter.XY {
	return plotter.XY{X: millis(s.points[i].latency), Y: float64(i + 1)}
}

// largest is the largest radius of a dot, in typographic points.
const largest = 2.2

// density returns the radius of the dots and the opacity of the lines. Both are smaller when there are
// more arrivals, so that dots do not hide each other and overlapping lines stay visible.
func (s *spread) density() (radius vg.Length, alpha uint8) {
	switch n := len(s.points); {
	case n <= 150:
		return largest, 0x70
	case n <= 600:
		return 1.5, 0x40
	}
	return 1, 0x20
}

// addLines draws a line from each sender's point to its receiver's, in the colour of the block's way.
func (s *spread) addLines(pl *plot.Plot, every int) error {
	for _, way := range ways {
		for i := 0; i < len(s.points); i += every {
			p := s.points[i]
			if p.from < 0 || p.Via != way.via {
				continue
			}
			c := way.color
			_, c.A = s.density()
			if _, err := addLine(pl, plotter.XYs{s.xy(p.from), s.xy(i)}, c, 0.6); err != nil {
				return err
			}
		}
	}
	return nil
}
