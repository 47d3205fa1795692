package ledger

import (
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// freeSpace returns the number of bytes that a process can still write to the file system of dir.
func freeSpace(dir string) (uint64, error) {
	var s syscall.Statfs_t
	if err := retryInterrupted(func() error { return statfs(dir, &s) }); err != nil {
		return 0, err
	}
	unit := s.Frsize // the unit of Bavail; Bsize is the preferred I/O size, which is larger on network file systems
	if unit == 0 {
		unit = s.Bsize // the file system does not set Frsize
	}
	return s.Bavail * uint64(unit), nil
}

var statfs = syscall.Statfs // replaced in tests

// reportedInodes returns the number of files that can still be created on the file system of dir. It returns the greatest number if
// there is no limit, or if it is unknown.
func reportedInodes(dir string) uint64 {
	var s syscall.Statfs_t
	if err := retryInterrupted(func() error { return statfs(dir, &s) }); err != nil || s.Files == 0 {
		return math.MaxUint64
	}
	return s.Ffree
}

// syncVolume syncs the file system of dir. It ignores errors: see awaitFreed.
func syncVolume(dir string) {
	if f, err := os.Open(dir); err == nil {
		unix.Syncfs(int(f.Fd()))
		f.Close()
	}
}
