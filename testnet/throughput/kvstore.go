package throughput

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"grapevine/internal/app/abci"
	"grapevine/internal/lab/cometbft"
	"grapevine/internal/lab/median"
	"grapevine/internal/text/suggest"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// leastLead is how many times as many transactions as CometBFT Grapevine has to execute.
const leastLead = 1.5

// executing compares the two systems with abci-cli's kvstore as a process beside each node, behind a TCP socket on loopback.
type executing struct {
	Options
	peer, comet, kvstore string // the programs
	notes                io.Writer
}

// compareExecution measures pairs of new networks.
func compareExecution(ctx context.Context, o Options, peer, dir string, out, notes io.Writer) (err error) {
	comet, err := o.findComet(ctx, dir, notes)
	if err != nil {
		return err
	}

	fmt.Fprintf(notes, "-- abci-cli %s: fetching and building\n", cometbft.Version)
	e := executing{Options: o, peer: peer, comet: comet.path, notes: notes}
	if e.kvstore, err = cometbft.Build(ctx, dir, cometbft.ABCICLI, cometbft.Version); err != nil {
		return err
	}

	contenders := []contender{{"Grapevine", e.measurePeers}, {comet.name, e.measureValidators}}
	runs, err := alternate(ctx, contenders, o.ABCIPairs, dir, notes)
	if err != nil {
		return err
	}
	return writeExecution(out, o, [2][]Row(runs))
}

func (e executing) measurePeers(ctx context.Context, dir string) (Row, error) {
	e.kvstoreCommand = "exec " + suggest.Quote(e.kvstore) + " kvstore --address {address} --persist {dir}"
	return measureGrapevine(ctx, e.Options, e.peer, dir, e.notes)
}

func (e executing) measureValidators(ctx context.Context, dir string) (row Row, err error) {
	ports, err := local.FreePorts(Nodes)
	if err := errors.Join(err, os.Mkdir(dir, 0o755)); err != nil {
		return row, err
	}
	running, ctx := newProcesses(ctx)
	defer running.Stop()
	var stores kvstores
	for i, port := range ports {
		address, state := fmt.Sprintf("tcp://127.0.0.1:%d", port), filepath.Join(dir, fmt.Sprint("app-", i))
		if err := running.Start(nil, state+".log", e.kvstore, "kvstore", "--address", address, "--persist", state); err != nil {
			return row, err
		}
		stores = append(stores, address)
	}
	network, err := startValidators(ctx, running, dir, e.comet, stores)
	if err != nil {
		return row, err
	}
	return measure(ctx, e.cometLoad(network), running.PIDs, e.notes, stores.settle)
}

// kvstores are the addresses of a network's applications.
type kvstores []string

// settle waits until every application has executed the accepted transactions, or until a standstill. It asks the applications
// themselves, whose hash is the number of their transactions as a varint.
func (k kvstores) settle(ctx context.Context, accepted int) (int, time.Time, error) {
	return settleCounts(ctx, accepted, len(k), func(ctx context.Context, i int) (int, error) {
		state, err := abci.Inspect(ctx, k[i])
		count, _ := binary.Varint(state.Hash)
		return int(count), err
	})
}

// writeExecution writes medians and ranges. It returns an error if Grapevine's lead is too small in the median of the pairs.
func writeExecution(w io.Writer, o Options, runs [2][]Row) error {
	fmt.Fprintf(w, "%d nodes on %d processor cores, each with abci-cli's kvstore behind a TCP socket, get payloads of %d bytes for %v.\n"+
		"Grapevine has %s. Medians and ranges of %d runs:\n\n", Nodes, runtime.NumCPU(), o.Size, o.Duration, o.ordering(), len(runs[0]))
	if err := report.WriteMarkdown(w, []report.Column[[]Row]{
		{Head: "network", Left: true, Cell: func(rows []Row) string { return rows[0].Network }},
		{Head: "offered a second", Cell: func(rows []Row) string { return fmt.Sprintf("%.0f", rows[0].Offered) }},
		medianColumn("executed a second", "%.0f", Row.Rate),
		medianColumn("processor time per transaction, with the applications (µs)", "%.0f", Row.microseconds),
	}, 1, runs[:]); err != nil {
		return err
	}
	var leads []float64
	for i, ours := range runs[0] {
		if runs[1][i].Committed == 0 {
			return errors.New("CometBFT has executed nothing, so there is no ratio")
		}
		leads = append(leads, ours.Rate()/runs[1][i].Rate())
	}
	if _, err := fmt.Fprintf(w, "\nRatio of Grapevine to CometBFT within a pair: %s\n", median.WithRange("%.2f", leads)); err != nil {
		return err
	}
	if median.Of(leads) < leastLead {
		return fmt.Errorf("the peers execute %.2f times as many transactions as CometBFT: want at least %v", median.Of(leads), leastLead)
	}
	return nil
}
