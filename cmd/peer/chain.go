package main

import (
	"cmp"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/change"
)

func chainCommand() *cobra.Command {
	cmd := cli.Group("chain", "Show and change the rules of the network",
		`  peer chain show
  peer chain propose --admit 12D3KooW… --key alice-administrator.key --submit`,
		chainShowCommand(), chainProposeCommand(), chainSignCommand(), chainSubmitCommand(), chainUpgradeCommand(), chainRecoverCommand())
	cmd.Long = `Show and change the rules of a running network: who may connect, who may write, who orders
blocks, who may change the rules, and the limits of transactions and blocks. A change is signed by
administrators, whose keys are no part of any peer's home. It is committed in a block, and
the new rules apply to the next block, at all peers, without a restart.`
	return cmd
}

func chainShowCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [HEIGHT]",
		Short: "Show the rules of the network, and who has changed them when",
		Long: `Show the rules for the next block, or for the block at HEIGHT, and the changes that led to
them: the block of each change, the administrators that have signed it, and what it has
changed.`,
		Example: `  peer chain show
  peer chain show 1200
  peer chain show -o json | jq -r '.rules.members[]'`,
		Args: cobra.MaximumNArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		height := uint64(0)
		if len(args) > 0 {
			var err error
			if height, err = strconv.ParseUint(args[0], 10, 64); err != nil || height == 0 {
				return cli.Usagef("%q: want a height, from 1", args[0])
			}
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		got, err := client.Rules(cmd.Context(), height, 0)
		if err != nil {
			return err
		}
		return printMessage(out, cmd, got, func(w io.Writer) { rulesTable(w, got) })
	}
	return cmd
}

// rulesTable prints rules and the changes that led to them.
func rulesTable(w io.Writer, got *apipb.GetRulesResponse) {
	r := got.Rules
	from := fmt.Sprintf("number %d, from height %d", r.Number, r.From)
	if !r.Amendable {
		from = "those of the genesis, which can change after peer chain upgrade"
	}
	fmt.Fprintf(w, "rules\t%s\n", from)
	printKeys(w, "orderer", r.Orderers)
	if len(r.Orderers) > 1 || r.Ordering == change.BFT {
		fmt.Fprintf(w, "ordering\t%s\n", cmp.Or(r.Ordering, change.Raft)) // older nodes do not report it
	}
	if len(r.Orderers) > 1 {
		fmt.Fprintf(w, "orderer_threshold\t%d\n", r.OrdererThreshold)
	}
	if r.Amendable {
		printKeys(w, "administrator", r.Administrators)
		fmt.Fprintf(w, "administrator_threshold\t%d\n", r.AdministratorThreshold)
	}
	admission := "open: every peer may connect"
	if r.Admission == "list" {
		admission = "list: only the orderer and the members may connect"
	}
	fmt.Fprintf(w, "admission\t%s\n", admission)
	printKeys(w, "member", r.Members)
	printKeys(w, "excluded", r.Excluded)
	access := "open: every key may send transactions"
	if r.WriteAccess == "list" {
		access = "list: only the writers may send transactions"
	}
	fmt.Fprintf(w, "write_access\t%s\n", access)
	printKeys(w, "writer", r.Writers)
	l := r.Limits
	fmt.Fprintf(w, "max_tx_bytes\t%s\nmax_body_bytes\t%s\nmax_block_txs\t%d\nmax_lifetime\t%d\n",
		formatSetting(chain.SetMaxTxBytes, l.MaxTxBytes), formatSetting(chain.SetMaxBodyBytes, l.MaxBodyBytes), l.MaxBlockTxs, l.MaxLifetime)
	if r.MaxBlockGas > 0 {
		fmt.Fprintf(w, "max_block_gas\t%d\n", r.MaxBlockGas)
	}
	if r.MinBlockIntervalMs > 0 {
		fmt.Fprintf(w, "min_block_interval\t%s\n", formatSetting(chain.SetMinBlockInterval, r.MinBlockIntervalMs))
	}
	if r.IdleIntervalMs > 0 {
		fmt.Fprintf(w, "idle_interval\t%s\n", formatSetting(chain.SetIdleInterval, r.IdleIntervalMs))
	}
	if r.Skipping != "" {
		fmt.Fprintf(w, "skipping\t%s\n", r.Skipping)
	}
	for _, c := range got.Changes {
		fmt.Fprintf(w, "\nblock %d\t%s\n", c.Height, shortTime(c.Time, toSecond))
		printKeys(w, "signed by", c.Signers)
		for _, s := range c.Steps {
			fmt.Fprintf(w, "\t%s %s\n", s.Action, s.Value)
		}
	}
	if got.More {
		fmt.Fprintf(w, "\nearlier\tpeer chain show %d\n", got.Changes[len(got.Changes)-1].Height)
	}
}

// printKeys prints IDs below each other, with a label before the first one.
func printKeys(w io.Writer, label string, ids []string) {
	for _, id := range ids {
		fmt.Fprintf(w, "%s\t%s\n", label, id)
		label = ""
	}
}
