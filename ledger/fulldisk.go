package ledger

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"grapevine/chain"
	"grapevine/internal/files/diskwatch"
)

// Badger needs some space to open a store for writing, and pruning has to write: it carries the closing blocks. So without that space,
// pruning takes these steps:
//
//  1. The stores that Badger would write to are opened as copies in the temporary directory. The ledger then chooses its new base.
//  2. A file records that height: see pruningmark.go.
//  3. The files below it are deleted, except those with closing blocks.
//  4. The store is opened for writing, and pruning goes on as usual. After a crash, the next Open does that.

// errNoSpace is matched if the disk has too little free space.
var errNoSpace = errors.New("make room and start again")

// MakeRoom prunes the ledger if the disk has no room for a block, and returns an error if that does not suffice. Only then does it
// call before, for the argument of Prune. No write may overlap it.
func (l *Ledger) MakeRoom(before func() uint64) error {
	// Closing has freed the reservations in both logs, which the first commit takes again.
	newest := l.db.newestOnDisk()
	if newest == nil || newest.lacksSpace == nil && newest.checkFree(newest.commitSpace+2*reserveStep) == nil {
		return nil
	}

	needed, oldBase := before(), l.Base()
	if newest.lacksSpace != nil {
		if err := l.pruneWithoutSpace(needed); err != nil {
			return err
		}
	}
	if err := l.withSmallCommits(func() error { return l.Prune(time.Now(), needed) }); err != nil {
		return err
	}
	if l.Base() > oldBase {
		awaitFreed(l.db.name, commitSpace(l.State().Rules().Limits))
	}

	if err := l.db.newestOnDisk().checkSpace(); err != nil {
		return fmt.Errorf("opening ledger: %w", err)
	}
	return nil
}

// freeingTime is the longest wait for the space of deleted files (a guess).
const freeingTime = 5 * time.Second

// awaitFreed waits until so many bytes are free after a deletion, or until freeingTime is over. Btrfs frees the space when it is
// synced, and XFS in the background, for which no call waits.
func awaitFreed(dir string, needed uint64) {
	syncVolume(dir)

	for deadline := time.Now().Add(freeingTime); time.Now().Before(deadline); time.Sleep(freeingTime / 100) {
		if free, err := freeSpace(dir); err != nil || free >= needed {
			return
		}
	}
}

// newestOnDisk returns the store of the newest span, or nil if the ledger is in memory.
func (d *database) newestOnDisk() *badgerStore {
	s, _ := d.spans.newest().store.(*badgerStore)
	return s
}

// withSmallCommits calls prune, which makes only small commits, and so needs less free space than a block.
func (l *Ledger) withSmallCommits(prune func() error) error {
	newest := l.db.newestOnDisk()
	forBlocks := newest.commitSpace
	defer func() { newest.commitSpace = forBlocks }()

	newest.commitSpace = newest.closeSpace
	return prune()
}

// openFullDirectory returns a function like openDirectory that begins with step 1. The argument is the error of an attempt without it.
func openFullDirectory(lacksSpace error) func(Config) (storage, error) {
	return func(cfg Config) (storage, error) {
		d, err := openDirectory(cfg)
		if err == nil {
			d.(*directory).lacksSpace = lacksSpace
		}
		return d, err
	}
}

// openWithoutSpace is step 1.
func (d *directory) openWithoutSpace(dir string, rules *chain.Rules, logger *slog.Logger) (*badgerStore, error) {
	s, err := openCopy(dir, rules, logger, releaseNothing)
	if err != nil {
		return nil, fmt.Errorf("%w; old blocks cannot be deleted either: %v", d.lacksSpace, err)
	}

	s.lacksSpace = d.lacksSpace
	return s, nil
}

// pruneWithoutSpace takes steps 2 to 4.
func (l *Ledger) pruneWithoutSpace(before uint64) error {
	d, keep := l.db.storage.(*directory), l.Keep()
	if keep == (Keep{}) {
		return d.lacksSpace
	}

	base, err := l.nextBase(keep, time.Now(), before)
	if err != nil {
		return err
	}
	if base <= l.Base() {
		return d.lacksSpace
	}
	l.prepareDeletion(base, keep)
	if err := d.recordPruning(base); err != nil {
		return err
	}

	// The space of a file is not free while Badger has it mapped. A read would open its store again.
	l.warmUp.stop()
	for _, s := range l.db.spans.list() {
		if err := s.close(nil); err != nil {
			return err
		}
	}
	if err := d.removeBodies(base, l.State().ChangedAt()); err != nil {
		return err
	}
	awaitFreed(d.dir, commitSpace(l.State().Rules().Limits))

	d.lacksSpace = nil
	if err := l.db.spans.newest().openStore(); err != nil {
		return err
	}
	if err := l.db.resize(); err != nil {
		return err
	}
	return l.finishPruning()
}

// removeBodies deletes the files that only have bodies below base, except those in the newest span that may have a closing block.
// No store may be open.
func (d *directory) removeBodies(base uint64, closing []uint64) error {
	firsts, _, err := d.list()
	if err != nil {
		return err
	}
	newest := firsts[len(firsts)-1] // it carries the closing blocks of all earlier spans

	for _, first := range firsts {
		files, err := d.prunedFiles(firsts, first, base)
		if err != nil {
			return err
		}

		for i, f := range files {
			from, end := possibleHeights(files, i, base)
			isInFile := func(height uint64) bool { return from <= height && height < end }
			if first == newest && slices.ContainsFunc(closing, isInFile) {
				continue
			}

			d.values.forget(f.path)
			if err := diskwatch.Remove(f.path); err != nil {
				return err
			}
		}
	}
	return nil
}

// possibleHeights returns the heights whose bodies one of a store's files may have. All these files end below base.
func possibleHeights(files []valueFile, i int, base uint64) (from, end uint64) {
	for _, f := range files[:i+1] {
		from = max(from, f.first)
	}
	for _, f := range files[i+1:] {
		if f.first > 0 {
			return from, f.first
		}
	}
	return from, base
}

// finishPruning is step 4. It does nothing unless step 2 has been taken, and the store can be written to.
func (l *Ledger) finishPruning() error {
	newest := l.db.newestOnDisk()
	if newest == nil || newest.lacksSpace != nil {
		return nil
	}
	d := l.db.storage.(*directory)
	base, err := d.pruningBelow()
	if err != nil || base == 0 {
		return err
	}

	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	if err := l.withSmallCommits(func() error { return l.carryClosing(base) }); err != nil {
		return err
	}
	if err := l.db.deleteBelow(max(base, l.Base())); err != nil {
		return err
	}

	return d.forgetPruning()
}

// checkNotPruning returns an error between steps 2 and 4, when a reader would take the deleted blocks for damage.
func (d *directory) checkNotPruning() error {
	base, err := d.pruningBelow()
	if err == nil && base > 0 {
		return fmt.Errorf("ledger %s: the deletion of the blocks below height %d was interrupted: start the peer, which completes it", d.dir, base)
	}
	return err
}
