//go:build linux

package ledger

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"grapevine/genesis"
)

// A system call that a signal interrupts is repeated, and not taken for a full disk or a locked ledger.
func TestInterruptedSystemCalls(t *testing.T) {
	defer func() { flock, fallocate, statfs = syscall.Flock, syscall.Fallocate, syscall.Statfs }()
	interrupted := map[string]int{}
	first := func(call string) bool { // of two in a row
		interrupted[call]++
		return interrupted[call]%3 != 0
	}
	flock = func(fd, how int) error {
		if first("flock") {
			return syscall.EINTR
		}
		return syscall.Flock(fd, how)
	}
	fallocate = func(fd int, mode uint32, from, bytes int64) error {
		if first("fallocate") {
			return syscall.EINTR
		}
		return syscall.Fallocate(fd, mode, from, bytes)
	}
	statfs = func(path string, s *syscall.Statfs_t) error {
		if first("statfs") {
			return syscall.EINTR
		}
		return syscall.Statfs(path, s)
	}
	c := newChain(t, genesis.Limits{})
	l := c.open(t.TempDir())
	c.append(l, c.next(2, 1000))
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	for _, call := range []string{"flock", "fallocate", "statfs"} {
		if interrupted[call] < 3 {
			t.Errorf("%s was called %d times", call, interrupted[call])
		}
	}
}

// The error of a full disk or quota says to make room, and other errors do not.
func TestSpaceThatCannotBeReserved(t *testing.T) {
	defer func() { fallocate = syscall.Fallocate }()
	for errno, want := range map[syscall.Errno]string{syscall.ENOSPC: "make room on the disk", syscall.EDQUOT: "make room in the quota", syscall.EIO: "look at the system's log"} {
		fallocate = syscall.Fallocate
		c := newChain(t, genesis.Limits{})
		l := c.open(t.TempDir())
		badgerOf(l).reservations = reservations{} // so the next block reserves space
		fallocate = func(int, uint32, int64, int64) error { return errno }
		if err := l.Append(c.next(2, 1000)); !errors.Is(err, ErrFailed) || !strings.Contains(err.Error(), want) || strings.Count(err.Error(), "make room") != strings.Count(want, "make room") {
			t.Errorf("%v: %v, want %q", errno, err, want)
		}
	}
}

// Free blocks are counted in the file system's fragment size, not in its preferred I/O size.
func TestFreeSpaceInTheFileSystemsUnits(t *testing.T) {
	defer func() { statfs = syscall.Statfs }()
	for _, c := range []struct {
		s    syscall.Statfs_t
		want uint64
	}{
		{syscall.Statfs_t{Bavail: 1000, Bsize: 1 << 20, Frsize: 4096}, 4096_000},
		{syscall.Statfs_t{Bavail: 1000, Bsize: 512, Frsize: 4096}, 4096_000},
		{syscall.Statfs_t{Bavail: 1000, Bsize: 4096}, 4096_000},
	} {
		statfs = func(_ string, s *syscall.Statfs_t) error { *s = c.s; return nil }
		if got, err := freeSpace("somewhere"); got != c.want || err != nil {
			t.Errorf("%+v: %d bytes, %v; want %d", c.s, got, err, c.want)
		}
	}
}

func TestFileSystemThatNeverReportsFreeInodes(t *testing.T) {
	defer func() { statfs = syscall.Statfs }()
	statfs = func(path string, s *syscall.Statfs_t) error {
		err := syscall.Statfs(path, s)
		s.Files, s.Ffree = 1038, 0
		return err
	}

	c, dir := newChain(t, genesis.Limits{}), t.TempDir()
	l := c.open(dir)
	c.append(l, c.next(2, 1000))
	if free, needed, err := DiskSpace(dir, c.genesis.BlockLimits()); err != nil || free < needed {
		t.Errorf("%d bytes are free, and %d needed: %v", free, needed, err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}
