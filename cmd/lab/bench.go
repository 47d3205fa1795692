package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/bench"
	"grapevine/testnet/throughput"
)

const benchHelp = `Repeat the benchmarks that the documents show, print their tables as Markdown, and compare
the figures with the committed results. Standard error lists each figure whose difference
exceeds its tolerance, and the exit code is then 1. Run the command in the root directory
of the source.

A committed figure is the median of its seeds, from 101 on. The column "seeds" counts them:
the published rows have three or one. Unless --seeds is given, an update runs nine, or three
where a run takes minutes.
Seeds 1 to 9 are for tuning. A check repeats the seeds of each committed row. An
update saves each row when it is complete, also in the documents' tables. It keeps the
result of each seed in bin/bench-cache, and continues from there while the code is the same.
All runs together take hours: --estimate lists them with their costs.

The tolerance is 10 % in the world "events" and 30 % in the world "packets", and twice
that for the largest latency. In the world "events" the traces must be identical as long
as the code is the same.

With --against the command runs the scenarios of testnet/bench/against.txt with this program
and an older one. It lists the figures that differ by more than 15 % and beyond the noise,
and exits with 1 if one is that much worse. --file then names another list, --seeds is the
least number of seeds of a scenario, and --jobs defaults to the number of processors.

With --throughput the command measures something else: how many transactions a second four
real peers of this source commit, and four validators of CometBFT with its application
kvstore. Without --comet-binary it fetches and builds CometBFT. With --runs the two systems
alternate, and each figure is a median with its range. With --pairs it compares
BFT with Raft instead, and fails if BFT commits less than 90 % of what Raft commits.
With --pairs and --secure it compares secured peers with plain ones in the same way.
With --abci both systems execute kvstore behind a socket, and the command fails if Grapevine
executes less than 1.5 times as many transactions.
With --pairs and --shape it compares the cost of another shape of load with that of batches,
and with --baseline the cost of two peer programs.`

const benchExamples = `  lab bench --quick
  lab bench --estimate
  lab bench --update --only 'txs-*' --protocol grapevine --jobs 2 && git diff
  lab bench --tables
  lab bench --against old/lab --only 'firewall-*' --seeds 5
  lab bench --throughput --orderers 4 --runs 3 --duration 12s
  lab bench --throughput --abci 3 --orderers 4 --duration 20s
  lab bench --throughput --orderers 4 --pairs 5 --rate 20000 --duration 15s
  lab bench --throughput --shape single --orderers 4 --comet-binary ./cometbft --duration 10s
  lab bench --throughput --shape client --pairs 3 --duration 10s
  lab bench --throughput --shape open-loop --orderers 4 --rate 10000 --duration 12s
  lab bench --throughput --secure --pairs 5 --rate 30000 --duration 15s`

func benchCommand(p *processRunner) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "bench",
		Short:   "Repeat the benchmarks, and compare them with the committed results",
		Long:    benchHelp,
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
	var a againstFlags
	a.add(cmd.Flags())
	cmd.AddCommand(benchLinksCommand(p))
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if err := a.check(cmd.Flags()); err != nil {
			return err
		}
		if err := t.check(cmd.Flags()); err != nil {
			return err
		}
		if t.enabled {
			return throughput.Run(cmd.Context(), t.Options, cmd.OutOrStdout(), cmd.ErrOrStderr())
		}

		o.Lab, err = os.Executable()
		if err != nil {
			return fmt.Errorf("finding this program: %w", err)
		}
		if cmd.Flags().Changed("against") {
			return a.run(cmd, o)
		}

		if o.Seeds > 0 && !o.Update && !o.Estimate {
			return cli.Usagef("--seeds %d without --update: a check repeats the committed seeds: leave --seeds out", o.Seeds)
		}
		if !cmd.Flags().Changed("file") {
			o.Pages = []string{"docs/benchmarks.md"}
		}
		return bench.Run(cmd.Context(), o, cmd.OutOrStdout(), cmd.ErrOrStderr())
	}
	return cmd
}
