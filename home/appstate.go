package home

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/statesync"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
)

// hasApplication reports whether the peer has run an application, which may have been given as a flag.
func (b *backup) hasApplication() bool {
	return homefile.Exists(b.peer.Dir, homefile.Results) || homefile.Exists(b.peer.Dir, homefile.Snapshots)
}

// takesSnapshots reports whether the operator relies on snapshots to save the state. Others copy the state themselves. The setting
// may have been given as a flag, so stored snapshots count too.
func (b *backup) takesSnapshots() bool {
	return b.peer.SnapshotInterval > 0 || len(snapshotNames(b.peer.Dir)) > 0
}

// stateWarnings returns a warning if the peer has an application, and the backup has neither a snapshot nor all blocks for a replay.
func (m manifest) stateWarnings() []string {
	if !m.Application || m.First <= 1 || m.Snapshot != "" {
		return nil
	}
	return []string{fmt.Sprintf("the backup cannot rebuild the application's state, since its blocks begin at height %d, "+
		"and it has no snapshot: keep a copy of that state, and do not reset the application after a restore", m.First)}
}

// snapshotSearch is the outcome of the search for a backup's snapshot.
type snapshotSearch struct {
	damage   error // of the peer's snapshots
	isMissed bool  // the peer has certified snapshots, but they are too new for the backup's blocks, or incomplete
}

// isInconclusive reports whether a rotation of the peer's snapshots may have disturbed the search.
func (s snapshotSearch) isInconclusive() bool { return s.damage != nil || s.isMissed }

// addSnapshot saves the peer's newest certified snapshot from which the blocks continue, and names it in the manifest.
func (b *backup) addSnapshot(ctx context.Context, m *manifest, blocks archivedChain) error {
	store, damage := openSnapshots(b.peer.Dir)
	b.search.damage = damage
	candidates := slices.DeleteFunc(store.All(), func(s *snapshots.Snapshot) bool { return s.Signed().At == 0 })

	for _, s := range b.preferReadable(candidates) {
		path := snapshotPath(b.peer.Dir, s.Height(), s.Hash.String())
		switch err := b.saveSnapshot(ctx, s, blocks); {
		case err == nil:
			m.SnapshotHeight, m.Snapshot = s.Height(), s.Hash.String()
			b.search.isMissed = false
			return nil
		case errors.Is(err, errBelowBlocks), errors.Is(err, errOtherBranch):
		case errors.Is(err, errAboveBlocks):
			b.search.isMissed = true
		case errors.Is(err, ErrInvalid) && errors.Is(err, fs.ErrNotExist): // the peer may be downloading it
			b.search.isMissed = true
			b.warnings = append(b.warnings, "the snapshot "+path+" lacks chunks, and is left out")
		case errors.Is(err, errUncertified):
			b.search.damage = errors.Join(b.search.damage, fmt.Errorf("the snapshot %s is invalid: %w", path, err))
		case errors.Is(err, ErrInvalid):
			b.search.damage = errors.Join(b.search.damage, err)
		default:
			return err
		}
	}
	return b.keepLastSnapshot(ctx, m, blocks)
}

// preferReadable returns the snapshots that the backup may take. After a failed restore, an untried one replaces neither the
// snapshot that has worked nor that of the last backup.
func (b *backup) preferReadable(candidates []*snapshots.Snapshot) []*snapshots.Snapshot {
	readable, hasFailed := statesync.KnownReadable(filepath.Join(b.peer.Dir, homefile.Snapshots, homefile.Unreadable))
	if !hasFailed {
		return candidates
	}
	b.warnings = append(b.warnings, "a restore has failed at this peer, so its newer snapshots may be unreadable: see peer status")

	for _, s := range candidates {
		if s.Hash.String() == readable {
			return []*snapshots.Snapshot{s}
		}
	}
	if b.last != nil && b.last.Snapshot != "" {
		return nil
	}
	return candidates
}

// saveSnapshot copies one of the peer's snapshots, unless the backup has an intact copy.
func (b *backup) saveSnapshot(ctx context.Context, s *snapshots.Snapshot, blocks archivedChain) error {
	if err := blocks.check(s); err != nil {
		return err
	}
	_, fault := blocks.verifySnapshot(ctx, b.dir, s.Height(), s.Hash.String())
	if !errors.Is(fault, ErrInvalid) {
		return fault
	}

	if err := copySnapshot(ctx, s, b.dir, b.out); err != nil {
		return err
	}
	if b.last != nil && b.last.Snapshot == s.Hash.String() {
		b.warnings = append(b.warnings, fault.Error()+": the snapshot is written again")
	}
	return nil
}

// keepLastSnapshot keeps the snapshot of the last backup while the peer has none, since it may be the only copy of the state.
func (b *backup) keepLastSnapshot(ctx context.Context, m *manifest, blocks archivedChain) error {
	last := b.last
	if last == nil || last.Snapshot == "" {
		return nil
	}

	_, err := blocks.verifySnapshot(ctx, b.dir, last.SnapshotHeight, last.Snapshot)
	if errors.Is(err, ErrInvalid) {
		b.warnings = append(b.warnings, err.Error()+", and the peer has no other")
		return nil
	}
	if err != nil {
		return err
	}

	m.SnapshotHeight, m.Snapshot = last.SnapshotHeight, last.Snapshot
	b.warnings = append(b.warnings, fmt.Sprintf("%s is missing or has no usable snapshot, so the backup keeps that of height %d",
		filepath.Join(b.peer.Dir, homefile.Snapshots), last.SnapshotHeight))
	return nil
}

// snapshotError returns an error if the search has met a damaged snapshot in the home.
func (b *backup) snapshotError() error {
	if b.search.damage == nil {
		return nil
	}
	return errkind.Invalidf("%v. All else is saved in %s. Stop the peer, and set that snapshot aside with peer reset snapshots/NAME", b.search.damage, b.dir)
}

// removeUnlistedSnapshots deletes the snapshots that home.tar does not name: the last one, or that of a run which has failed.
func (b *backup) removeUnlistedSnapshots() error {
	if !homefile.Exists(b.dir, homefile.Snapshots) {
		return nil
	}
	t, err := openTar(b.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer t.close()

	store, _ := openSnapshots(b.dir)
	err = store.RemoveLeftovers()
	for _, s := range store.All() {
		if s.Hash.String() != t.manifest.Snapshot {
			err = errors.Join(err, store.Remove(s))
		}
	}
	if last := b.last; last != nil && last.Snapshot != t.manifest.Snapshot { // the store omits it if it is damaged
		err = errors.Join(err, os.RemoveAll(snapshotPath(b.dir, last.SnapshotHeight, last.Snapshot)))
	}
	return err
}
