package main

import (
	"fmt"
	"io"
	"math"
	"os"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/report"
)

// logReport is the output of peer block report.
type logReport struct {
	Peers  int            `json:"peers"`
	Blocks []report.Block `json:"blocks"`
}

func blockReportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report LOG…",
		Short: "Show how each block spread, from the logs of peers",
		Long: `Show how each block spread, as peer testnet report does, from one log file of each peer. The
peers must log with log_format = "json" at the level info. Latencies are as exact as the
machines' clocks. The command needs no running peer, and does not compare ledgers.`,
		Example: `  journalctl -u grapevine -o cat >alice.log
  peer block report alice.log bob.log carol.log --last 20`,
		Args: cobra.MinimumNArgs(1),
	}
	out, last := cli.OutputFlag(cmd), 0
	cmd.Flags().Var(cli.Count(&last, 0, math.MaxInt32), "last", "number of blocks to show, counted from the tip; 0: all")
	cmd.RunE = func(cmd *cobra.Command, paths []string) error {
		var facts []report.Fact
		for i, path := range paths {
			more, err := readFacts(i, path)
			if err != nil {
				return notFoundIfMissing(err)
			}
			if len(more) == 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s mentions no block: has the peer accepted one, and is its log_format \"json\"?\n", path)
			}
			facts = append(facts, more...)
		}
		facts = report.Last(facts, last)
		r := report.Report{Peers: len(paths), Blocks: report.Merge(facts)}
		return out.Write(cmd, logReport{r.Peers, r.Blocks}, func(w io.Writer) error {
			return r.WriteBlocks(w, cli.Width(os.Stdout), report.Totals(facts))
		})
	}
	return cmd
}

// readFacts returns the arrivals of blocks in the log file of the peer with a number.
func readFacts(peer int, path string) ([]report.Fact, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("reading logs: %w", err)
	}
	defer f.Close()
	facts, _, err := report.ReadLog(peer, f)
	return facts, err
}
