package archive

import (
	"context"
	"os"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// Verified is the result of Verify. After an error it describes what was valid before the fault.
type Verified struct {
	Tip                block.Tip // the last valid block
	Blocks, Txs, Bytes uint64
	Files              []File // the valid files, in the order of their heights
	Invalid            string // the path of the file with the fault, if a file has one
}

// Verify verifies the archives with these paths, with the genesis alone: every hash, signature and change of the rules. The path of a
// directory stands for all archives in it. Blocks may be missing between the files. Verify does not detect a transaction that two blocks
// have, but Import does. Progress is called after each block, and may be nil.
func Verify(ctx context.Context, g *genesis.Genesis, paths []string, progress func(done, total uint64)) (Verified, error) {
	files, err := find(paths, true)
	if err != nil {
		return Verified{}, err
	}
	v := &verifier{genesis: chain.AtGenesis(g), progress: progress}
	v.state = v.genesis
	for _, f := range files {
		v.total += f.Last - f.First + 1
	}
	for _, f := range files {
		if f.Network != g.ID() && checkHash(ctx, f.Path) == nil {
			return v.res, errkind.Invalidf("%s is intact, but it belongs to the network with genesis %s, not %s: give the genesis of that network", f.Path, f.Network, g.ID())
		}
		err := readFile(f.Path, func(_ *os.File, r *Reader) error { return v.run(ctx, r) })
		if ctx.Err() != nil {
			return v.res, context.Cause(ctx)
		}
		if err != nil {
			v.res.Invalid = f.Path
			return v.res, fileError(f.Path, err)
		}
		v.res.Files = append(v.res.Files, f)
	}
	return v.res, nil
}

// verifier is the state of Verify.
type verifier struct {
	genesis  *chain.State
	state    *chain.State // after the last verified block
	total    uint64       // number of blocks in all files
	progress func(done, total uint64)
	res      Verified
}

// run verifies an archive. If it continues the last one, its blocks must follow the blocks of that.
func (v *verifier) run(ctx context.Context, r *Reader) error {
	before, err := r.Begin(v.genesis)
	if err != nil {
		return err
	}
	if before.Tip.Height != v.state.Tip.Height {
		v.state = before
	}
	return checkBlocks(r, span{r.First, block.MaxHeight}, func() *chain.Rules { return v.state.Rules() }, func(c *chain.Checked) error {
		if err := v.state.CheckFinal(c); err != nil {
			return err
		}
		findNone := func(block.ID) (uint64, error) { return 0, nil } // there is no index of transactions
		next, err := v.state.Apply(c, findNone)
		if err != nil {
			return err
		}
		v.state, v.res.Tip = next, next.Tip
		v.res.Blocks++
		v.res.Txs += uint64(len(c.Block.Txs))
		v.res.Bytes += uint64(c.Block.SignedHeader.Size()) + uint64(c.Block.BodySize)
		if v.progress != nil {
			v.progress(v.res.Blocks, v.total)
		}
		return context.Cause(ctx)
	})
}
