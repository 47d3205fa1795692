package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/ledger"
	"grapevine/testnet/report"
)

func ledgerPruneCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune KEEP",
		Short: "Delete old blocks of a running peer",
		Long: `Delete old blocks of a running peer, once. KEEP is what remains: disk space of the ledger
(50GiB), days (30d) or a number of blocks (100000). The space is freed within seconds.

Blocks are deleted by whole files. A file has the blocks of one day at most, and about 64 MiB at
most. The newest block's file always remains, and so do the IDs of transactions that must not be
repeated. If the command deletes nothing, it says why.

Run the command on the peer's machine, as the peer's user or as root: it proves access to the
home with the file api.cookie there. Elsewhere it needs a token with the scope operate.

To keep the ledger at this size, change the setting keep, and send the peer SIGHUP.

Before you delete blocks that no other peer has, write them to files with peer ledger export.`,
		Example: `  peer ledger prune 50GiB
  peer ledger prune 30d --api 127.0.0.1:9700
  peer ledger prune 1000 --dir testnet --peer 1`,
		Args: cobra.ExactArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		keep, err := ledger.ParseKeep(args[0])
		if err != nil {
			return cli.Usage(err)
		}
		at.needsHome = at.prefersHome() // the command deletes that home's files, and never another peer's
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		got, err := client.PruneLedger(cmd.Context(), keep.String())
		if err != nil {
			return err
		}
		return out.Print(cmd, got, func(w io.Writer) {
			fmt.Fprintf(w, "oldest block\t%d\non the disk\t%s\nfreed\t%s\n", got.Base, report.Size(int(got.DiskBytes)), report.Size(int(got.FreedBytes)))
			if got.Reason != "" {
				fmt.Fprintf(w, "deleted\t%s\n", shortLines("nothing: "+got.Reason))
			}
		})
	}
	return cmd
}
