package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	homes "grapevine/home"
	"grapevine/internal/admin/repair"
)

func resetCommand() *cobra.Command {
	var home string
	cmd := &cobra.Command{
		Use:   "reset PART… --home DIR",
		Short: "Move the application's stored results or snapshots out of use",
		Long: `Rename parts of a stopped peer's home, when its status or the manual asks for that:

  results          the results of executed blocks, including the verdict
  verdict          the records of differing replicas, and of a refused replay
  snapshots        all snapshots, but not the record of a failed restore
  snapshots/NAME   one snapshot, by the name of its directory

The command deletes nothing, and does not touch the application's own state. For the ledger, use
peer ledger reset.`,
		Example: `  peer reset results --home alice
  peer reset results snapshots --home alice`,
		Args: checkParts,
	}
	homeFlag(cmd, &home)
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, parts []string) error {
		if err := checkHome(home); err != nil {
			return err
		}
		if _, err := homes.Load(home); err != nil {
			return err
		}

		moves, err := repair.Reset(home, parts...)
		if err != nil {
			return err
		}

		state := "has no " + strings.Join(parts, " and no ")
		if len(moves) == 0 {
			state += ", and was not changed"
		} else {
			state += " now"
		}
		result := repairResult{Home: home, SetAside: moves}
		return out.Print(cmd, result, func(w io.Writer) { result.table(w, state) })
	}
	return cmd
}

func checkParts(_ *cobra.Command, parts []string) error {
	const want = "want results, verdict, snapshots or snapshots/NAME with the directory of a snapshot; for the ledger, use peer ledger reset"
	if len(parts) == 0 {
		return fmt.Errorf("no part is named: %s", want)
	}
	for _, part := range parts {
		if !repair.IsPart(part) {
			return fmt.Errorf("unknown part %q: %s", part, want)
		}
	}
	return nil
}
