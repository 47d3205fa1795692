package throughput

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"grapevine/internal/lab/median"
	"grapevine/testnet/report"
)

// contender is one of the networks that a comparison measures.
type contender struct {
	name    string
	measure func(ctx context.Context, dir string) (Row, error) // runs a new network in a directory that does not exist yet
}

// alternate returns each contender's runs. The contenders begin the rounds in turn, so that a machine that becomes slower favours none.
func alternate(ctx context.Context, contenders []contender, rounds int, dir string, notes io.Writer) ([][]Row, error) {
	runs := make([][]Row, len(contenders))
	netDir := filepath.Join(dir, "network")
	for round := range rounds {
		for turn := range contenders {
			i := (round + turn) % len(contenders)
			name := contenders[i].name
			fmt.Fprintf(notes, "-- %s, run %d of %d\n", name, round+1, rounds)
			row, err := contenders[i].measure(ctx, netDir)
			if err := errors.Join(err, os.RemoveAll(netDir)); err != nil {
				return nil, fmt.Errorf("measuring %s: %w", name, err)
			}

			fmt.Fprintf(notes, "   %.0f of %.0f transactions per second\n", row.Rate(), row.Offered)
			row.Network = name
			runs[i] = append(runs[i], row)
		}
	}
	return runs, nil
}

// compareSystems measures Grapevine several times, and CometBFT as often if it can get the same load.
func compareSystems(ctx context.Context, o Options, program, dir string, out, notes io.Writer) error {
	contenders := []contender{{"Grapevine", func(ctx context.Context, dir string) (Row, error) {
		return measureGrapevine(ctx, o, program, dir, notes)
	}}}
	if o.suitsComet() {
		comet, err := o.findComet(ctx, dir, notes)
		if err != nil {
			return err
		}
		contenders = append(contenders, contender{comet.name, func(ctx context.Context, dir string) (Row, error) {
			if err := os.Mkdir(dir, 0o755); err != nil {
				return Row{}, err
			}
			return measureComet(ctx, o, dir, comet, notes)
		}})
	}

	runs, err := alternate(ctx, contenders, o.Runs, dir, notes)
	if err != nil {
		return err
	}
	return writeSystems(out, o, runs)
}

// writeSystems writes the medians and ranges of each system.
func writeSystems(w io.Writer, o Options, runs [][]Row) error {
	fmt.Fprintf(w, "%d nodes on %d processor cores, which get transactions with payloads of %d bytes for %v.\nMedians and ranges of %d runs:\n\n",
		Nodes, runtime.NumCPU(), o.Size, o.Duration, len(runs[0]))
	table := []report.Column[[]Row]{
		{Head: "network", Left: true, Cell: func(rows []Row) string { return rows[0].Network }},
		{Head: "offered a second", Cell: func(rows []Row) string { return fmt.Sprintf("%.0f", rows[0].Offered) }},
		medianColumn("committed a second", "%.0f", Row.Rate),
		medianColumn("acknowledged, 95 % within (s)", "%.2f", func(r Row) float64 { return r.P95.Seconds() }),
		medianColumn("processor time per transaction (µs)", "%.0f", Row.microseconds),
		medianColumn("memory of the largest node (MiB)", "%.0f", func(r Row) float64 { return float64(r.Memory >> 20) }),
	}
	if o.shape().isOpenLoop {
		table = append(table, openLoopMedians...)
	}
	if err := report.WriteMarkdown(w, table, 1, runs); err != nil || len(runs) < 2 {
		return err
	}

	var ratios []float64
	for i, ours := range runs[0] {
		if runs[1][i].Committed == 0 {
			return errors.New("CometBFT has committed nothing, so there is no ratio")
		}
		ratios = append(ratios, ours.Rate()/runs[1][i].Rate())
	}
	_, err := fmt.Fprintf(w, "\nRatio of Grapevine to CometBFT within a pair: %s\n", median.WithRange("%.2f", ratios))
	return err
}
