// Package homelock shows whether a peer runs in a home, whatever has happened to the files in it.
//
// This package is for contributors.
//
// It locks the directory itself. That excludes no second peer, and not every file system supports it, so the ledger has its own lock.
package homelock

import (
	"errors"
	"os"
	"syscall"
)

// Hold marks a home as in use, until release is called or the process ends.
func Hold(dir string) (release func() error, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	syscall.Flock(int(d.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) // after an error, the ledger's lock remains
	return d.Close, nil
}

// IsHeld reports whether a home is known to be in use.
func IsHeld(dir string) bool {
	d, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer d.Close()

	err = syscall.Flock(int(d.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	return errors.Is(err, syscall.EWOULDBLOCK)
}
