package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/dirglob"
	"grapevine/internal/newhome"
	"grapevine/ledger"
)

func ledgerExportCommand() *cobra.Command {
	var home string
	e := exporter{maxBlocks: maxArchiveBlocks}
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Write the chain into files that can be verified and imported without a network",
		Long: `Write the blocks of a chain, with their seals, into files in a directory. Each file has up to
10000 blocks, or about 256 MiB. The command asks the running node at --api. With --home it
reads the ledger of a node that does not run.

If the directory has such files already, the command adds the blocks after them. So it can
be repeated, and goes on after an interruption. Complete files never change.

Verify the files with peer ledger verify, and fill a new home with peer ledger import.`,
		Example: `  peer ledger export archive
  peer ledger export archive --home alice
  peer ledger verify archive --genesis genesis.json`,
		Args: cobra.ExactArgs(1),
	}
	at := targetFlags(cmd)
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Count(&e.maxBlocks, 1, 1<<30), "blocks", "maximum number of blocks in a file")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, name := range []string{"api", "dir", "peer"} {
			if cmd.Flags().Changed("home") && cmd.Flags().Changed(name) {
				return cli.Usagef("--home and --%s: use --home for a directory, or --%[1]s for a running node", name)
			}
		}
		e.dir, e.bar = args[0], cli.NewProgress("exporting")
		defer e.bar.End()
		from, closeSource, err := openSource(cmd, home, at)
		if err != nil {
			return err
		}
		e.from = from
		err = errors.Join(e.run(cmd.Context()), closeSource())
		e.bar.End()
		if err != nil {
			return err
		}
		return out.Print(cmd, e.res, e.res.table)
	}
	return cmd
}

// blockSource is a chain from which blocks can be exported.
type blockSource interface {
	// extent returns the ID of the genesis, and the heights of the lowest and the last block.
	extent(ctx context.Context) (network block.ID, base, last uint64, err error)
	id(ctx context.Context, height uint64) (block.ID, error)
	snapshot(ctx context.Context, height uint64) (*chain.Snapshot, error)
	// blocks yields the blocks from a height on. It may go on after the last block.
	blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error]
}

// openSource returns the chain in a home, or that of a running node if --home was not given.
func openSource(cmd *cobra.Command, home string, at *target) (blockSource, func() error, error) {
	if !cmd.Flags().Changed("home") {
		client, err := at.dial()
		if err != nil {
			return nil, nil, err
		}
		return nodeSource{client}, func() error { client.Close(); return nil }, nil
	}
	l, _, err := openHomeLedger(home)
	if errors.Is(err, ledger.ErrHeld) {
		err = cli.Refused(fmt.Errorf("%w; to export the ledger of a running node, use --api", err))
	}
	if err != nil {
		return nil, nil, err
	}
	return ledgerSource{l}, l.Close, nil
}

// openHomeLedger opens the ledger in a home whose node does not run.
func openHomeLedger(home string) (*ledger.Ledger, *genesis.Genesis, error) {
	if err := checkHome(home); err != nil {
		return nil, nil, err
	}
	if err := newhome.CheckNotRoot(home); err != nil {
		return nil, nil, err
	}
	g, err := (&networkDefinition{path: filepath.Join(home, genesisFile)}).existing()
	if err != nil {
		return nil, nil, err
	}
	l, err := ledger.Open(ledger.Config{Dir: filepath.Join(home, ledgerDir), Genesis: g})
	return l, g, err
}

// nodeSource is the chain of a running node.
type nodeSource struct{ client *api.Client }

func (s nodeSource) extent(ctx context.Context) (network block.ID, base, last uint64, err error) {
	status, err := s.client.Status(ctx)
	if err != nil {
		return network, 0, 0, err
	}
	network, err = block.ParseID(status.GenesisId)
	return network, status.Base, status.Height, err
}

func (s nodeSource) id(ctx context.Context, height uint64) (block.ID, error) {
	b, err := s.client.Block(ctx, &apipb.GetBlockRequest{Height: height, Txs: api.TxsNone})
	if err != nil {
		return block.ID{}, err
	}
	return block.ParseID(b.Header.GetId())
}

func (s nodeSource) snapshot(ctx context.Context, height uint64) (*chain.Snapshot, error) {
	return s.client.Snapshot(ctx, height)
}

func (s nodeSource) blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error] {
	return func(yield func(chain.Sealed, error) bool) {
		for b, err := range s.client.Watch(ctx, &apipb.WatchBlocksRequest{From: from, Raw: true}) {
			var out chain.Sealed
			if err == nil {
				out.Block, out.Seal, err = block.DecodeSealed(append(b.Body.GetRaw(), b.Body.GetSeal()...))
			}
			if !yield(out, err) || err != nil {
				return
			}
		}
	}
}

// ledgerSource is the chain in an open ledger.
type ledgerSource struct{ *ledger.Ledger }

func (s ledgerSource) extent(context.Context) (network block.ID, base, last uint64, err error) {
	return s.State().Rules().Network, s.Base(), s.Tip().Height, nil
}

func (s ledgerSource) id(_ context.Context, height uint64) (block.ID, error) {
	h, err := s.Header(height)
	return h.Header.ID(), err
}

func (s ledgerSource) snapshot(_ context.Context, height uint64) (*chain.Snapshot, error) {
	return s.Snapshot(height)
}

func (s ledgerSource) blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error] {
	return func(yield func(chain.Sealed, error) bool) {
		for height := from; ; height++ {
			b, err := s.Block(height)
			var seal *block.Seal
			if err == nil {
				seal, err = s.Seal(height)
			}
			if err = errors.Join(err, context.Cause(ctx)); !yield(chain.Sealed{Block: b, Seal: seal}, err) || err != nil {
				return
			}
		}
	}
}

const (
	// maxArchiveBytes is the size at which an archive is complete. The last block may exceed it.
	maxArchiveBytes  = 256 << 20
	maxArchiveBlocks = 10_000 // the default of --blocks
)

// exporter writes the blocks of a chain into a directory.
type exporter struct {
	from      blockSource
	dir       string
	maxBlocks int
	bar       *cli.Progress
	res       exportResult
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
	fmt.Fprintf(w, "blocks\t%d to %d\nnew files\t%d in %s\nverify them with\tpeer ledger verify %s --genesis genesis.json\n", r.From, r.Height, len(r.Files), r.Dir, cli.ShellQuoted(r.Dir))
}

func (e *exporter) run(ctx context.Context) error {
	network, base, last, err := e.from.extent(ctx)
	if err != nil {
		return err
	}
	first := base
	if base > 1 {
		first++ // the block at the base is in the snapshot before the first one
	}
	if err := durable.MkdirAll(e.dir, 0o755); err != nil {
		return err
	}
	exported, err := e.exported(ctx, network, first, last)
	if err != nil {
		return err
	}
	next := max(first, exported+1)
	e.res = exportResult{Dir: e.dir, From: next, Height: max(last, exported), Files: []string{}}
	if next > last {
		return nil
	}
	total := int(last - next + 1)
	for next <= last {
		path := filepath.Join(e.dir, archiveName(next))
		f, err := durable.Steps(nil).OpenFilled(path, func(w io.Writer) error {
			next, err = e.write(ctx, w, network, next, last, func(height uint64) { e.bar.Update(total-int(last-height), total, "blocks") })
			return err
		}, 0o644)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if err := f.Close(); err != nil {
			return err
		}
		e.res.Files, e.res.Blocks = append(e.res.Files, path), uint64(total)-(last+1-next)
	}
	return nil
}

// exported returns the height of the last block in the directory, or 0. It returns an error if the chain does not continue this block.
func (e *exporter) exported(ctx context.Context, network block.ID, first, last uint64) (uint64, error) {
	names, err := dirglob.Match(e.dir, "*"+archiveSuffix)
	if err != nil || len(names) == 0 {
		return 0, err
	}
	files, err := findArchives(names)
	if err != nil {
		return 0, err
	}
	latest := files[len(files)-1]
	var end block.Tip
	err = readArchive(latest.path, func(f *os.File, r *archive.Reader) error {
		if r.Network != network {
			return cli.Refused(fmt.Errorf("it has blocks of the network with genesis %s, and this chain belongs to %s: name another directory", r.Network, network))
		}
		info, err := f.Stat()
		if err == nil {
			end, err = archive.ReadEnd(f, info.Size())
		}
		return err
	})
	switch {
	case err != nil:
		return 0, fmt.Errorf("%s: %w", latest.path, err)
	case end.Height > last:
		return end.Height, nil
	case end.Height+1 < first:
		return 0, cli.Refused(fmt.Errorf("%s ends at height %d, and this node no longer has all blocks up to %d: ask a node that has them, or name another directory", e.dir, end.Height, first))
	}
	id, err := e.from.id(ctx, end.Height)
	if err == nil && id != end.ID {
		err = cli.Refused(fmt.Errorf("%s has block %s at height %d, and this chain has %s: name another directory", latest.path, end.ID, end.Height, id))
	}
	return end.Height, err
}

// write writes an archive that begins at a height, and returns the height of the first block that it does not have.
func (e *exporter) write(ctx context.Context, w io.Writer, network block.ID, first, last uint64, progress func(height uint64)) (next uint64, err error) {
	header := archive.Header{Network: network, First: first}
	if first > 1 {
		if header.Before, err = e.from.snapshot(ctx, first-1); err != nil {
			return first, err
		}
	}
	sized := &countingWriter{to: w}
	a, err := archive.NewWriter(sized, header)
	if err != nil {
		return first, err
	}
	next = first
	for b, err := range e.from.blocks(ctx, first) {
		if err == nil {
			err = a.Add(b)
		}
		if err != nil {
			return first, err
		}
		progress(next)
		next++
		if next > last || next-first == uint64(e.maxBlocks) || sized.written >= maxArchiveBytes {
			break
		}
	}
	return next, a.Close()
}

// countingWriter counts the bytes that it writes.
type countingWriter struct {
	to      io.Writer
	written int64
}

func (w *countingWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.written += int64(n)
	return n, err
}
