package main

import (
	"fmt"
	"io"
	"math"
	"os"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/account"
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
		Long: `Show how each block spread, as peer testnet report does, from the log files of peers. The
peers must log with log_format = "json" at the level info. Latencies are as exact as the
machines' clocks. The command needs no running peer, and does not compare ledgers.

Each file must have the lines of only one peer. Files may be compressed with gzip, bzip2 or
zstd. Rotated files count as one peer if they are named like alice.log, alice.log.1 and
alice.log.2.gz.`,
		Example: `  journalctl -u grapevine -o cat >alice.log
  peer block report alice.log bob.log carol.log --last 20`,
		Args: cobra.MinimumNArgs(1),
	}
	out, last := cli.OutputFlag(cmd), 0
	cmd.Flags().Var(cli.Count(&last, 0, math.MaxInt32), "last", "number of blocks to show, counted from the tip; 0: all")
	cmd.RunE = func(cmd *cobra.Command, paths []string) error {
		run, err := account.ReadFiles(paths)
		if err != nil {
			return notFoundIfMissing(err)
		}
		for _, warning := range run.Warnings {
			fmt.Fprintln(cmd.ErrOrStderr(), warning)
		}

		blocks := run.Last(last)
		r := report.Report{Peers: len(run.Logs), Blocks: run.Rows(blocks)}
		return out.Write(cmd, logReport{r.Peers, r.Blocks}, func(w io.Writer) error {
			return r.WriteBlocks(w, cli.Width(os.Stdout), report.Totals(account.Facts(blocks)))
		})
	}
	return cmd
}
