package home

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
)

// snapshotPath returns the directory of a snapshot in a home or a backup.
func snapshotPath(dir string, height uint64, hash string) string {
	return filepath.Join(dir, homefile.Snapshots, filepath.Base(fmt.Sprintf("%d-%s", height, hash)))
}

// openSnapshots opens the snapshots of a home or a backup. The store is usable after an error too.
func openSnapshots(dir string) (*snapshots.Store, error) {
	return snapshots.Open(filepath.Join(dir, homefile.Snapshots), nil)
}

// The reasons why a snapshot does not fit a backup's blocks.
var (
	errBelowBlocks = errors.New("the backup lacks the blocks that follow it")
	errAboveBlocks = errors.New("it was certified after the backup's last block")
	errOtherBranch = errors.New("it belongs to another branch of the chain")
	errUncertified = errors.New("its signatures are no certificate of the orderers")
)

// archivedChain is the chain in the archives of a backup.
type archivedChain struct {
	genesis *genesis.Genesis
	files   []archive.File
	height  uint64 // of the backup; the last file may have later blocks
}

// check returns an error unless a snapshot is certified, and the chain continues from it. It reads no chunk.
func (c archivedChain) check(s *snapshots.Snapshot) error {
	if s.Height() > c.height || s.Signed().At > c.height+1 {
		return errAboveBlocks
	}
	if s.Height()+1 < c.files[0].First {
		return errBelowBlocks
	}

	_, id, err := c.readUpTo(s.Height())
	if err != nil {
		return err
	}
	if id != s.Manifest.State.Block {
		return errOtherBranch
	}

	rules, _, err := c.readUpTo(c.height)
	if err == nil && !s.WasCertified(rules) {
		return errUncertified
	}
	return err
}

// readUpTo returns a state with all rules up to a height, and the block's ID. The height may be the one before the first archive.
func (c archivedChain) readUpTo(height uint64) (rules *chain.State, id block.ID, err error) {
	index := slices.IndexFunc(c.files, func(f archive.File) bool { return f.Last >= height })
	f, err := os.Open(c.files[index].Path)
	if err != nil {
		return nil, id, err
	}
	defer f.Close()

	r, err := archive.NewReader(f)
	if err != nil {
		return nil, id, err
	}
	if rules, err = r.Begin(chain.AtGenesis(c.genesis)); err != nil {
		return nil, id, err
	}

	id = rules.Tip.ID
	for next := r.First; next <= height; next++ {
		b, err := r.Next()
		if err == nil && b.Closing {
			rules, err = rules.Skip(b)
		}
		if err != nil {
			return nil, id, err
		}
		id = b.ID()
	}
	return rules, id, nil
}

// verifySnapshot returns a snapshot in a backup's directory, after it has checked every byte.
func (c archivedChain) verifySnapshot(ctx context.Context, dir string, height uint64, hash string) (*snapshots.Snapshot, error) {
	path := snapshotPath(dir, height, hash)
	store, damage := openSnapshots(dir)
	id, _ := block.ParseID(hash) // no snapshot has a malformed hash
	s := store.Find(id)
	switch {
	case s == nil && damage != nil:
		return nil, errkind.Invalidf("%v", damage)
	case s == nil || s.Height() != height:
		return nil, errkind.Invalidf("the snapshot %s is missing from the backup", path)
	}
	if err := c.check(s); err != nil {
		return nil, errkind.Invalidf("the snapshot %s is invalid: %w", path, err)
	}

	wrongSizes := s.Missing()
	err := s.Verify(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, errkind.Invalidf("%v", err)
	case len(wrongSizes) > 0:
		return nil, errkind.Invalidf("the snapshot %s is damaged: chunk %d is too long", path, wrongSizes[0])
	}
	return s, nil
}

// copySnapshot copies a snapshot into a home or a backup, one verified chunk at a time. It appears there completely or not at all.
// The error matches ErrInvalid if a chunk cannot be read.
func copySnapshot(ctx context.Context, s *snapshots.Snapshot, dir string, out *outdir.Dir) error {
	path := filepath.Join(dir, homefile.Snapshots)
	if err := out.MkdirAll(path, 0o755); err != nil {
		return err
	}
	store, _ := openSnapshots(dir) // the copy replaces a damaged one
	if err := store.RemoveLeftovers(); err != nil {
		return err
	}
	draft, err := store.NewDraft(s.Manifest.State, s.Manifest.Descriptor)
	if err != nil {
		return err
	}
	defer draft.Discard()
	if err := out.GiveAll(path); err != nil { // so that the owner can delete what an interruption leaves
		return err
	}

	var chunk []byte
	for i := range s.Manifest.Chunks {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if chunk, err = s.ReadChunk(i, chunk); err != nil {
			return errkind.Invalidf("%w", err)
		}
		if err := draft.Append(chunk); err != nil {
			return err
		}
	}

	if _, err := draft.Commit(s.Signed()); err != nil {
		return err
	}
	return out.GiveAll(snapshotPath(dir, s.Height(), s.Hash.String()))
}
