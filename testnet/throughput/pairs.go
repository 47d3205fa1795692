package throughput

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"grapevine/internal/lab/median"
	"grapevine/testnet/report"
)

// leastShare is the share of the second variant's transactions per second that the first has to commit.
const leastShare = 0.9

// variants returns the two networks that comparePairs measures, and their names.
func (o Options) variants() (variants [2]Options, names [2]string) {
	variants = [2]Options{o, o}
	if o.Baseline != "" {
		variants[1].Peer = o.Baseline
		return variants, [2]string{"peer", "baseline"}
	}
	if o.Shape != "" {
		variants[1].Shape = ""
		return variants, [2]string{o.Shape, shapes[0].name}
	}
	if o.Secure {
		variants[1].Secure = false
		return variants, [2]string{"secured", "plain"}
	}
	variants[0].Ordering, variants[1].Ordering = "bft", "raft"
	return variants, [2]string{"BFT", "Raft"}
}

// comparePairs measures pairs of new networks, one of each variant.
func comparePairs(ctx context.Context, o Options, program, dir string, out, notes io.Writer) error {
	variants, names := o.variants()
	var contenders []contender
	for i, variant := range variants {
		contenders = append(contenders, contender{names[i], func(ctx context.Context, dir string) (Row, error) {
			return measureGrapevine(ctx, variant, cmp.Or(variant.Peer, program), dir, notes)
		}})
	}

	runs, err := alternate(ctx, contenders, o.Pairs, dir, notes)
	if err != nil {
		return err
	}
	return writePairs(out, o, [2][]Row(runs))
}

// medianColumn returns a column with the median and the range of several runs.
func medianColumn(head, format string, of func(Row) float64) report.Column[[]Row] {
	return report.Column[[]Row]{Head: head, Cell: func(rows []Row) string {
		var values []float64
		for _, r := range rows {
			values = append(values, of(r))
		}
		return median.WithRange(format, values)
	}}
}

// microseconds returns the processor time per transaction.
func (r Row) microseconds() float64 {
	return float64(r.Processor.Microseconds()) / float64(max(1, r.Committed))
}

// writePairs writes medians and ranges. It returns an error if the first variant is too slow in the median of the pairs.
func writePairs(w io.Writer, o Options, runs [2][]Row) error {
	fmt.Fprintf(w, "%d nodes with %d orderers are offered %.0f transactions a second with payloads of %d bytes for %v.\nMedians and ranges of %d runs:\n\n",
		Nodes, o.Orderers, o.Rate, o.Size, o.Duration, len(runs[0]))
	table := []report.Column[[]Row]{
		{Head: "network", Left: true, Cell: func(rows []Row) string { return rows[0].Network }},
		medianColumn("committed a second", "%.0f", Row.Rate),
		medianColumn("acknowledged, 95 % within (s)", "%.2f", func(r Row) float64 { return r.P95.Seconds() }),
		medianColumn("processor time per transaction (µs)", "%.0f", Row.microseconds),
	}
	if o.shape().isOpenLoop && o.Baseline != "" { // batches lack these figures
		table = append(table, openLoopMedians...)
	}
	if err := report.WriteMarkdown(w, table, 1, runs[:]); err != nil {
		return err
	}
	first, second := runs[0][0].Network, runs[1][0].Network
	var shares, costs []float64
	for i, row := range runs[0] {
		shares = append(shares, row.Rate()/max(runs[1][i].Rate(), 1))
		costs = append(costs, row.microseconds()/max(runs[1][i].microseconds(), 1))
	}
	if _, err := fmt.Fprintf(w, "\nRatio of %s to %s within a pair: %s\n", first, second, median.WithRange("%.2f", shares)); err != nil {
		return err
	}
	if o.Shape != "" || o.Baseline != "" { // these comparisons have no bound
		_, err := fmt.Fprintf(w, "Ratio of their processor time per transaction, with the shape %s: %s\n", o.shape().name, median.WithRange("%.2f", costs))
		return err
	}
	if median.Of(shares) < leastShare {
		return fmt.Errorf("%s commits %.0f %% of what %s commits: want at least %.0f %%", first, 100*median.Of(shares), second, 100*leastShare)
	}
	return nil
}
