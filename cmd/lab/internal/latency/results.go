package latency

import (
	"io"
	"slices"
	"time"

	"grapevine/internal/lab/median"
	"grapevine/testnet/report"
)

// Round has the percentiles of the writes in one network, by nearest rank.
type Round struct {
	P50 time.Duration `json:"p50_ns"`
	P99 time.Duration `json:"p99_ns"`
}

// Result has the rounds of one kind of network.
type Result struct {
	Network string  `json:"network"`
	Rounds  []Round `json:"rounds"`
}

// Results has a result for each kind of network. All have the same number of rounds.
type Results []Result

// Write writes a table of medians and ranges. The ratios to etcd are those within a round.
func (rs Results) Write(w io.Writer) error {
	column := func(head string, of func(r Round, round int) float64) report.Column[Result] {
		return report.Column[Result]{Head: head, Cell: func(r Result) string {
			var values []float64
			for i, round := range r.Rounds {
				values = append(values, of(round, i))
			}
			return median.WithRange("%.1f", values)
		}}
	}
	columns := []report.Column[Result]{
		{Head: "network", Left: true, Cell: func(r Result) string { return r.Network }},
		column("p50 (ms)", func(r Round, _ int) float64 { return milliseconds(r.P50) }),
		column("p99 (ms)", func(r Round, _ int) float64 { return milliseconds(r.P99) }),
	}
	if at := slices.IndexFunc(rs, func(r Result) bool { return r.Network == etcdName }); at >= 0 {
		columns = append(columns, column("p50 over etcd's", func(r Round, i int) float64 { return r.P50.Seconds() / rs[at].Rounds[i].P50.Seconds() }))
	}
	return report.WriteMarkdown(w, columns, 1, rs)
}

func milliseconds(d time.Duration) float64 { return 1000 * d.Seconds() }
