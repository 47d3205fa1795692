package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/adversary"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

const adversaryHelp = `Start a testnet of honest peers, and submit transactions to it while malicious peers are
connected. Each case is one kind of misbehaviour. The cases run one after another, and
the command prints a row for each:

  p50, p95   time from a transaction's submission until it is in the ledger of
             every honest peer
  memory     largest growth of an honest peer's memory
  remaining  malicious peers that are neighbours of an honest peer at the end

In every case the honest peers must stay up, ready and connected to each other, and
their ledgers must agree. Every transaction must be acknowledged, and must reach every
ledger. The memory of a peer may grow by at most 100 MiB, or 150 MiB with 100 malicious
peers. The limit of p95 is the value of --p95, or three times the p95 of the case calm
if that is more; so this case always runs first. Malicious peers that violate the protocol
must have been disconnected. The command prints each violated condition below the row,
and the exit code is 6.

The case "hoarders" submits transactions of 32 KiB to the orderer, first without malicious
peers. The p95 of that run takes the place of the calm case's.

The cases "censor" and "full censor" have a network of their own, with seven peers and
four orderers. One leader after another is replaced by a program that censors a sender.
There every transaction must be committed within 5 s, and what the clients have seen must
be the history of one append-only log. Memory is not measured.`

func adversaryCommand(p *processRunner) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "adversary [CASE…]",
		Short:             "Test a network of real peers against malicious peers",
		Long:              adversaryHelp,
		ValidArgsFunction: completeCases,
		Example: `  lab adversary
  lab adversary idle stalled --duration 30s
  lab adversary --list
  lab adversary -o json | jq 'select(.breaches != [])'`,
	}
	cfg := adversary.Config{}
	cmd.Flags().VarP(cli.Count(&cfg.Network.Peers, 2, local.MaxPeers), "peers", "n", "number of honest peers")
	cfg.Network.Peers = 5
	cmd.Flags().DurationVar(&cfg.Duration, "duration", 10*time.Second, "how long transactions are submitted in each case")
	cmd.Flags().Var(cli.Count(&cfg.Rate, 1, 1000), "rate", "transactions per second")
	cfg.Rate = 20
	cmd.Flags().DurationVar(&cfg.LeastP95, "p95", adversary.DefaultLeastP95, "p95 that is allowed in every case, even if the case calm is much faster")
	out := cli.OutputFlag(cmd)
	list := cmd.Flags().Bool("list", false, "list the cases, and run none")
	isCrowd := cmd.Flags().Bool("crowd", false, "run the malicious peers of a case for another lab adversary, which starts this process")
	cmd.Flags().Lookup("crowd").Hidden = true
	p.addFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if *isCrowd {
			return adversary.RunCrowd(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		}
		if *list {
			for _, c := range adversary.Cases() {
				fmt.Fprintf(cmd.OutOrStdout(), "%-16s %s\n", c.Name, c.What)
			}
			return nil
		}
		if cfg.Cases, err = selectCases(args); err != nil {
			return err
		}
		self, err := os.Executable()
		if err != nil {
			return err
		}
		cfg.CrowdCommand = []string{self, "adversary", "--crowd"}
		return p.withDir("lab-adversary-", func() error {
			cfg.Network.Dir, cfg.Network.Binary, cfg.Network.Patience = p.dir, p.binary, p.timeout
			if !out.IsJSON() {
				fmt.Fprintf(cmd.OutOrStdout(), "%-16s %9s %9s %9s %9s\n", "case", "p50", "p95", "memory", "remaining")
			}
			failedCases := 0
			var writeErr error
			err := adversary.Run(cmd.Context(), cfg, func(r adversary.Row) {
				if len(r.Breaches) > 0 {
					failedCases++
				}
				writeErr = errors.Join(writeErr, out.Write(cmd, r, func(w io.Writer) error { return writeCase(w, r) }))
			})
			if err == nil && writeErr == nil && failedCases > 0 {
				return cli.CheckFailed(errors.New(report.Count(failedCases, "case") + " failed, for the reasons listed"))
			}
			return errors.Join(err, writeErr)
		})
	}
	return cmd
}

// selectCases returns the cases with the given names, or all cases if there are no names.
func selectCases(names []string) (selected []adversary.Case, err error) {
	all := adversary.Cases()
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(all, func(c adversary.Case) bool { return c.Name == name })
		if i < 0 {
			known, _ := completeCases(nil, nil, "")
			return nil, cli.Usagef("there is no case %q: the cases are \"%s\"", name, strings.Join(known, `", "`))
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// writeCase writes the row of a case, and its breaches below the row.
func writeCase(w io.Writer, r adversary.Row) error {
	_, err := fmt.Fprintf(w, "%-16s %6.0f ms %6.0f ms %5d MiB %9d\n", r.Case, r.P50, r.P95, r.Memory>>20, r.Liars)
	if r.Undisturbed > 0 {
		fmt.Fprintf(w, "  p95 is %.1f times the undisturbed one, %.0f ms\n", r.P95/r.Undisturbed, r.Undisturbed)
	}
	for _, b := range r.Breaches {
		fmt.Fprintf(w, "  FAILED: %s\n", b)
	}
	return err
}

// completeCases returns the names of the cases for shell completion.
func completeCases(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	for _, c := range adversary.Cases() {
		names = append(names, c.Name)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
