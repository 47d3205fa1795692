package ledger

import (
	"math"
	"syscall"
)

// freeSpace returns the number of bytes that a process can still write to the file system of dir.
func freeSpace(dir string) (uint64, error) {
	var s syscall.Statfs_t
	if err := retryInterrupted(func() error { return syscall.Statfs(dir, &s) }); err != nil {
		return 0, err
	}
	return s.Bavail * uint64(s.Bsize), nil
}

// reportedInodes returns the number of files that can still be created on the file system of dir. It returns the greatest number if
// there is no limit, or if it is unknown.
func reportedInodes(dir string) uint64 {
	var s syscall.Statfs_t
	if err := retryInterrupted(func() error { return syscall.Statfs(dir, &s) }); err != nil || s.Files == 0 {
		return math.MaxUint64
	}
	return s.Ffree
}

// syncVolume does nothing: it is needed only on Linux.
func syncVolume(string) {}
