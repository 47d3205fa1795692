// Package plot draws the runs of one scenario:
//
// This package is for people who test networks or study gossip protocols.
//
//	┌──────────────────────────────┐  latency curves: the share of the expected deliveries
//	│          ╭────── a           │  that have happened, by the time since the block was
//	│   ╭──────╯  ╭─── b           │  made; one curve for each protocol
//	├─────────┬─────────┬──────────┤
//	│ a     ⋰ │ b     ⋰ │ c      ⋰ │  spreads: the dissemination of one block; one point
//	│   ⋰⋰⋰   │   ⋰⋰    │    ⋰⋰⋰   │  for each peer in the order of arrival, with a line
//	│ ⋰       │ ⋰       │ ⋰        │  from the point of the peer that announced it first
//	└─────────┴─────────┴──────────┘
//
// The picture can be an SVG or a PNG file. An HTML file has the recorded runs on the page that a node
// serves (package web), with a slider for the time. This file is self-contained.
//
// The package also draws charts: figures over time, and latency against throughput.
package plot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
	"gonum.org/v1/plot/vg/vgsvg"

	"grapevine/block"
	"grapevine/internal/api/timeline"
	"grapevine/testnet/outcome"
	"grapevine/web"
)

// The errors for file names with an extension that a picture or a chart cannot have.
var (
	ErrFormat = errors.New("not the name of a picture: want one that ends with .svg, .png or .html")
	ErrChart  = errors.New("not the name of a chart: want one that ends with .svg or .png")
)

// drawing is a picture or a chart.
type drawing interface {
	size() (w, h vg.Length)
	draw(c draw.Canvas) error
}

// extension returns a file name's extension in lower case, with the dot.
func extension(file string) string { return strings.ToLower(filepath.Ext(file)) }

// Check returns an error if Write cannot write the file: its extension is unknown (ErrFormat), or its
// directory does not exist. Commands call Check before a long run, so that the error does not come
// after the run.
func Check(file string) error { return check(file, ErrFormat, ".svg", ".png", ".html") }

// check returns errFormat if the file has none of the extensions, or an error if its directory does not
// exist.
func check(file string, errFormat error, extensions ...string) error {
	if !slices.Contains(extensions, extension(file)) {
		return fmt.Errorf("plot %q: %w", file, errFormat)
	}
	info, err := os.Stat(filepath.Dir(file))
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("%s is no folder", filepath.Dir(file))
	}
	if err != nil {
		return fmt.Errorf("plot %q: %w", file, err)
	}
	return nil
}

// Write draws the runs of a scenario to a file. The file's extension determines the format. The legend has
// the runs in the given order.
func Write(file, scenario string, runs []*outcome.Outcome) error {
	if err := Check(file); err != nil {
		return err
	}
	return save(file, &picture{scenario: scenario, runs: runs})
}

// save writes a drawing to a file. If drawing fails, it does not create the file.
func save(file string, d drawing) error {
	var text bytes.Buffer
	write := writeSVG
	switch extension(file) {
	case ".png":
		write = writePNG
	case ".html":
		write = writeHTML
	}
	if err := write(&text, d); err != nil {
		return fmt.Errorf("plot %q: %w", file, err)
	}
	if err := os.WriteFile(file, text.Bytes(), 0o644); err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	return nil
}

// picture has the latency curves and the spreads of a scenario's runs.
type picture struct {
	scenario string
	runs     []*outcome.Outcome
}

const (
	width        = vg.Length(900) // in typographic points, as the other lengths
	curvesHeight = 300
	spreadHeight = 300
	margin       = 12
	columns      = 3   // number of spreads in a row
	pngDPI       = 144 // two pixels per point, for high-resolution screens and print
)

func (p *picture) size() (w, h vg.Length) {
	rows := (len(p.runs) + columns - 1) / columns
	return width, curvesHeight + vg.Length(rows)*spreadHeight
}

// draw draws the curves, and the spreads below them.
func (p *picture) draw(c draw.Canvas) error {
	fill(c)
	_, h := p.size()
	if err := p.drawCurves(within(c, 0, h-curvesHeight, width, curvesHeight)); err != nil {
		return err
	}
	across := vg.Length(min(columns, len(p.runs)))
	for i, o := range p.runs {
		row, column := vg.Length(i/columns), vg.Length(i%columns)
		at := within(c, column*width/across, h-curvesHeight-(row+1)*spreadHeight, width/across, spreadHeight)
		if err := p.drawSpread(at, o); err != nil {
			return err
		}
	}
	return nil
}

// fill paints the canvas white.
func fill(c draw.Canvas) {
	c.SetColor(white)
	c.Fill(c.Rectangle.Path())
}

// within returns the part of a canvas with the lower left corner (x, y) and the given size, without a
// margin on each side.
func within(c draw.Canvas, x, y, w, h vg.Length) draw.Canvas {
	corner := vg.Point{X: c.Min.X + x + margin, Y: c.Min.Y + y + margin}
	c.Rectangle = vg.Rectangle{Min: corner, Max: corner.Add(vg.Point{X: w - 2*margin, Y: h - 2*margin})}
	return c
}

func writeSVG(w io.Writer, d drawing) error {
	c := vgsvg.New(d.size())
	if err := d.draw(draw.New(c)); err != nil {
		return err
	}
	var text bytes.Buffer
	if _, err := c.WriteTo(&text); err != nil {
		return err
	}
	_, err := w.Write(bytes.ReplaceAll(text.Bytes(), []byte(typeface), []byte(withFallbacks)))
	return err
}

// Package gonum.org/v1/plot computes the positions of texts from the widths of Liberation Sans, and names no
// fallback in the SVG. The fallbacks have the same widths.
const (
	typeface      = "font-family:Liberation Sans;"
	withFallbacks = "font-family:'Liberation Sans',Arial,Helvetica,sans-serif;"
)

func writePNG(to io.Writer, d drawing) error {
	w, h := d.size()
	c := vgimg.NewWith(vgimg.UseWH(w, h), vgimg.UseDPI(pngDPI))
	if err := d.draw(draw.New(c)); err != nil {
		return err
	}
	_, err := vgimg.PngCanvas{Canvas: c}.WriteTo(to)
	return err
}

// title describes the scenario and the properties that all runs share.
func (p *picture) title() string {
	if len(p.runs) == 0 {
		return p.scenario
	}
	o := p.runs[0]
	return fmt.Sprintf("%s: %d peers, %s, world %s, seed %d", p.scenario, len(o.Peers), blocks(o), o.World, o.Seed)
}

// Chart shows figures over time. It has a panel for each figure, one below the other, and the panels share
// the time axis.
type Chart struct {
	Title  string
	Time   string   // label of the time axis
	Panels []string // by panel: the label of the vertical axis
	Curves []Curve
}

// Curve is a line in each of a chart's panels.
type Curve struct {
	Name   string
	Hue    int // number of the colour; related curves have the same one
	Dashed bool
	At     [][]float64 // by panel: the values at the times 1, 2, 3 and so on
}

// CheckChart returns an error if Chart.Write cannot write the file, as Check does for Write. There are no
// HTML files of charts.
func CheckChart(file string) error { return check(file, ErrChart, ".svg", ".png") }

// Write draws the chart to a file. The file's extension determines the format.
func (c Chart) Write(file string) error {
	if err := CheckChart(file); err != nil {
		return err
	}
	return save(file, c)
}

const panelHeight = 270

func (c Chart) size() (w, h vg.Length) { return width, vg.Length(len(c.Panels)) * panelHeight }

func (c Chart) draw(to draw.Canvas) error {
	fill(to)
	panels := make([][]*plot.Plot, len(c.Panels))
	for i, label := range c.Panels {
		p := newPlot("")
		p.Y.Label.Text, p.Y.Min = label, 0
		p.X.Tick.Marker, p.Y.Tick.Marker = ticks(12), ticks(5)
		if err := c.addCurves(p, i); err != nil {
			return err
		}
		panels[i] = []*plot.Plot{p}
	}
	panels[0][0].Title.Text, panels[len(panels)-1][0].X.Label.Text = c.Title, c.Time
	tiles := draw.Tiles{Rows: len(panels), Cols: 1, PadTop: margin, PadBottom: margin, PadLeft: margin, PadRight: margin, PadY: margin}
	for i, at := range plot.Align(panels, tiles, to) {
		panels[i][0].Draw(at[0])
	}
	return nil
}

// addCurves adds the curves of a panel. Only the first panel gets a legend.
func (c Chart) addCurves(p *plot.Plot, panel int) error {
	for _, curve := range c.Curves {
		at := make(plotter.XYs, len(curve.At[panel]))
		for i, figure := range curve.At[panel] {
			at[i] = plotter.XY{X: float64(i + 1), Y: figure}
		}
		line, err := addLine(p, at, hues[curve.Hue%len(hues)], 1.5)
		if err != nil {
			return err
		}
		if curve.Dashed {
			line.Dashes = []vg.Length{4, 3}
		}
		if panel == 0 {
			p.Legend.Add(curve.Name, line)
		}
	}
	p.Legend.Top = true
	return nil
}

// writeHTML writes the runs as a recording on the node's page. The drawing must be a picture.
func writeHTML(w io.Writer, d drawing) error {
	p := d.(*picture)
	page := web.Replay{Title: p.title(), Runs: []web.Run{}}
	var rows []outcome.Row
	curves, _ := p.curves()
	for i, o := range p.runs {
		rows = append(rows, o.Row())
		page.Runs = append(page.Runs, toReplay(o, curves[i]))
	}
	if len(rows) > 0 {
		cells := outcome.Cells(rows)
		page.Columns, page.Rows = cells[0], cells[1:]
	}
	return page.Write(w)
}

// toReplay converts a run and its latency curve for the page.
func toReplay(o *outcome.Outcome, curve plotter.XYs) web.Run {
	run := web.Run{Name: o.Protocol, Peers: make([]web.Peer, len(o.Peers)), Blocks: make([]web.Block, len(o.Blocks)), Arrivals: []web.Arrival{}, Curve: pairs(curve)}
	run.NoChain = o.NoChain

	index := make(map[block.ID]int, len(o.Blocks))
	for i, b := range o.Blocks {
		index[b.ID] = i
		run.Blocks[i] = web.Block{Height: b.Height, ID: b.ID.String(), At: micros(millis(b.At)), Bytes: b.Bytes}
	}
	for _, a := range o.Arrivals {
		if i, ok := index[a.ID]; ok {
			x := web.Arrival{Block: i, Peer: a.Peer, Way: a.Via.String(), From: a.From, Hop: a.Hop, After: a.At - o.Blocks[i].At}
			if a.CompletedAt != 0 {
				x.Arrived = new(a.CompletedAt - o.Blocks[i].At)
			}
			run.Arrivals = append(run.Arrivals, x)
		}
	}

	timeline.Add(&run, actions(o))
	for i, p := range o.Peers {
		peer := &run.Peers[i]
		peer.Name = fmt.Sprint("peer ", i)
		for _, s := range p.Downtime { // it may differ from the plan
			span := [2]float64{micros(millis(s.From)), micros(millis(s.To))}
			if !slices.Contains(peer.Away, span) {
				peer.Away = append(peer.Away, span)
			}
		}
	}
	return run
}

// pairs returns the points of a curve as pairs of time and share, rounded for a smaller file.
func pairs(curve plotter.XYs) [][2]float64 {
	out := make([][2]float64, len(curve))
	for i, at := range curve {
		out[i] = [2]float64{micros(at.X), math.Round(at.Y*1e6) / 1e6}
	}
	return out
}

// micros rounds milliseconds to whole microseconds.
func micros(ms float64) float64 { return math.Round(ms*1000) / 1000 }
