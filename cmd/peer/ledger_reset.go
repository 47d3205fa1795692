package main

import (
	"io"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	homes "grapevine/home"
	"grapevine/internal/admin/repair"
)

func ledgerResetCommand() *cobra.Command {
	var home string
	cmd := &cobra.Command{
		Use:   "reset --home DIR",
		Short: "Set a ledger aside, so that the peer fetches the chain again",
		Long: `Rename the ledger of a stopped peer, for example because it is damaged. At its next start the
peer fetches the chain from other peers, so one of them must have it.

The command deletes nothing, and leaves the records of what an orderer has signed in place.
Delete the old ledger yourself when the peer is ready.`,
		Example: `  peer ledger reset --home alice
  peer start --home alice`,
		Args: cobra.NoArgs,
	}
	homeFlag(cmd, &home)
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkHome(home); err != nil {
			return err
		}
		if _, err := homes.Load(home); err != nil {
			return err
		}

		moves, err := repair.ResetLedger(home)
		if err != nil {
			return err
		}
		result := repairResult{Home: home, SetAside: moves}
		return out.Print(cmd, result, func(w io.Writer) { result.table(w, "has no ledger now") })
	}
	return cmd
}
