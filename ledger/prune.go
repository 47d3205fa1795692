package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/chain"
)

// SetKeep sets how much of the chain Prune keeps. At first, it is everything.
func (l *Ledger) SetKeep(k Keep) { l.keep.Store(&k) }

// Keep returns how much of the chain Prune keeps.
func (l *Ledger) Keep() Keep { return *l.keep.Load() }

// Retain makes the ledger keep the blocks from a height on, whatever Keep says: Prune deletes none of them, BackfillFrom asks for those
// that are missing, and a ledger with blocks skips none of them. Zero, as at first, retains nothing.
func (l *Ledger) Retain(from uint64) { l.retained.Store(from) }

// sizeMaxAge is how old the result of DiskBytes may be. Reading the sizes takes 50 ms for a ledger of 1 TiB, which has 16,000 files.
const sizeMaxAge = time.Second

// diskSize is the space that a ledger took at a time.
type diskSize struct {
	at    time.Time
	bytes int64
}

// DiskBytes returns the disk space that the ledger takes, without holes in its files. In memory, it is the size of all keys and values. If
// the space cannot be read, it returns 0. The result can be a second old, but never older than the last call of Prune.
func (l *Ledger) DiskBytes() int64 {
	now := time.Now()
	if last := l.diskSize.Load(); last != nil && now.Sub(last.at) < sizeMaxAge {
		return last.bytes
	}
	total, err := l.db.storage.bytes()
	if err != nil {
		return 0
	}
	l.diskSize.Store(&diskSize{now, total})
	return total
}

// Prune deletes the blocks that the ledger need not keep: see SetKeep. It deletes no block at or above the height before. The other
// conditions are:
//
//   - The tip, closing blocks, and the transaction IDs that the next blocks must not contain again always remain. Other peers can
//     get these IDs: see TxLists.
//   - Blocks are deleted by whole files, and their index by whole spans. A file ends after 64 MiB, and with each day (UTC) of the
//     blocks' times. So a busy ledger takes at least the space of two full files and of the indexes of two spans.
//   - If the file system punches no holes, the space of blocks is free after the next start, or when their span is deleted.
//
// Commits do not wait for Prune, except once for the first block that is pruned, and once for each closing block.
func (l *Ledger) Prune(now time.Time, before uint64) error {
	return l.PruneTo(*l.keep.Load(), now, before)
}

// PruneTo is like Prune, but deletes what keep does not keep.
func (l *Ledger) PruneTo(keep Keep, now time.Time, before uint64) error {
	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	if l.db.isClosed() {
		return ErrClosed
	}
	if keep == (Keep{}) {
		return nil
	}

	base, err := l.nextBase(keep, now, before)
	if err != nil {
		return err
	}
	if base > l.Base() {
		if err := l.carryClosing(base); err != nil { // before the lists, which may take its space
			return err
		}
		l.prepareDeletion(base, keep)
		if err := l.db.deleteBelow(base); err != nil {
			return err
		}
	}

	isUnneeded := func(all []*span) bool { return l.isRemovable(all, l.Base()) }
	if err := errors.Join(l.db.removeSpans(isUnneeded), l.removeLists()); err != nil {
		return err
	}
	l.diskSize.Store(nil)
	return l.db.closeOldSpans() // last, since closing a store takes disk space
}

// nextBase returns the height below which PruneTo deletes the blocks. It returns 0 if there are none to delete.
func (l *Ledger) nextBase(keep Keep, now time.Time, before uint64) (uint64, error) {
	if from := l.retained.Load(); from > 0 {
		before = min(before, from)
	}
	cuts, size, err := l.cuts(min(before, l.Tip().Height))
	if err != nil {
		return 0, err
	}
	return l.chooseBase(cuts, keep, size-keep.Bytes, now)
}

// prepareDeletion keeps the transaction IDs of the blocks below a height, and logs that these blocks go.
func (l *Ledger) prepareDeletion(base uint64, keep Keep) {
	if err := l.keepLists(base); err != nil { // a full disk must not prevent pruning
		l.log.Warn("the transaction IDs of deleted blocks are not kept for other peers", "below_height", base, "err", err)
	}
	l.log.Info("deleting old blocks", "from_height", l.Base(), "to_height", base-1, "keep", keep)
}

// deleteBelow deletes the bodies below a height, whose closing blocks the ledger must carry. The caller must hold Ledger.pruneLock.
func (d *database) deleteBelow(base uint64) error {
	d.base.Store(base) // reads that are under way look at it before they report damage
	return d.storage.deleteBodies(base)
}

// WhyKept explains to an operator why PruneTo has not deleted the oldest block.
func (l *Ledger) WhyKept(keep Keep, now time.Time) (string, error) {
	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	if l.db.isClosed() {
		return "", ErrClosed
	}

	base, tip := l.Base(), l.Tip().Height
	if base > tip {
		return "the ledger has no blocks", nil
	}
	cuts, size, err := l.cuts(tip)
	if err != nil {
		return "", err
	}

	// Would the oldest block go if it had a file of its own?
	ideal, err := l.chooseBase([]cut{{height: base + 1, frees: 1}}, keep, size-keep.Bytes, now)
	if err != nil {
		return "", err
	}
	if ideal == 0 || keep == (Keep{}) {
		return fmt.Sprintf("all blocks, from %d to %d, are within the limit (%v)", base, tip, keep), nil
	}

	possible, err := l.chooseBase(cuts, keep, size-keep.Bytes, now)
	if err != nil {
		return "", err
	}
	if possible > 0 {
		return "the application still needs the oldest blocks; they can be deleted when it has processed and released them, " +
			"by State.Durable or by retain_height (min-retain-blocks in the Cosmos SDK); " +
			"with snapshot_interval, all blocks from the older of its certified snapshots on remain: see peer status", nil
	}

	last := tip
	if len(cuts) > 0 {
		last = cuts[0].height - 1
	}
	return fmt.Sprintf("blocks %d to %d share a file, and block %[2]d has to remain; "+
		"a new file begins each day, after 64 MiB, and at each start", base, last), nil
}

// cuts returns all cuts above Base up to a height, in ascending order. It also returns the space that the ledger takes without the bodies below
// Base, whose space is not free yet if the file system punches no holes.
func (l *Ledger) cuts(highest uint64) (cuts []cut, size int64, err error) {
	if size, err = l.db.storage.bytes(); err != nil {
		return nil, 0, err
	}
	all := l.db.spans.list()
	for i, s := range all {
		ofSpan, spanSize, err := l.db.storage.cuts(s.first)
		if err != nil {
			return nil, 0, err
		}
		if i+1 < len(all) {
			end := cut{height: all[i+1].first}
			if l.isRemovable(all[i:], end.height) {
				for _, c := range ofSpan {
					spanSize -= c.frees
				}
				end.frees = spanSize
			}
			ofSpan = append(ofSpan, end)
		}
		for _, c := range ofSpan {
			if c.height <= l.Base() {
				size -= c.frees
			} else if c.height <= highest {
				cuts = append(cuts, c)
			}
		}
	}
	return cuts, size, nil
}

// isRemovable reports whether the first of the given spans can be removed if Base is at a height. The two newest spans always remain.
func (l *Ledger) isRemovable(spans []*span, base uint64) bool {
	return len(spans) > 2 && spans[1].first <= min(base, l.unexpired.Load())
}

// closeOldSpans closes the stores from which only old blocks are read, to save memory. The next read opens such a store again, in read-only
// mode.
func (d *database) closeOldSpans() error {
	all := d.spans.list()
	for _, s := range all[:max(len(all)-2, 0)] {
		if s.idle {
			continue
		}
		if err := s.close(nil); err != nil {
			return err
		}
		s.idle = true
	}
	return nil
}

// chooseBase returns the height of the last cut at which nothing is deleted that has to be kept. It returns 0 if there is none. The argument
// excess is the space by which the ledger exceeds Keep.Bytes.
func (l *Ledger) chooseBase(cuts []cut, keep Keep, excess int64, now time.Time) (base uint64, err error) {
	blocks := l.Tip().Height + 1
	for _, c := range cuts {
		mayDelete := false
		switch {
		case keep.Bytes > 0:
			mayDelete = excess > 0
			excess -= c.frees
			if c.frees == 0 {
				continue
			}
		case keep.Blocks > 0:
			mayDelete = blocks-c.height >= keep.Blocks
		default:
			newestDeleted, err := l.Header(c.height - 1)
			if err != nil {
				return 0, err
			}
			mayDelete = now.Sub(time.Unix(0, newestDeleted.TimeNano)) > keep.Age
		}
		if !mayDelete {
			break
		}
		base = c.height
	}
	return base, nil
}

// carryClosing makes the newest span carry its closing blocks below a height, whose bodies are about to be deleted. It also makes earlier
// software refuse the ledger.
func (l *Ledger) carryClosing(base uint64) error {
	meta, err := l.db.get([]byte(keyMeta))
	if err != nil {
		return err
	}
	isCarried := func(height uint64) bool { return height < max(l.Base(), l.db.spans.newest().first) || height >= base }
	heights := slices.DeleteFunc(l.State().ChangedAt(), isCarried)
	if version, _, _ := decodeMeta(meta); version == spansVersion && len(heights) == 0 {
		return nil
	}
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()
	if l.db.isClosed() {
		return ErrClosed
	}
	if l.failed != nil {
		return l.failed
	}
	err = l.raiseFormat()
	for _, height := range heights {
		if err != nil {
			break
		}
		var c chain.Sealed
		if c, err = l.closingBlock(height); err == nil {
			err = commitParts(l.db.spans, carriedWrites(c))
		}
	}
	if err != nil {
		l.failed = fmt.Errorf("carrying closing blocks: %w", err)
	}
	return err
}
