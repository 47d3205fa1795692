// Package outdir writes the files of a backup, an export or a restored home: one process at a time, each file completely or not at all,
// and for the user of the peer also if root writes them.
//
// This package is for contributors.
package outdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
)

// Steps carries out each change of the disk. Only tests set it, to simulate a failure or a crash.
var Steps durable.Steps

// Dir is a locked directory.
type Dir struct {
	owner Owner
	lock  *os.File
}

// LockName returns the name of the file that exists while an operation has a directory open, or after it was killed.
func LockName(operation string) string { return "." + operation + ".lock" }

// Open locks a directory for an operation, such as "backup". If the directory does not exist, Open creates it with the mode. All that
// is created belongs to owner. The error matches errkind.ErrRefused if the same operation has the directory open already.
func Open(path string, mode fs.FileMode, owner Owner, operation string) (*Dir, error) {
	d := &Dir{owner: owner}
	if err := d.MkdirAll(path, mode); err != nil {
		return nil, err
	}
	var err error
	d.lock, err = lockFile(filepath.Join(path, LockName(operation)))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errkind.Refusedf("another %s is writing to %s: wait until it has ended", operation, path)
	}
	if err != nil {
		return nil, err
	}
	if err := d.Give(d.lock.Name()); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// lockFile creates and locks a file. The lock of a directory would not exclude other machines on a network file system.
func lockFile(path string) (*os.File, error) {
	for {
		f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
		if err != nil {
			return nil, err
		}
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		keepsNoLocks := errors.Is(err, syscall.ENOLCK) || errors.Is(err, errors.ErrUnsupported)
		if err != nil && !keepsNoLocks {
			return nil, errors.Join(fmt.Errorf("locking %s: %w", path, err), f.Close())
		}
		locked, err := f.Stat()
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		named, err := os.Lstat(path)
		if err == nil && os.SameFile(locked, named) {
			return f, nil
		}
		f.Close() // the last holder has deleted the file meanwhile
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
}

// Close unlocks the directory.
func (d *Dir) Close() error { return errors.Join(os.Remove(d.lock.Name()), d.lock.Close()) }

// Give gives a file to the owner, unless its file system has no owners or does not let root choose them.
func (d *Dir) Give(path string) error {
	err := d.owner.Give(path)
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// MkdirAll creates a directory and its missing parents, and gives them to the owner.
func (d *Dir) MkdirAll(path string, mode fs.FileMode) error {
	path = filepath.Clean(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(path) == path {
		return Steps.MkdirAll(path, mode)
	}
	if err := d.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := Steps.MkdirAll(path, mode); err != nil {
		return err
	}
	return d.Give(path)
}

// Write writes a file, or replaces it. If it fails, no temporary file remains.
func (d *Dir) Write(path string, mode fs.FileMode, fill func(io.Writer) error) error {
	temporary := path + durable.Unfinished
	if err := removeIfExists(temporary); err != nil { // it may have another mode or owner
		return err
	}
	f, err := Steps.OpenFilled(path, func(w io.Writer) error {
		if err := d.Give(temporary); err != nil {
			return err
		}
		return fill(w)
	}, mode)
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, errors.Join(err, removeIfExists(temporary)))
	}
	return f.Close()
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// CheckOutsideHomes returns an error if a directory, which need not exist, is the home of a peer or lies in one.
func CheckOutsideHomes(path string) error {
	dir, err := diskwatch.Abs(path)
	if err != nil {
		return err
	}
	for isTarget := true; ; dir, isTarget = filepath.Dir(dir), false {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			dir = resolved
		}
		has := func(name string) bool {
			_, err := os.Lstat(filepath.Join(dir, name))
			return err == nil
		}
		if has(homefile.Owner) && has(homefile.Ledger) || has(homefile.Key) && (isTarget || has(homefile.Genesis)) {
			if isTarget {
				return errkind.Refusedf("%s is the home of a peer, and nothing was written: name a directory outside all homes", path)
			}
			return errkind.Refusedf("%s is in %s, the home of a peer, and nothing was written: name a directory outside all homes", path, dir)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

// GiveAll is like Give, for a directory with all that it contains.
func (d *Dir) GiveAll(path string) error { return walk(path, d.Give) }
