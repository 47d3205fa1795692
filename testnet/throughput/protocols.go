package throughput

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"grapevine/internal/median"
	"grapevine/testnet/report"
)

// leastShare is the share of Raft's transactions per second that BFT has to commit.
const leastShare = 0.9

// protocols are the protocols that compareProtocols measures.
var protocols = [2]string{"bft", "raft"}

// compareProtocols measures pairs of new networks, one for each protocol. The pairs begin with the protocols in turn, so that a machine
// that becomes slower favours neither.
func compareProtocols(ctx context.Context, o Options, program, dir string, out, notes io.Writer) error {
	var runs [2][]Row
	for pair := range o.Pairs {
		for _, i := range []int{pair % 2, 1 - pair%2} {
			o.Ordering = protocols[i]
			fmt.Fprintf(notes, "-- pair %d of %d, %s: %v with %v transactions per second\n", pair+1, o.Pairs, o.Ordering, o.Duration, o.Rate)
			netDir := filepath.Join(dir, o.Ordering)
			row, err := measureGrapevine(ctx, o, program, netDir, notes)
			if err := errors.Join(err, os.RemoveAll(netDir)); err != nil {
				return fmt.Errorf("measuring %s: %w", o.Ordering, err)
			}
			fmt.Fprintf(notes, "   committed %.0f per second\n", row.Rate())
			row.Network = o.Ordering
			runs[i] = append(runs[i], row)
		}
	}
	return writeProtocols(out, o, runs)
}

// writeProtocols writes medians and ranges. It returns an error if BFT is too slow in the median of the pairs.
func writeProtocols(w io.Writer, o Options, runs [2][]Row) error {
	fmt.Fprintf(w, "%d nodes with %d orderers are offered %.0f transactions a second with payloads of %d bytes for %v.\nMedians and ranges of %d runs:\n\n",
		Nodes, o.Orderers, o.Rate, o.Size, o.Duration, len(runs[0]))
	column := func(head, format string, of func(Row) float64) report.Column[[]Row] {
		return report.Column[[]Row]{Head: head, Cell: func(rows []Row) string {
			var values []float64
			for _, r := range rows {
				values = append(values, of(r))
			}
			return median.WithRange(format, values)
		}}
	}
	if err := report.WriteMarkdown(w, []report.Column[[]Row]{
		{Head: "ordering", Left: true, Cell: func(rows []Row) string { return rows[0].Network }},
		column("committed a second", "%.0f", Row.Rate),
		column("acknowledged, 95 % within (s)", "%.2f", func(r Row) float64 { return r.P95.Seconds() }),
		column("processor time per transaction (µs)", "%.0f", func(r Row) float64 { return float64(r.Processor.Microseconds()) / float64(max(1, r.Committed)) }),
	}, 1, runs[:]); err != nil {
		return err
	}
	var shares []float64
	for i, bft := range runs[0] {
		shares = append(shares, bft.Rate()/max(runs[1][i].Rate(), 1))
	}
	if _, err := fmt.Fprintf(w, "\nRatio of BFT to Raft within a pair: %s\n", median.WithRange("%.2f", shares)); err != nil {
		return err
	}
	if median.Of(shares) < leastShare {
		return fmt.Errorf("BFT commits %.0f %% of what Raft commits: want at least %.0f %%", 100*median.Of(shares), 100*leastShare)
	}
	return nil
}
