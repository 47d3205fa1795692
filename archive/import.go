package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
)

// ImportOptions are the options of Import. The zero value is valid.
type ImportOptions struct {
	// SkipEarlier lets an empty ledger begin with the first archive, whatever its height. The archives must then have as many blocks as
	// the network's max_lifetime, since a transaction in older ones has expired.
	SkipEarlier bool
	// Last is the height of the last block to import. Zero means all blocks.
	Last uint64
	// Progress is called after each commit.
	Progress func(done, total uint64)
}

// Imported is the result of Import: how much it has added.
type Imported struct{ Blocks, Txs uint64 }

// Import adds the blocks of the archives with these paths to a ledger. The path of a directory stands for all archives in it. The blocks
// pass the same checks as blocks from other peers. Those that the ledger has are left out, so that an interrupted import continues with
// the next call. If the ledger lacks the chain's first blocks, the archives can also add blocks at its beginning.
func Import(ctx context.Context, l *ledger.Ledger, paths []string, o ImportOptions) (Imported, error) {
	files, err := find(paths, true)
	if err != nil || len(files) == 0 {
		return Imported{}, err
	}
	i := &importer{ledger: l, to: cmp.Or(o.Last, block.MaxHeight), skipEarlier: o.SkipEarlier, progress: o.Progress}
	if i.progress == nil {
		i.progress = func(_, _ uint64) {}
	}
	err = i.run(ctx, files)
	if err != nil && !errors.Is(err, ErrInvalid) { // a damaged file can cause any error, such as a gap or another network
		if _, damage := List(ctx, paths...); errors.Is(damage, ErrInvalid) {
			err = errors.Join(damage, err)
		}
	}
	return i.res, err
}

// importer is the state of Import.
type importer struct {
	ledger      *ledger.Ledger
	to          uint64 // height of the last block to import
	skipEarlier bool
	progress    func(done, total uint64)
	res         Imported
}

func (i *importer) run(ctx context.Context, files []File) error {
	for _, f := range files {
		if network := i.ledger.State().Rules().Network; f.Network != network {
			return errkind.Refusedf("%s: it belongs to the network with genesis %s, and the home to %s", f.Path, f.Network, network)
		}
	}
	last := min(i.to, slices.MaxFunc(files, func(a, b File) int { return cmp.Compare(a.Last, b.Last) }).Last)
	if err := i.begin(files[0], last); err != nil {
		return fmt.Errorf("%s: %w", files[0].Path, err)
	}
	if err := i.addEarlier(ctx, files); err != nil {
		return err
	}
	start := i.ledger.Tip().Height
	for _, f := range files {
		var err error
		switch tip := i.ledger.Tip().Height; {
		case f.Last <= tip:
			err = i.checkHeld(ctx, f)
		case tip >= i.to:
		case f.First > tip+1:
			err = errkind.Refusedf("%s begins at height %d, and the ledger ends at height %d: give also the files with the blocks from %d to %d, or use --skip-earlier with an empty ledger", f.Path, f.First, tip, tip+1, f.First-1)
		default:
			err = i.append(ctx, f, func(height uint64) { i.progress(height-start, last-start) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkHeld returns an error if an archive that ends within the ledger is damaged, or has another branch of the chain.
func (i *importer) checkHeld(ctx context.Context, f File) error {
	if err := checkHash(ctx, f.Path); err != nil || f.Last < i.ledger.Base() {
		return err
	}
	h, err := i.ledger.Header(f.Last)
	if err == nil && h.Header.ID() != f.LastID {
		err = errkind.Invalidf("%s: %w: it has block %s at height %d, and the ledger has %s", f.Path, chain.ErrFork, f.LastID, f.Last, h.Header.ID())
	}
	return err
}

// begin makes an empty ledger begin with an archive, if it may. Last is the height up to which there are blocks.
func (i *importer) begin(first File, last uint64) error {
	isEmpty := i.ledger.Tip().Height == 0
	if !i.skipEarlier || !isEmpty || first.First == 1 {
		return nil
	}
	return readFile(first.Path, func(_ *os.File, r *Reader) error {
		before, err := r.Begin(i.ledger.StartState())
		if err != nil {
			return errkind.Invalidf("%w", err)
		}
		// With fewer blocks the ledger could not tell whether a transaction is committed already.
		if count, lifetime := max(last+1, r.First)-r.First, before.LongestLifetime(); count < lifetime {
			return errkind.Refusedf("too few blocks to begin with: there are %d blocks from height %d on, and a peer needs the last %d (max_lifetime): give also earlier files", count, r.First, lifetime)
		}
		return i.ledger.Install(r.Before, before)
	})
}

// append appends the blocks of an archive that the ledger does not have.
func (i *importer) append(ctx context.Context, f File, progress func(height uint64)) error {
	rules := func(uint64) *chain.Rules { return i.ledger.State().Rules() }
	err := readFile(f.Path, func(_ *os.File, r *Reader) error {
		return i.commitBlocks(ctx, r, span{i.ledger.Tip().Height + 1, i.to}, rules, i.ledger.CommitAll, progress)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	return nil
}

// importBatch is the size of the blocks that are committed at once.
const importBatch = 1 << 20

// commitBlocks checks the blocks of an archive between two heights, both inclusive, and commits them. Rules returns the rules at the height of
// the next block.
func (i *importer) commitBlocks(ctx context.Context, r *Reader, heights span, rules func(uint64) *chain.Rules, commit func([]*chain.Checked) error, progress func(height uint64)) error {
	var batch []*chain.Checked
	size, next := 0, heights.first
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		blocks := batch
		batch, size = nil, 0
		if err := commit(blocks); err != nil {
			return err
		}
		for _, c := range blocks {
			i.res.Blocks++
			i.res.Txs += uint64(len(c.Block.Txs))
		}
		progress(next - 1)
		return nil
	}
	err := checkBlocks(r, heights, func() *chain.Rules { return rules(next) }, func(c *chain.Checked) error {
		batch, size, next = append(batch, c), size+int(c.Block.BodySize), c.Block.Height+1
		if size >= importBatch || c.Block.Closing { // the rules for the next block depend on a closing block
			return errors.Join(flush(), context.Cause(ctx))
		}
		return context.Cause(ctx)
	})
	err = errors.Join(err, flush())
	for _, invalid := range []error{ErrDamaged, block.ErrRoot, block.ErrMalformed, chain.ErrInvalid, chain.ErrFork, chain.ErrHeader, chain.ErrSignature} {
		if errors.Is(err, invalid) {
			return errkind.Invalidf("%w", err)
		}
	}
	return err
}
