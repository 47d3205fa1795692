// Package durable writes files atomically: after a crash or a power failure, a file has either its complete
// old content or its complete new content.
//
// This package is for contributors, and for programs that assemble a node from its parts; most embedders need only package node.
//
// The content is written to a temporary file, which is synced and then renamed. Finally the directory is
// synced, since this makes the new name durable:
//
//	write → sync → name → sync directory
//
// Before the step "name", the file has its old content. After a crash during the last two steps, it has
// either content. So the caller must not rely on the new content before the last step has returned. If a
// step fails, the content of the file is unknown.
package durable

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"grapevine/internal/files/diskwatch"
)

// Unfinished is the suffix of the temporary files of Replace and Open. A call that fails deletes its file, but after a crash
// it may remain. The next call for the same path overwrites it.
const Unfinished = ".new"

// Steps is a function that is called for each step that changes the disk, and that has to call do. Tests use such a
// function to simulate a failure or a crash between two steps. Nil means that do is called directly.
type Steps func(step string, do func() error) error

// The steps of this package, in order.
const (
	StepWrite   = "write"
	StepSync    = "sync"
	StepName    = "name"
	StepSyncDir = "sync directory"
	StepMakeDir = "make directory" // only in MkdirAll, before StepSyncDir
)

// Do carries out a step.
func (s Steps) Do(step string, do func() error) error {
	if s == nil {
		return do()
	}
	return s(step, do)
}

// Replace writes a file. If the file exists, it is replaced. There must be no concurrent calls for the same path.
func (s Steps) Replace(path string, content []byte, mode fs.FileMode) error {
	file, err := s.Open(path, content, mode)
	if err != nil {
		return err
	}
	return file.Close()
}

// Open is like Replace, but returns the open file, so that the caller can append to it.
func (s Steps) Open(path string, content []byte, mode fs.FileMode) (*os.File, error) {
	return s.OpenFilled(path, writeAll(content), mode)
}

// OpenFilled is like Open, but calls fill to write the content. So the content need not be in memory at once.
func (s Steps) OpenFilled(path string, fill func(io.Writer) error, mode fs.FileMode) (*os.File, error) {
	file, err := diskwatch.OpenFile(path+Unfinished, os.O_CREATE|os.O_TRUNC|os.O_RDWR|noFollow, mode)
	if err != nil {
		return nil, err
	}
	if err := s.commitFile(file, path, fill, os.Rename); err != nil {
		diskwatch.Remove(file.Name()) // it may have filled the disk; after an error, the next call overwrites it
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Create writes a new file. If the file exists, Create does not change the file, and the error matches fs.ErrExist. If
// there are concurrent calls for the same path, only one of them succeeds.
//
// On a file system without hard links, such as FAT, the file is empty for a moment, and may stay so after a crash.
func (s Steps) Create(path string, content []byte, mode fs.FileMode) error {
	file, err := diskwatch.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer diskwatch.Remove(file.Name())
	if err := file.Chmod(mode); err != nil && !isUnsupported(err) { // otherwise the file system decides the mode
		return errors.Join(err, file.Close())
	}
	return errors.Join(s.commitFile(file, path, writeAll(content), nameNew), file.Close())
}

// nameNew gives a file a name that does not exist yet. Unlike os.Rename, it never replaces another file.
func nameNew(from, to string) error {
	if err := os.Link(from, to); !isUnsupported(err) {
		return err
	}

	// Without hard links, an empty file reserves the name. Not all such file systems have a rename that refuses to replace.
	reserved, err := diskwatch.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = reserved.Close(); err == nil {
		err = os.Rename(from, to)
	}
	if err != nil {
		return errors.Join(err, diskwatch.Remove(to))
	}
	return nil
}

// isUnsupported reports whether the error of a call on the caller's own file means that the file system lacks the feature. Linux has
// EPERM for that.
func isUnsupported(err error) bool {
	return errors.Is(err, syscall.EPERM) || errors.Is(err, errors.ErrUnsupported)
}

// writeAll returns a function for OpenFilled that writes the given content.
func writeAll(content []byte) func(io.Writer) error {
	return func(w io.Writer) error { _, err := w.Write(content); return err }
}

// commitFile carries out all steps for a temporary file. SetName gives the file its final name: it is os.Rename or
// nameNew.
func (s Steps) commitFile(file *os.File, path string, fill func(io.Writer) error, setName func(from, to string) error) error {
	defer diskwatch.Begin(path)()
	err := s.Do(StepWrite, func() error { return fill(file) })
	if err == nil {
		err = s.Do(StepSync, file.Sync)
	}
	if err == nil {
		err = diskwatch.Check(path) // again, since writing may have taken long
	}
	if err == nil {
		err = s.Do(StepName, func() error { return setName(file.Name(), path) })
	}
	if err == nil {
		err = s.SyncDir(filepath.Dir(path))
	}
	return err
}

// Rename durably renames a file or directory within its parent directory. Its content must already be synced.
func (s Steps) Rename(from, to string) error {
	defer diskwatch.Begin(to)()
	if err := diskwatch.Check(to); err != nil {
		return err
	}
	if err := s.Do(StepName, func() error { return os.Rename(from, to) }); err != nil {
		return err
	}
	return s.SyncDir(filepath.Dir(to))
}

// MkdirAll durably creates a directory and its missing parents. If the directory exists, MkdirAll still syncs the parent
// directory, since the process that has created the directory may have crashed before it could sync the parent.
func (s Steps) MkdirAll(dir string, mode fs.FileMode) error {
	if err := diskwatch.Check(dir); err != nil {
		return err
	}
	dir, err := diskwatch.Abs(dir)
	if err != nil {
		return err
	}
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return &fs.PathError{Op: "mkdir", Path: dir, Err: errors.New("there is a file of this name")}
	case err == nil:
		err = s.SyncDir(filepath.Dir(dir))
		// If this process cannot read the parent, or the parent is in a read-only image, somebody else has created the directory.
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS) {
			err = nil
		}
		return err
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := s.MkdirAll(filepath.Dir(dir), mode); err != nil {
		return err
	}
	err = s.Do(StepMakeDir, func() error { return os.Mkdir(dir, mode) })
	if err != nil && !errors.Is(err, fs.ErrExist) { // a concurrent call may have created the directory
		return err
	}
	return s.SyncDir(filepath.Dir(dir))
}

// SyncDir syncs a directory, which makes the names of its files durable.
func (s Steps) SyncDir(dir string) error {
	defer diskwatch.Begin(dir)()
	return s.Do(StepSyncDir, func() error {
		d, err := os.Open(dir)
		if err != nil {
			return fmt.Errorf("syncing %s: %w", dir, err)
		}
		if err := errors.Join(syncDir(d), d.Close()); err != nil {
			return fmt.Errorf("syncing %s: %w", dir, err)
		}
		return nil
	})
}

// Replace is like Steps.Replace with nil Steps.
func Replace(path string, content []byte, mode fs.FileMode) error {
	return Steps(nil).Replace(path, content, mode)
}

// Create is like Steps.Create with nil Steps.
func Create(path string, content []byte, mode fs.FileMode) error {
	return Steps(nil).Create(path, content, mode)
}

// Rename is like Steps.Rename with nil Steps.
func Rename(from, to string) error { return Steps(nil).Rename(from, to) }

// MkdirAll is like Steps.MkdirAll with nil Steps.
func MkdirAll(dir string, mode fs.FileMode) error { return Steps(nil).MkdirAll(dir, mode) }

// SyncDir is like Steps.SyncDir with nil Steps.
func SyncDir(dir string) error { return Steps(nil).SyncDir(dir) }
