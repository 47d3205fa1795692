package ledger

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// firstHole returns the offset of the first hole in a sparse file. If there is no hole, or if the file
// system does not support SEEK_HOLE, it returns the size of the file.
func firstHole(f *os.File) int64 {
	const seekHole = 4 // SEEK_HOLE
	at, err := f.Seek(0, seekHole)
	if err != nil {
		at, _ = f.Seek(0, io.SeekEnd)
	}
	return at
}

// preallocate allocates disk space for a part of a file. It does not change the size of the file.
func preallocate(f *os.File, from, bytes int64) error {
	const keepSize = 1 // FALLOC_FL_KEEP_SIZE
	err := retryInterrupted(func() error { return fallocate(int(f.Fd()), keepSize, from, bytes) })
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		return nil // without preallocation, a full disk is detected only when Badger writes
	}
	return err
}

// punchHole frees the disk space of a part of a file, which then contains zeros. The size of the file does not change.
func punchHole(f *os.File, from, bytes int64) error {
	const punch = 1 | 2 // FALLOC_FL_KEEP_SIZE and FALLOC_FL_PUNCH_HOLE
	err := retryInterrupted(func() error { return fallocate(int(f.Fd()), punch, from, bytes) })
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		return errNoHoles
	}
	return err
}

var fallocate = syscall.Fallocate // replaced in tests
