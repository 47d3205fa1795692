//go:build unix

package ledger

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/internal/files/homefile"
)

// lockFileName is the name of the file that a process locks while it has a ledger open. Badger locks only the directory. On
// a network file system (NFS), the lock of a directory excludes only processes on the same machine, but the lock of a file
// excludes processes on all machines. The file remains after Close. It names the process that opened the ledger last.
const lockFileName = homefile.LedgerLock

// lockLedger acquires a shared or exclusive lock of a ledger. The error matches ErrHeld if another process has a conflicting
// lock.
func lockLedger(dir string, shared bool, log *slog.Logger) (release func() error, err error) {
	unlockFile, err := lockFile(dir, shared, log)
	if err != nil {
		return nil, err
	}
	unlockDirectory, err := lockDirectories(dir, shared)
	if err != nil {
		return nil, errors.Join(err, unlockFile())
	}
	return func() error { return errors.Join(unlockDirectory(), unlockFile()) }, nil
}

// lockDirectory locks the directory. Badger acquires the same lock when it opens a database.
func lockDirectory(dir string, shared bool) (release func() error, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("opening ledger directory: %w", err)
	}
	switch err := tryFlock(int(d.Fd()), shared); {
	case errors.Is(err, syscall.EWOULDBLOCK):
		return nil, errors.Join(heldError(dir, ""), d.Close())
	case err != nil:
		return nil, errors.Join(fmt.Errorf("locking ledger directory %s: %w", dir, err), d.Close())
	}
	return d.Close, nil // closing the directory releases the lock
}

// lockFile locks the lock file. For an exclusive lock it opens the file for writing, and creates the file if it does not
// exist. For a shared lock it does not create the file: if the file does not exist, no process has an exclusive lock.
func lockFile(dir string, shared bool, log *slog.Logger) (release func() error, err error) {
	path, flags := filepath.Join(dir, lockFileName), os.O_RDWR|os.O_CREATE
	if shared {
		flags = os.O_RDONLY
	}
	var fd int // not an os.File, since the garbage collector could close it: if Close fails, the ledger must stay locked
	err = retryInterrupted(func() (err error) { fd, err = syscall.Open(path, flags|syscall.O_CLOEXEC, 0o600); return err })
	if shared && errors.Is(err, fs.ErrNotExist) {
		return releaseNothing, nil
	}
	if err != nil {
		return nil, corruptError(dir, &fs.PathError{Op: "open", Path: path, Err: err})
	}
	release = func() error { return syscall.Close(fd) } // closing the file releases the lock
	switch err := tryFlock(fd, shared); {
	case errors.Is(err, syscall.EWOULDBLOCK):
		return nil, errors.Join(heldError(dir, lastOwner(path)), release())
	case errors.Is(err, syscall.ENOLCK), errors.Is(err, syscall.ENOSYS), errors.Is(err, syscall.EOPNOTSUPP):
		log.Warn("the ledger's file system keeps no locks", "dir", dir, "err", err)
	case err != nil:
		return nil, errors.Join(fmt.Errorf("locking %s: %w", path, err), release())
	}
	if !shared { // name this process in the file, for the error messages of other processes; ignore errors, for example of a full disk
		host, _ := os.Hostname()
		text := fmt.Appendf(nil, "process %d on host %s\n", os.Getpid(), host)
		if syscall.Ftruncate(fd, 0) == nil {
			syscall.Pwrite(fd, text, 0)
		}
	}
	return release, nil
}

// lastOwner returns the content of the lock file, which names the process that opened the ledger last. It returns "" if the
// file cannot be read.
func lastOwner(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

func tryFlock(fd int, shared bool) error {
	operation := syscall.LOCK_EX
	if shared {
		operation = syscall.LOCK_SH
	}
	return retryInterrupted(func() error { return flock(fd, operation|syscall.LOCK_NB) })
}

var flock = syscall.Flock // replaced in tests

// retryInterrupted repeats a system call while signals interrupt it, as package os does. This is necessary because the Go
// runtime sends signals to its own threads.
func retryInterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
