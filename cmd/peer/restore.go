package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	homes "grapevine/home"
	"grapevine/internal/admin/repair"
)

func restoreCommand() *cobra.Command {
	var home string
	var inPlace, formerOrderer bool
	cmd := &cobra.Command{
		Use:   "restore BACKUP --home DIR | --in-place --home DIR",
		Short: "Make a home from a backup, or from a copy",
		Long: `Make a home from a directory that peer backup has written. The home must not exist yet, or be
empty. After an interruption, run the command again. A config.toml that exists is kept.
If a part of the backup is missing or damaged, the command names it, and writes nothing.
If it has a snapshot, the peer restores that into an empty application when it starts.

With --in-place the home exists already: it is a disk image or a copy by other tools, peer init
has made it from a key that was in use, or its orderer.lock or orderer.wal is damaged. The command
marks it as restored, so that it does not sign from an old state. It renames the files that may
mislead an orderer. Run it before the home's first start.

Make sure that the original does not run, and cannot start again: two peers with one key
disturb each other. Two orderers with one key count as one faulty orderer with BFT, and can
halt any other network.`,
		Example: `  peer restore /mnt/backup/alice --home alice
  peer restore --in-place --home alice
  peer restore --in-place --former-orderer --home alice`,
		Args: cobra.MaximumNArgs(1),
	}
	homeFlag(cmd, &home)
	cmd.Flags().BoolVar(&inPlace, "in-place", false, "mark the existing home as restored, instead of reading a backup")
	cmd.Flags().BoolVar(&formerOrderer, "former-orderer", false,
		"with --in-place: peer chain recover has replaced this orderer, so set its ledger and lock aside too")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkHome(home); err != nil {
			return err
		}

		switch hasBackup := len(args) == 1; {
		case inPlace && hasBackup:
			return cli.Usagef("--in-place reads no backup: leave out either the flag or %s", args[0])
		case inPlace:
			return restoreInPlace(cmd, out, home, formerOrderer)
		case formerOrderer:
			return cli.Usagef("--former-orderer changes a home that exists: use it with --in-place")
		case !hasBackup:
			return cli.Usagef("no backup: name its directory, or use --in-place if %s is a copy of a home", home)
		}

		bar := cli.NewProgress("restoring")
		info, err := homes.Restore(cmd.Context(), args[0], home, homes.RestoreOptions{Progress: blockProgress(bar)})
		bar.End()
		if err != nil {
			return err
		}
		printWarnings(cmd, info)
		return out.Print(cmd, info, func(w io.Writer) {
			fmt.Fprintf(w, "peer\t%s\nbackup\tof %s\nblocks\t%s\n", info.PeerID, info.Time, heightsText(info))
			printSnapshot(w, info)
			fmt.Fprintf(w, "next\t%s\n", startCommandText(home))
		})
	}
	return cmd
}

func restoreInPlace(cmd *cobra.Command, out *cli.Output, home string, isFormerOrderer bool) error {
	peer, err := homes.Load(home)
	if err != nil {
		return err
	}

	result := repairResult{Home: home}
	if isFormerOrderer {
		result.SetAside, err = repair.Demote(home)
	} else {
		result.SetAside, err = repair.MarkRestored(home, peer.Genesis.ID())
	}
	if err != nil {
		return err
	}
	return out.Print(cmd, result, func(w io.Writer) { result.table(w, "is marked as restored") })
}

// repairResult is the output of peer restore --in-place and of peer ledger reset.
type repairResult struct {
	Home     string        `json:"home"`
	SetAside []repair.Move `json:"set_aside"`
}

// table prints the result. State completes a sentence about the home.
func (r repairResult) table(w io.Writer, state string) {
	fmt.Fprintf(w, "home\t%s %s\n", r.Home, state)
	for _, move := range r.SetAside {
		fmt.Fprintf(w, "set aside\t%s\n", move.To)
	}
	fmt.Fprintf(w, "next\t%s\n", startCommandText(r.Home))
}
