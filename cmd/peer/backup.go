package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	homes "grapevine/home"
)

func backupCommand() *cobra.Command {
	var home string
	cmd := &cobra.Command{
		Use:   "backup DIR --home HOME",
		Short: "Write a consistent backup of a peer, which may be running",
		Long: `Write everything that belongs to a peer into a directory: its identity, settings, pending
transactions, the orderer's lock, and the chain. The peer may be running. Run the command
again with the same directory to update the backup. It then checks all parts, and adds
only new blocks. The directory must be outside all homes, and serves one peer.

The backup also gets the application's results, and its newest certified snapshot. If it has
neither a snapshot nor the first blocks, it cannot rebuild the application's state, and the
command warns. If the peer takes snapshots, it exits with code 5 after saving all else.

The backup contains the peer's secret key. Keep it where nobody else can read it.`,
		Example: `  peer backup /mnt/backup/alice --home alice
  peer restore /mnt/backup/alice --home alice2`,
		Args: cobra.ExactArgs(1),
	}
	homeFlag(cmd, &home)
	allowNoChain := cmd.Flags().Bool("allow-no-chain", false, "succeed although the peer keeps too few blocks for its chain to be restored")
	allowNoState := cmd.Flags().Bool("allow-no-state", false, "succeed although the backup cannot rebuild the application's state")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, err := defaultSettings().loadHome(home, new(pflag.FlagSet))
		if err != nil {
			return err
		}
		bar := cli.NewProgress("backing up")
		options := homes.BackupOptions{AllowNoChain: *allowNoChain, AllowNoState: *allowNoState, Progress: blockProgress(bar)}
		info, err := homes.Backup(cmd.Context(), cfg, args[0], options)
		bar.End()
		if err != nil {
			return err
		}
		printWarnings(cmd, info)
		return out.Print(cmd, info, func(w io.Writer) {
			fmt.Fprintf(w, "peer\t%s\nblocks\t%s\n", info.PeerID, heightsText(info))
			printSnapshot(w, info)
			fmt.Fprintf(w, "restore it with\tpeer restore %s --home DIR\n", cli.ShellQuoted(args[0]))
		})
	}
	return cmd
}

func printWarnings(cmd *cobra.Command, info homes.Info) {
	for _, text := range info.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), text)
	}
}

// heightsText describes the blocks of a backup.
func heightsText(info homes.Info) string {
	if info.First > 1 {
		return fmt.Sprintf("from height %d up to height %d", info.First, info.Height)
	}
	return fmt.Sprintf("up to height %d", info.Height)
}

// printSnapshot prints the row for a backup's snapshot, if it has one.
func printSnapshot(w io.Writer, info homes.Info) {
	if info.Snapshot != "" {
		fmt.Fprintf(w, "snapshot\tof height %d\n", info.SnapshotHeight)
	}
}
