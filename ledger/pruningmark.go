package ledger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/durable"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
)

// pruningSuffix marks the empty file of step 2 in fulldisk.go, whose name has the height.
const pruningSuffix = ".pruning"

// A full XFS can neither create nor rename a file, but it can extend one by a hole. There the length of an existing file has the height:
// statsSize + height × statsStep + statsTag. That file has Badger's statistics for a garbage collection which the ledger never runs. Badger
// ignores the zeros at its end.
const (
	statsName = "DISCARD"
	statsSize = 1 << 20
	statsStep = 1 << 10
	statsTag  = 777 // tells a height from the lengths that Badger or an accident gives the file
)

// recordPruning durably records that the bodies below a height are being deleted.
func (d *directory) recordPruning(base uint64) error {
	err := durable.Replace(filepath.Join(d.dir, spanName(base)+pruningSuffix), nil, 0o600)
	isFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	if !isFull {
		return err
	}

	recorded, err := d.pruningBelow() // by an attempt that was interrupted
	if err == nil {
		err = d.resizeStats(statsSize + int64(max(base, recorded))*statsStep + statsTag)
	}
	if err != nil {
		return fmt.Errorf("%w; old blocks cannot be deleted either: %v", d.lacksSpace, err)
	}
	return nil
}

// pruningBelow returns the height that recordPruning has recorded, or 0.
func (d *directory) pruningBelow() (uint64, error) {
	base, err := d.heightInStats()
	if err != nil {
		return 0, err
	}

	paths, err := dirglob.Match(d.dir, "*"+pruningSuffix)
	for _, path := range paths {
		if height, ok := parseSpanName(strings.TrimSuffix(filepath.Base(path), pruningSuffix)); ok {
			base = max(base, height)
		}
	}
	return base, err
}

// forgetPruning removes the record. A backfill may fetch these blocks again, so it must not return after a crash.
func (d *directory) forgetPruning() error {
	height, err := d.heightInStats()
	if height > 0 {
		err = d.resizeStats(statsSize)
	}
	if err != nil {
		return err
	}

	if err := removeMatching(d.dir, "*"+pruningSuffix); err != nil {
		return err
	}
	return durable.SyncDir(d.dir)
}

// heightInStats returns the height in the length of Badger's statistics, or 0.
func (d *directory) heightInStats() (uint64, error) {
	info, err := os.Stat(filepath.Join(d.dir, statsName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}

	extra := info.Size() - statsSize
	if extra < 0 || extra%statsStep != statsTag {
		return 0, nil
	}
	return uint64(extra / statsStep), nil
}

func (d *directory) resizeStats(size int64) error {
	f, err := diskwatch.OpenFile(filepath.Join(d.dir, statsName), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Sync(), f.Close())
}
