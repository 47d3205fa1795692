package linkbench

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"slices"
	"time"

	"grapevine/internal/lab/tunnet"
	"grapevine/testnet/report"
)

const (
	// maxLate is the share of late packets above which they decide a p99.
	maxLate = 0.01
	// maxBusy is the share of the processors above which work waits for them.
	maxBusy = 0.85
	// overloadFactor is the multiple of the bound on the p99 from which higher loads tell nothing new.
	overloadFactor = 3
)

// Result is the outcome of a benchmark. Where lab sweep has the same figure, it has the same name in JSON.
type Result struct {
	Peers      int           `json:"peers"`
	Orderers   int           `json:"orderers"`
	Origins    int           `json:"origins"`
	LinkRate   int64         `json:"link_bits_per_s"`
	Delay      report.Figure `json:"delay_ms"`
	Loss       float64       `json:"loss"`
	Queue      report.Figure `json:"queue_ms"`
	Congestion string        `json:"tcp_congestion"`
	TxSize     int           `json:"tx_size"`
	Duration   report.Figure `json:"duration_ms"`
	Within     report.Figure `json:"within_ms"`
	Cores      int           `json:"cores"`
	Curves     []*Curve      `json:"curves"`
}

// Curve is one system under rising loads.
type Curve struct {
	Protocol string            `json:"protocol"`
	Version  string            `json:"version"`
	Settings map[string]string `json:"settings"`
	Carries  int64             `json:"carries_bits_per_s"` // the last load before the first point that is not Carried
	Points   []Point           `json:"points,omitempty"`
}

// Point is one system under one load: a single run, or the medians of several.
type Point struct {
	Offered   int64         `json:"offered_bits_per_s"`
	Committed int64         `json:"committed_bits_per_s"`
	Payloads  int           `json:"payloads"`
	Failed    int           `json:"failed"`          // payloads that were refused, or not committed in time
	Error     string        `json:"error,omitempty"` // of the last of them
	P50       report.Figure `json:"own_p50_ms"`      // until the client's own node has committed
	P99       report.Figure `json:"own_p99_ms"`
	Carried   bool          `json:"carried"` // nothing has failed, and the p99 is within the bound

	Copies  report.Figure `json:"ip_copies"`       // IP bytes that a node receives for each committed byte
	TCP     report.Figure `json:"tcp_share"`       // of those bytes
	Packets report.Figure `json:"data_packets"`    // that a node receives for each committed payload
	Dropped report.Figure `json:"dropped_share"`   // of the packets, by full queues
	Late    report.Figure `json:"late_share"`      // of the packets
	Busy    report.Figure `json:"processor_share"` // see cluster.busyShare

	MachineLimited bool `json:"machine_limited"`

	Runs []Point `json:"runs,omitempty"` // if there were several
}

func newResult(cfg Config) *Result {
	l := cfg.Network.Link
	return &Result{
		Peers: cfg.Network.Hosts, Orderers: cfg.Orderers, Origins: cfg.Origins,
		LinkRate: l.Up, Delay: millis(l.Latency), Loss: l.Loss, Queue: millis(l.Queue), Congestion: cfg.Network.Congestion,
		TxSize: cfg.TxSize, Duration: millis(cfg.Duration), Within: millis(cfg.Within),
		Cores:  runtime.GOMAXPROCS(0),
		Curves: []*Curve{},
	}
}

func (c *Curve) add(p Point) {
	carriesAllBefore := len(c.Points) == 0 || c.Carries == c.Points[len(c.Points)-1].Offered
	if p.Carried && carriesAllBefore {
		c.Carries = p.Offered
	}
	c.Points = append(c.Points, p)
}

func (p Point) isMachineLimited() bool { return p.Late > maxLate || p.Busy > maxBusy }

func (p Point) isOverloaded(within time.Duration) bool {
	return !p.P99.Known() || p.P99 > millis(overloadFactor*within)
}

// Write writes a table for each curve.
func (r *Result) Write(w io.Writer) error {
	fmt.Fprintf(w, "%s with %s on %s, payloads of %d bytes\n", report.Count(r.Peers, "node"), report.Count(r.Orderers, "orderer"), report.Count(r.Cores, "core"), r.TxSize)
	fmt.Fprintf(w, "links of %s and %v ms, %.3g %% loss, queues of %v ms, TCP with %s\n", megabits(float64(r.LinkRate)), r.Delay, 100*r.Loss, r.Queue, r.Congestion)
	for _, c := range r.Curves {
		if len(c.Points) == 0 {
			continue
		}
		carried := "none of these loads"
		if c.Carries > 0 {
			carried = r.share(c.Carries) + " of the link"
		}
		fmt.Fprintf(w, "\n%s %s carries %s with a p99 within %s\n", c.Protocol, c.Version, carried, seconds(r.Within))
		if err := report.WriteAligned(w, 0, r.columns(), c.Points); err != nil {
			return err
		}
		writePeak(w, c)
		for _, p := range c.Points {
			r.writeWarnings(w, p)
		}
	}
	return nil
}

// writePeak writes the highest throughput of a curve with repeated runs.
func writePeak(w io.Writer, c *Curve) {
	peak := slices.MaxFunc(c.Points, func(a, b Point) int { return cmp.Compare(a.Committed, b.Committed) })
	if len(peak.Runs) > 0 {
		rate := peak.withRange(committedOf, func(f report.Figure) string { return f.Show("%.1f", 1e-6) })
		fmt.Fprintf(w, "medians and ranges of %d runs; the peak throughput is %s Mbit/s\n", len(peak.Runs), rate)
	}
}

func (r *Result) writeWarnings(w io.Writer, p Point) {
	if p.Failed > 0 {
		fmt.Fprintf(w, "at %s, %d of %d payloads have failed, the last with: %s\n", r.share(p.Offered), p.Failed, p.Payloads, p.Error)
	}
	if p.MachineLimited {
		fmt.Fprintf(w, "at %s this machine was a limit: stop other programs, or lower --bandwidth or --peers\n", r.share(p.Offered))
	}
}

func (r *Result) columns() []report.Column[Point] {
	share := func(rate report.Figure) string { return r.share(int64(rate)) }
	return []report.Column[Point]{
		{Head: "offered", Cell: func(p Point) string { return r.share(p.Offered) }},
		{Head: "committed", Cell: func(p Point) string { return p.withRange(committedOf, share) }},
		{Head: "p50", Cell: func(p Point) string { return p.withRange(p50Of, seconds) }},
		{Head: "p99", Cell: func(p Point) string { return p.withRange(p99Of, seconds) }},
		{Head: "copies", Cell: func(p Point) string { return p.withRange(copiesOf, report.Figure.Times) }},
		{Head: "dropped", Cell: func(p Point) string { return p.Dropped.Percent() }},
		{Head: "processors", Cell: func(p Point) string { return p.Busy.Show("%.0f %%", 100) }},
		{Head: fmt.Sprint("late by ", tunnet.LateAfter), Cell: func(p Point) string { return p.Late.Percent() }},
	}
}

// share formats a rate as a share of the link.
func (r *Result) share(rate int64) string {
	return report.Ratio(float64(rate), float64(r.LinkRate)).Percent()
}

func millis(d time.Duration) report.Figure { return report.Figure(d.Microseconds()) / 1000 }

func seconds(ms report.Figure) string { return ms.Show("%.2f s", 0.001) }

func megabits(rate float64) string { return fmt.Sprintf("%g Mbit/s", rate/1e6) }
