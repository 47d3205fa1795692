// Command lab runs scenarios, in virtual time or with real processes, and compares protocols on the same
// network.
//
// This program is for people who study or measure gossip protocols.
//
//	scenario.go     applies flags to a scenario, and finds the world that runs it
//	run.go          lab run: runs a scenario, and prints, draws and checks the results
//	sweep.go        lab sweep: runs a scenario under rising loads
//	survey.go       lab survey: runs random ordinary networks
//	processes.go    runs networks of peer processes, with a directory and a peer program
//	adversary.go    lab adversary: hostile peers in a testnet of real processes
//	experiments.go  lab reconcile and lab forward: two self-contained simulations
//	throughput.go   lab bench --throughput: the transactions per second of real peers, beside CometBFT
//	benchlinks.go   lab bench links: real processes over delayed links, beside CometBFT
//	latency.go      lab latency: the time of a single write at real peers, beside etcd
//	main.go         lab list; lab bench, whose comparisons are in package bench
//
// The program of the node is cmd/peer. It does not depend on cmd/lab.
package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/bench"
	"grapevine/testnet/packets"
	"grapevine/testnet/report"
	"grapevine/testnet/scenario"
	"grapevine/testnet/throughput"
)

func main() {
	packets.Child() // in a child process of the packet world this call does not return
	var p processRunner
	cli.Main(newRoot(worlds(&p), &p))
}

func newRoot(worlds []world, p *processRunner) *cobra.Command {
	return cli.Root(&cobra.Command{
		Use:   "lab",
		Short: "Run scenarios of networks of peers, and compare protocols",
		Long: `Run scenarios of networks of peers, and compare protocols. A scenario describes a
network, its load and its faults. It runs in one of three worlds. In the world "events"
only the state machines of the protocols run, over modelled links; runs with the same
seed have identical results. In the world "packets" complete nodes exchange simulated
packets. Both worlds use virtual time. In the world "processes" real peers run on this
machine.`,
		Example: `  lab list
  lab run
  lab run loss --protocol grapevine --plot loss.html
  lab run crash --world processes --peers 10
  lab sweep --peers 10 --bandwidth 100mbit --latency 20ms --plot capacity.png
  lab adversary`,
	}, runCommand(worlds, p), listCommand(), sweepCommand(worlds), surveyCommand(),
		benchCommand(p), latencyCommand(p), adversaryCommand(p), reconcileCommand(), forwardCommand())
}

func listCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the scenarios that lab run knows by name",
		Long: `List the scenarios that lab run knows by name. They are part of the program. Their TOML
files are in the directory testnet/scenarios of the source.`,
		Example: "  lab list\n  lab list -o json | jq -r '.[].name'",
		Args:    cobra.NoArgs,
	}
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list := []listedScenario{}
		for _, s := range scenario.Library() {
			at := len(list)
			if s.Name == scenario.Default {
				at = 0 // the default is listed first
			}
			list = slices.Insert(list, at, listedScenario{s.Name, s.About, s.World, s.Peers, s.Load.Blocks, s.Protocols, s.Seed})
		}
		return out.Write(cmd, list, func(w io.Writer) error {
			width := cli.Width(os.Stdout)
			return report.WriteAligned(w, width, listColumns(width), list)
		})
	}
	return cmd
}

// listedScenario is a row of lab list.
type listedScenario struct {
	Name      string   `json:"name"`
	About     string   `json:"about"`
	World     string   `json:"world"`
	Peers     int      `json:"peers"`
	Blocks    int      `json:"blocks"`
	Protocols []string `json:"protocols"`
	Seed      uint64   `json:"seed"`
}

// listColumns returns the columns of lab list. It truncates the descriptions to the terminal's width.
func listColumns(width int) []report.Column[listedScenario] {
	about := func(s listedScenario) string {
		const nameWidth = 12 // width of the column of names, including the gap after it
		if text := []rune(s.About); width > nameWidth && len(text) > width-nameWidth {
			return string(text[:width-nameWidth-1]) + "…"
		}
		return s.About
	}
	return []report.Column[listedScenario]{
		{Head: "NAME", Left: true, Cell: func(s listedScenario) string { return s.Name }},
		{Head: "PEERS", Left: true, Spare: 1, Cell: func(s listedScenario) string { return strconv.Itoa(s.Peers) }},
		{Head: "BLOCKS", Left: true, Spare: 2, Cell: func(s listedScenario) string { return strconv.Itoa(s.Blocks) }},
		{Head: "WORLD", Left: true, Spare: 3, Cell: func(s listedScenario) string { return s.World }},
		{Head: "PROTOCOLS", Left: true, Spare: 4, Cell: func(s listedScenario) string { return strings.Join(s.Protocols, ",") }},
		{Head: "ABOUT", Left: true, Cell: about},
	}
}

const benchExamples = `  lab bench --quick
  lab bench --estimate
  lab bench --update --only 'txs-*' --protocol grapevine --jobs 2 && git diff
  lab bench --tables
  lab bench --throughput --duration 1m
  lab bench --throughput --abci 3 --orderers 4 --duration 20s
  lab bench --throughput --orderers 4 --pairs 5 --rate 20000 --duration 15s
  lab bench --throughput --shape client --pairs 3 --duration 10s
  lab bench --throughput --secure --pairs 5 --rate 30000 --duration 15s`

func benchCommand(p *processRunner) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Repeat the benchmarks, and compare them with the committed results",
		Long: `Repeat the benchmarks that the documents show, print their tables as Markdown, and compare
the figures with the committed results. Standard error lists each figure whose difference
exceeds its tolerance, and the exit code is then 1. Run the command in the root directory
of the source.

A committed figure is the median of nine seeds from 101 on, or of three where a run takes
minutes. Seeds 1 to 9 are for tuning. A check repeats the seeds of each committed row. An
update saves each row when it is complete, also in the documents' tables. It keeps the
result of each seed in bin/bench-cache, and continues from there while the code is the same.
All runs together take hours: --estimate lists them with their costs.

The tolerance is 10 % in the world "events" and 30 % in the world "packets", and twice
that for the largest latency. In the world "events" the traces must be identical as long
as the code is the same.

With --throughput the command measures something else: how many transactions a second four
real peers of this source commit, and four validators of CometBFT with its application
kvstore. It fetches and builds CometBFT in a temporary directory. With --pairs it compares
BFT with Raft instead, and fails if BFT commits less than 90 % of what Raft commits.
With --pairs and --secure it compares secured peers with plain ones in the same way.
With --abci both systems execute kvstore behind a socket, and the command fails if Grapevine
executes less than 1.5 times as many transactions.
With --pairs and --shape it compares the cost of another shape of load with that of batches,
and with --baseline the cost of two peer programs.`,
		Example: benchExamples,
		Args:    cobra.NoArgs,
	}
	o := bench.Options{File: "testnet/bench/results.json", Cache: "bin/bench-cache", Jobs: 1}
	cmd.Flags().Var(cli.Path(&o.File), "file", "file with the committed results")
	cmd.Flags().BoolVar(&o.Quick, "quick", false, "run only the benchmarks in the world \"events\"")
	cmd.Flags().BoolVar(&o.Update, "update", false, "replace the committed results and plots by the new ones; differences are then no error")
	cmd.Flags().BoolVar(&o.Tables, "tables", false, "print the tables of the committed results, and run no benchmark; with --update, write them into the documents")
	cmd.Flags().BoolVar(&o.Estimate, "estimate", false, "print the runs of an update with the processor time that they take, and run none")
	cmd.Flags().Var(cli.List(&o.Only), "only", "names of the runs to repeat, separated by commas; * matches any text")
	cmd.Flags().Var(cli.List(&o.Protocols), "protocol", "protocols whose rows are repeated, separated by commas; by default all")
	cmd.Flags().Var(cli.Count(&o.Seeds, 1, 99), "seeds", "number of seeds for each row of an update; by default as in the committed file")
	cmd.Flags().Var(cli.Count(&o.Jobs, 1, 99), "jobs", "number of seeds that run at once")
	var t throughputFlags
	t.add(cmd.Flags())
	cmd.AddCommand(benchLinksCommand(p))
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if err := t.check(cmd.Flags()); err != nil {
			return err
		}
		if t.enabled {
			return throughput.Run(cmd.Context(), t.Options, cmd.OutOrStdout(), cmd.ErrOrStderr())
		}
		if o.Seeds > 0 && !o.Update && !o.Estimate {
			return cli.Usagef("--seeds %d without --update: a check repeats the committed seeds: leave --seeds out", o.Seeds)
		}
		if !cmd.Flags().Changed("file") {
			o.Pages = []string{"README.md", "docs/benchmarks.md"}
		}
		if o.Lab, err = os.Executable(); err != nil {
			return fmt.Errorf("finding this program: %w", err)
		}
		return bench.Run(cmd.Context(), o, cmd.OutOrStdout(), cmd.ErrOrStderr())
	}
	return cmd
}
