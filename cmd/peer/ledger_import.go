package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"grapevine/archive"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/home/outdir"
	"grapevine/ledger"
)

func ledgerImportCommand() *cobra.Command {
	var home string
	var o archive.ImportOptions
	cmd := &cobra.Command{
		Use:   "import PATH… --home DIR",
		Short: "Add exported blocks to the ledger of a home",
		Long: `Add the blocks in exported files to the ledger of a home, whose peer must
not run. The path of a directory stands for all such files in it. The home has to exist:
peer init --genesis makes one.

The blocks pass the same checks as blocks from other peers. Blocks that the ledger already
has are left out, so that the command can be repeated, and resumes after an interruption.
If the ledger lacks the chain's first blocks, the files can also add blocks at its beginning.

With --skip-earlier an empty ledger begins with the first given file, and lacks the blocks
before it, like that of a peer that keeps only a part of the chain. The files must have as
many blocks as the network's max_lifetime, since a transaction in older ones has expired.`,
		Example: `  peer init --home bob --genesis genesis.json --bootstrap …
  peer ledger import archive --home bob
  peer start --home bob`,
		Args: cobra.MinimumNArgs(1),
	}
	homeFlag(cmd, &home)
	cmd.Flags().BoolVar(&o.SkipEarlier, "skip-earlier", false, "begin an empty ledger with the first given file, without the blocks before it")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, err := homeLedger(home)
		if err = errors.Join(err, newhome.CheckNotRoot(home)); err != nil {
			return err
		}
		giveBack := outdir.KeepOwner(cfg.Dir)
		l, err := ledger.Open(cfg)
		if errors.Is(err, ledger.ErrHeld) {
			err = cli.Refused(fmt.Errorf("%w: stop the node first", err))
		}
		if err != nil {
			return err
		}
		bar := cli.NewProgress("importing")
		o.Progress = blockProgress(bar)
		added, err := archive.Import(cmd.Context(), l, args, o)
		bar.End()
		res := importResult{Base: l.Base(), Height: l.Tip().Height, TipID: l.Tip().ID.String(), Blocks: added.Blocks, Txs: added.Txs}
		if err = errors.Join(err, l.Close(), giveBack()); err != nil {
			return err
		}
		return out.Print(cmd, res, res.table)
	}
	return cmd
}

// importResult is the output of peer ledger import.
type importResult struct {
	Base   uint64 `json:"base"`   // height of the ledger's first block
	Height uint64 `json:"height"` // of the ledger's last block
	TipID  string `json:"tip_id"`
	Blocks uint64 `json:"blocks"` // number of imported blocks
	Txs    uint64 `json:"txs"`
}

func (r importResult) table(w io.Writer) {
	fmt.Fprintf(w, "imported\t%d blocks with %d transactions\nbase\t%d\nheight\t%d\ntip\t%s\n", r.Blocks, r.Txs, r.Base, r.Height, r.TipID)
}
