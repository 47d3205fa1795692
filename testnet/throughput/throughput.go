// Package throughput measures how many transactions a second four Grapevine peers commit, and beside
// them four validators of CometBFT with its example application kvstore. Both networks are processes on
// this machine, run one after the other, and get their load from the same load generator.
//
// This package is for people who test networks or study gossip protocols.
//
//	throughput.go  the measurement, and its table
//	grapevine.go   the network of Grapevine peers
//	shapes.go      other shapes of load than batches
//	single.go      the shape with a request for each transaction
//	openloop.go    the shape that overloads the peers
//	leanconn.go    its client
//	pairs.go       two variants of Grapevine, instead of CometBFT
//	runs.go        repeated runs, in which two networks alternate
//	comet.go       starts the validators of CometBFT
//	kvstore.go     both systems with kvstore behind a socket
//	rpc.go         submits transactions to validators, and reads their blocks
package throughput

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/internal/lab/cputime"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
	"grapevine/testnet/traffic"
)

// Options are the options of Run.
type Options struct {
	Rate float64 // transactions per second that Grapevine is offered
	// CometRate is the number of transactions per second that CometBFT is offered. It should be little more than CometBFT can
	// commit, since refusals take processor time too.
	CometRate float64
	// ABCIPairs, unless it is zero, is the number of pairs of runs in which both systems execute kvstore behind a socket.
	ABCIPairs int
	Duration  time.Duration // how long each network gets transactions
	Size      int           // bytes of each payload
	Orderers  int           // number of orderers among the Grapevine peers
	Ordering  string        // the protocol of several orderers: "bft" or "raft"; empty means "bft"
	// Pairs, unless it is zero, is the number of pairs of runs in which BFT is compared with Raft. CometBFT is then not measured.
	Pairs int
	// Runs, if it exceeds 1, is the number of runs of each system, which alternate. It excludes Pairs and ABCIPairs.
	Runs int
	// Secure gives the peers TLS, tokens, and the longest list of writers. Pairs then compare that with a plain network.
	Secure bool
	// Shape is one of Shapes; empty means "batches". Pairs then compare it with batches. It excludes Secure and ABCIPairs.
	Shape string
	// Fill is the number of transactions that Grapevine commits before the measurement.
	Fill int
	// Peer is the path of the peer program. Empty means that Run builds it from the source.
	Peer string
	// Baseline, unless it is empty, is the path of another peer program. Pairs then compare the two under the same load.
	Baseline string
	// Comet is the path of the cometbft program. Empty means that Run fetches and builds it.
	Comet string

	kvstoreCommand string // runs the application of each Grapevine peer; empty: they have none
}

const (
	// Nodes is the number of peers or validators of each network.
	Nodes = 4
	// MinSize is the smallest payload. Random payloads of this size differ.
	MinSize = 16
	// settling is how long a network may take to commit the accepted transactions after the load.
	settling = time.Minute
	// stopping is how long processes may take to stop before they are killed.
	stopping = 10 * time.Second
	// saturated is the share of the offered transactions below which a network is at its capacity.
	saturated = 0.95
	// disturbance is the share of the processors that other programs may use without a warning.
	disturbance = 0.1
)

// Row is the result of one network.
type Row struct {
	Network   string
	Offered   float64       // transactions per second
	Committed int           // transactions in blocks
	Took      time.Duration // from the first submission until all accepted transactions were committed
	P95       time.Duration // 95th percentile of the time from when transactions are due, or with the shape single are sent, to their acknowledgement
	Processor time.Duration // processor time of all nodes
	Memory    int           // resident memory of the largest node at the end, in bytes

	// Only the shape open-loop has these. Its Committed, Took and Processor cover only the time of the load.
	commitP99     time.Duration // 99th percentile of the time from when accepted transactions are due to their commit
	leaderChanges int
}

// Rate returns the committed transactions per second.
func (r Row) Rate() float64 { return float64(r.Committed) / max(r.Took.Seconds(), 1e-9) }

// Run measures both networks, and writes the table to out and progress to notes. If CometBFT cannot be fetched or
// built, the table has only Grapevine's row. When Run returns, all processes that it started have ended.
func Run(ctx context.Context, o Options, out, notes io.Writer) (err error) {
	if o.Shape != "" && !slices.Contains(Shapes(), o.Shape) {
		return fmt.Errorf("the shape is %q: want one of %s", o.Shape, strings.Join(Shapes(), ", "))
	}
	dir, err := os.MkdirTemp("", "lab-throughput-")
	if err != nil {
		return fmt.Errorf("making a directory for the networks: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	program := o.Peer
	if program == "" {
		if program, err = buildPeer(ctx, dir); err != nil {
			return err
		}
	}
	if o.Pairs > 0 {
		return comparePairs(ctx, o, program, dir, out, notes)
	}
	if o.ABCIPairs > 0 {
		return compareExecution(ctx, o, program, dir, out, notes)
	}
	if o.Runs > 1 {
		return compareSystems(ctx, o, program, dir, out, notes)
	}
	comet, cometErr := cometProgram{}, errors.New("it gets only batches and single requests, on an empty chain")
	if o.suitsComet() {
		comet, cometErr = o.findComet(ctx, dir, notes)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	fmt.Fprintf(notes, "-- Grapevine: %s\n", o.describeLoad())
	row, err := measureGrapevine(ctx, o, program, filepath.Join(dir, "grapevine"), notes)
	if err != nil {
		return fmt.Errorf("measuring Grapevine: %w", err)
	}
	rows := []Row{row}
	if cometErr != nil {
		fmt.Fprintf(notes, "CometBFT is not measured: %v\n", cometErr)
		return write(out, o, rows)
	}
	fmt.Fprintf(notes, "-- CometBFT: %v with %v transactions per second\n", o.Duration, o.CometRate)
	if row, err = measureComet(ctx, o, dir, comet, notes); err != nil {
		return errors.Join(write(out, o, rows), fmt.Errorf("measuring CometBFT: %w", err))
	}
	return write(out, o, append(rows, row))
}

// settler waits until a network has committed the accepted transactions. It returns the number of committed transactions, and
// when the last of them was committed.
type settler func(ctx context.Context, accepted int) (committed int, at time.Time, err error)

// source submits transactions, as traffic.Load does.
type source interface {
	Run(context.Context) (traffic.Result, error)
}

// measure submits a load, and waits until it is committed. The processes are those of the network's nodes.
func measure(ctx context.Context, load source, pids []int, notes io.Writer, settle settler) (Row, error) {
	before := cputime.Now(pids)
	res, err := load.Run(ctx)
	if err != nil {
		return Row{}, err
	}
	answered := time.Now()
	if ctx.Err() != nil {
		return Row{}, context.Cause(ctx)
	}
	if err := res.Err(); err != nil {
		fmt.Fprintf(notes, "   %v\n", err)
	}
	if res.Late > 0 {
		fmt.Fprintf(notes, "   %d of %d transactions were submitted late, since this machine is busy\n", res.Late, res.Offered)
	}
	committed, at, err := settle(ctx, res.Accepted)
	if err != nil {
		return Row{}, err
	}
	if committed < res.Accepted {
		fmt.Fprintf(notes, "   %d of %d accepted transactions were never committed\n", res.Accepted-committed, res.Accepted)
	}
	used := cputime.Now(pids).Since(before)
	noteDisturbance(notes, used)
	row := Row{
		Offered:   float64(res.Offered) / res.Seconds,
		Committed: committed,
		Took:      time.Duration(res.Seconds*float64(time.Second)) + at.Sub(answered),
		P95:       time.Duration(res.P95 * float64(time.Millisecond)),
		Processor: used.Nodes,
		Memory:    largestMemory(pids),
	}
	paced, hasRate := load.(traffic.Load)
	if hasRate {
		row.Offered = paced.Rate
	}
	if single, isSingle := paced.Sender.(*singly); isSingle {
		row.P95 = single.p95()
	}
	if hasRate && row.Rate() > saturated*paced.Rate {
		fmt.Fprintln(notes, "   this network has committed nearly all that it was offered: it may commit more at a higher rate")
	}
	return row, nil
}

func noteDisturbance(notes io.Writer, used cputime.Usage) {
	if share := used.Others(); share > disturbance {
		fmt.Fprintf(notes, "   other programs used %.0f %% of the processors: repeat the measurement when they are idle\n", 100*share)
	}
}

// largestMemory returns the resident memory of the largest process.
func largestMemory(pids []int) (bytes int) {
	for _, pid := range pids {
		bytes = max(bytes, local.Process{PID: pid}.Memory())
	}
	return bytes
}

// write writes the table, the ratio of the two networks, and the differences between them.
func write(w io.Writer, o Options, rows []Row) error {
	fmt.Fprintf(w, "%d nodes on %d processor cores, which get transactions with payloads of %d bytes for %v:\n\n",
		Nodes, runtime.NumCPU(), o.Size, o.Duration)
	table := columns
	if o.shape().isOpenLoop {
		table = slices.Concat(columns, openLoopColumns)
	}
	if err := report.WriteMarkdown(w, table, 1, rows); err != nil {
		return err
	}
	if len(rows) < 2 {
		return nil
	}
	_, err := fmt.Fprintf(w, `
Ratio of the committed transactions per second, Grapevine to CometBFT: %s

What differs:
- Grapevine checks each transaction's signature; kvstore's transactions have none.
- Grapevine acknowledges a transaction when it is on disk; CometBFT when it is in the pool, in memory.
- CometBFT's consensus is Byzantine fault tolerant; Grapevine has %s.
`, ratio(rows[0], rows[1]), o.ordering())
	return err
}

// describeLoad describes what Grapevine gets.
func (o Options) describeLoad() string {
	if o.shape().usesClient {
		return fmt.Sprintf("%v with %d concurrent calls", o.Duration, callers)
	}
	return fmt.Sprintf("%v with %v transactions per second", o.Duration, o.Rate)
}

// ordering describes how the orderers agree on blocks.
func (o Options) ordering() string {
	switch {
	case o.Orderers > 1 && o.Ordering == "raft":
		return fmt.Sprintf("%d orderers, which agree by Raft", o.Orderers)
	case o.Orderers > 1:
		return fmt.Sprintf("%d orderers, whose consensus is so too", o.Orderers)
	}
	return "one orderer (--orderers 4 measures four)"
}

// ratio returns the ratio of two networks' rates as text.
func ratio(a, b Row) string {
	if b.Committed == 0 {
		return "unknown, since CometBFT committed nothing"
	}
	return fmt.Sprintf("%.1f", a.Rate()/b.Rate())
}

var columns = []report.Column[Row]{
	{Head: "network", Left: true, Cell: func(r Row) string { return r.Network }},
	{Head: "offered a second", Cell: func(r Row) string { return fmt.Sprintf("%.0f", r.Offered) }},
	{Head: "committed a second", Cell: func(r Row) string { return fmt.Sprintf("%.0f", r.Rate()) }},
	{Head: "acknowledged, 95 % within", Cell: func(r Row) string { return fmt.Sprintf("%.2f s", r.P95.Seconds()) }},
	{Head: "processor time per transaction", Cell: func(r Row) string {
		return fmt.Sprintf("%d µs", r.Processor.Microseconds()/int64(max(1, r.Committed)))
	}},
	{Head: "memory of the largest node", Cell: func(r Row) string { return fmt.Sprintf("%d MiB", r.Memory>>20) }},
}

// command returns a command that is interrupted when ctx ends, and killed if it has not ended then after a while.
func command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) }
	cmd.WaitDelay = stopping
	return cmd
}

// runCommand runs a command to its end. An error has the command's output.
func runCommand(ctx context.Context, dir, name string, args ...string) (string, error) {
	out, err := command(ctx, dir, name, args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, text)
	}
	return text, nil
}
