package home

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"grapevine/internal/files/homefile"
)

// maxAttempts limits how often a backup begins, if the running peer deletes what it was about to copy.
const maxAttempts = 5

// collectSteadily calls collect, and again if the peer has pruned its blocks or rotated its snapshots in the meantime.
func (b *backup) collectSteadily(ctx context.Context) (manifest, error) {
	start := *b
	for attempt := 1; ; attempt++ {
		before := snapshotNames(b.peer.Dir)
		m, err := b.collect(ctx)

		hasPruned := err != nil && b.hasPruned(ctx)
		hasRotated := err == nil && b.search.isInconclusive() && !slices.Equal(before, snapshotNames(b.peer.Dir))
		if attempt == maxAttempts || !hasPruned && !hasRotated {
			return m, err
		}

		if hasPruned && b.last == nil { // a gap would follow these archives
			if err := b.removeAdded(); err != nil {
				return m, err
			}
		}
		if err := os.RemoveAll(b.copyDir()); err != nil {
			return m, err
		}
		start.added = b.added
		*b = start
	}
}

// hasPruned reports whether the peer has deleted blocks since this attempt began.
func (b *backup) hasPruned(ctx context.Context) bool {
	_, base, _, err := b.options.Chain.Extent(ctx)
	return err == nil && b.base > 0 && base > b.base
}

func snapshotNames(home string) []string { return entryNames(filepath.Join(home, homefile.Snapshots)) }

// entryNames returns the names in a directory. Whoever uses the directory next reports an error.
func entryNames(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}
