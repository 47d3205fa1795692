package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"grapevine/archive"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/served"
	"grapevine/ledger"
)

func ledgerExportCommand() *cobra.Command {
	o := archive.ExportOptions{MaxBlocks: archive.DefaultMaxBlocks}
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Write the chain into files that can be verified and imported without a network",
		Long: `Write the blocks of a chain, with their seals, into files in a directory. Each file has up to
10000 blocks, or about 256 MiB. The command asks the running peer at --api. With --home it
reads that home's ledger, or asks its peer if that runs.

If the directory has such files already, the command checks them for damage, and adds the
blocks after and between them. So it can be repeated, and continues after an interruption.
Complete files never change.

Verify the files with peer ledger verify, and fill a new home with peer ledger import.`,
		Example: `  peer ledger export archive
  peer ledger export archive --home alice
  peer ledger verify archive --genesis genesis.json`,
		Args: cobra.ExactArgs(1),
	}
	at := targetFlags(cmd)
	cmd.Flags().Var(cli.Count(&o.MaxBlocks, 1, 1<<30), "blocks", "maximum number of blocks in a file")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, name := range addressFlags {
			if cmd.Flags().Changed("home") && cmd.Flags().Changed(name) {
				return cli.Usagef("--home and --%s: use --home for a directory, or --%[1]s for a running node", name)
			}
		}
		from, closeSource, err := openSource(at)
		if err != nil {
			return err
		}
		bar := cli.NewProgress("exporting")
		o.Progress = blockProgress(bar)
		e, err := archive.Export(cmd.Context(), from, args[0], o)
		bar.End()
		if err = errors.Join(err, closeSource()); err != nil {
			return err
		}
		res := exportResult{Dir: args[0], Files: []string{}}
		for _, f := range e.Files {
			res.Height = max(res.Height, f.Last)
		}
		res.From = res.Height + 1
		for _, f := range e.Added {
			res.From, res.Blocks, res.Files = min(res.From, f.First), res.Blocks+f.Last+1-f.First, append(res.Files, f.Path)
		}
		return out.Print(cmd, res, res.table)
	}
	return cmd
}

// openServed returns the chain of a running node.
func openServed(at *target) (archive.Source, func() error, error) {
	client, err := at.dial()
	if err != nil {
		return nil, nil, err
	}
	return served.Chain(client), func() error { client.Close(); return nil }, nil
}

// openSource returns the chain in the home of a stopped node, or else that of a running node. Only the flag --home makes it
// open a ledger, which keeps the node from starting.
func openSource(at *target) (archive.Source, func() error, error) {
	if !at.cmd.Flags().Changed("home") {
		return openServed(at)
	}
	cfg, err := homeLedger(at.home)
	if err != nil {
		return nil, nil, err
	}
	l, err := ledger.OpenReader(cfg)
	if errors.Is(err, ledger.ErrHeld) {
		return openServed(at)
	}
	if err != nil {
		return nil, nil, err
	}
	return archive.FromLedger(l), l.Close, nil
}

// homeLedger returns the configuration of the ledger in a home.
func homeLedger(home string) (ledger.Config, error) {
	if err := checkHome(home); err != nil {
		return ledger.Config{}, err
	}
	g, err := loadGenesis(filepath.Join(home, genesisFile))
	return ledger.Config{Dir: filepath.Join(home, ledgerDir), Genesis: g}, err
}

// exportResult is the output of peer ledger export.
type exportResult struct {
	Dir    string   `json:"dir"`
	From   uint64   `json:"from"`   // height of the first exported block
	Height uint64   `json:"height"` // of the last block in the directory
	Blocks uint64   `json:"blocks"` // number of exported blocks
	Files  []string `json:"files"`  // new ones
}

func (r exportResult) table(w io.Writer) {
	if r.Blocks == 0 {
		fmt.Fprintf(w, "%s has all blocks up to height %d already\n", r.Dir, r.Height)
		return
	}
	if r.From+r.Blocks <= r.Height {
		fmt.Fprintf(w, "missing\t%s is written again\n", r.Files[0])
	}
	fmt.Fprintf(w, "blocks\t%d to %d\nnew files\t%d in %s\nverify them with\tpeer ledger verify %s --genesis genesis.json\n", r.From, r.Height, len(r.Files), r.Dir, cli.ShellQuoted(r.Dir))
}
