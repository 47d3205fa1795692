package home

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"grapevine/archive"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/text/errkind"
)

// VerifyBackup checks that a backup can be restored: that it has all its parts, that they are undamaged, and that its blocks and its
// snapshot are valid. It changes nothing. If g is not nil, the backup must belong to this network.
// Progress is called after each block, and may be nil.
func VerifyBackup(ctx context.Context, dir string, g *genesis.Genesis, progress func(done, total uint64)) (Info, archive.Verified, error) {
	t, files, err := openBackup(ctx, dir)
	if err != nil {
		return Info{}, archive.Verified{}, err
	}
	defer t.close()
	if g != nil && g.ID() != t.genesis.ID() {
		return Info{}, archive.Verified{}, errkind.Invalidf("%s belongs to the network with genesis %s, not %s: give the genesis of that network", dir, t.genesis.ID(), g.ID())
	}
	v, err := archive.Verify(ctx, t.genesis, paths(files), progress)
	if err != nil {
		return Info{}, v, err
	}
	if _, err := t.snapshot(ctx, dir, files); err != nil {
		return Info{}, v, err
	}
	if err := t.results(dir).verify(ctx); err != nil {
		return Info{}, v, err
	}
	info := t.manifest.Info
	info.Warnings, err = chainWarnings(t.genesis, files, info.Height)
	info.Warnings = append(info.Warnings, t.manifest.stateWarnings()...)
	return info, v, err
}

// openBackup checks home.tar and the archives for damage, and returns them. It does not verify their blocks.
func openBackup(ctx context.Context, dir string) (t *homeTar, files []archive.File, err error) {
	if t, err = openTar(dir); err != nil {
		return nil, nil, err
	}
	if err = t.checkUnlisted(); err == nil {
		files, err = t.archives(ctx, dir)
	}
	if err != nil {
		t.close()
		return nil, nil, err
	}
	if len(files) > 0 {
		t.manifest.First = files[0].First
	}
	return t, files, nil
}

// snapshot returns the verified snapshot of the backup in a directory, or nil if it lists none.
func (t *homeTar) snapshot(ctx context.Context, dir string, files []archive.File) (*snapshots.Snapshot, error) {
	m := t.manifest
	if m.Snapshot == "" {
		return nil, nil
	}
	s, err := archivedChain{t.genesis, files, m.Height}.verifySnapshot(ctx, dir, m.SnapshotHeight, m.Snapshot)
	if errors.Is(err, ErrInvalid) {
		err = fmt.Errorf("%w: put back a copy, or run peer backup again", err)
	}
	return s, err
}

// archives returns the archives that belong to the backup in a directory.
func (t *homeTar) archives(ctx context.Context, dir string) ([]archive.File, error) {
	m, listed := t.manifest, []string{dir}
	if m.listsParts() {
		listed = m.archivePaths(dir)
		if missing := missingFiles(listed); len(missing) > 0 {
			return nil, errkind.Invalidf("%s missing from the backup, which should have the blocks from %d to %d: put back a copy", enumerate(missing), m.First, m.Height)
		}
	}
	files, err := archive.List(ctx, listed...)
	if err != nil {
		return nil, err
	}
	files = upTo(files, m.Height)
	end := uint64(0)
	for _, f := range files {
		switch {
		case m.listsParts() && m.Archives[filepath.Base(f.Path)] != f.LastID.String():
			return nil, errkind.Invalidf("%s is another file than the backup has written: put back a copy", f.Path)
		case f.Network != t.genesis.ID():
			return nil, errkind.Invalidf("%s belongs to another network than the genesis in %s: one of them is damaged, or of another backup", f.Path, t.file.Name())
		case end > 0 && f.First > end+1:
			return nil, missingBlocks(dir, end+1, f.First-1)
		}
		end = max(end, f.Last)
	}
	if end < m.Height {
		return nil, missingBlocks(dir, end+1, m.Height)
	}
	return files, nil
}

// missingBlocks returns the error for a backup of an earlier release, which does not list its archives.
func missingBlocks(dir string, first, last uint64) error {
	return errkind.Invalidf("%s is missing from the backup, with the blocks from %d to %d: put back a copy", filepath.Join(dir, fmt.Sprintf("blocks-%012d.gva", first)), first, last)
}

// archivePaths returns the paths of the archives that a manifest lists.
func (m manifest) archivePaths(dir string) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(m.Archives)) {
		paths = append(paths, filepath.Join(dir, filepath.Base(name)))
	}
	return paths
}

func missingFiles(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !isMissing(path) })
}

// enumerate returns the subject and the verb of a sentence about one or more files.
func enumerate(paths []string) string {
	if len(paths) == 1 {
		return paths[0] + " is"
	}
	return fmt.Sprintf("%s and %d more, up to %s, are", paths[0], len(paths)-1, filepath.Base(paths[len(paths)-1]))
}

// upTo returns the archives that begin at a height or below.
func upTo(files []archive.File, height uint64) []archive.File {
	return slices.DeleteFunc(slices.Clone(files), func(f archive.File) bool { return f.First > height })
}

func paths(files []archive.File) (paths []string) {
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	return paths
}

// chainWarnings returns a warning if a ledger cannot begin with the blocks of a backup, which ends at a height: see
// archive.ImportOptions.SkipEarlier.
func chainWarnings(g *genesis.Genesis, files []archive.File, height uint64) ([]string, error) {
	if len(files) == 0 || files[0].First == 1 {
		return nil, nil
	}
	f, err := os.Open(files[0].Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := archive.NewReader(f)
	var before *chain.State
	if err == nil {
		before, err = r.Begin(chain.AtGenesis(g))
	}
	if err != nil {
		return nil, errkind.Invalidf("%s: %w", f.Name(), err)
	}
	count, lifetime := height+1-r.First, before.LongestLifetime()
	if count >= lifetime {
		return nil, nil
	}
	return []string{fmt.Sprintf("the backup has %d blocks from height %d on, and a peer needs the last %d (max_lifetime): the chain is not restored from it, so the peer will fetch it from other peers", count, r.First, lifetime)}, nil
}
