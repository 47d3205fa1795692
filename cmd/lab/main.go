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
//	bench.go        lab bench, whose comparisons are in package bench
//	against.go      lab bench --against: what has become worse since another revision
//	throughput.go   lab bench --throughput: the transactions per second of real peers, beside CometBFT
//	benchlinks.go   lab bench links: real processes over delayed links, beside CometBFT
//	latency.go      lab latency: the time of a single write at real peers, beside etcd
//	main.go         lab list
//
// The program of the node is cmd/peer. It does not depend on cmd/lab.
package main

import (
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/packets"
	"grapevine/testnet/report"
	"grapevine/testnet/scenario"
)

func main() {
	packets.Child() // in a child process of the packet world this call does not return
	var p processRunner
	cli.Main(cli.CleaningUp(newRoot(worlds(&p), &p), cleaningCommands...))
}

// cleaningCommands are the commands for which the program waits after the first signal: they stop processes, remove temporary files,
// or print the results so far.
var cleaningCommands = []string{"run", "sweep", "survey", "bench", "bench links", "latency", "adversary"}

func newRoot(worlds []world, p *processRunner) *cobra.Command {
	return cli.Root(&cobra.Command{
		Use:   "lab",
		Short: "Run scenarios of networks of peers, and compare protocols",
		Long: `Run scenarios of networks of peers, and compare protocols. A scenario describes a
network, its load and its faults. It runs in one of three worlds. In the world "events"
only the state machines of the protocols run, over modelled links; runs with the same
seed have identical results. In the world "packets" whole peers exchange simulated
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
