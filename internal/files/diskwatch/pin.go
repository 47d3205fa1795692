package diskwatch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// ErrLost is matched once a pinned path no longer leads to the file that the node has opened.
var ErrLost = errors.New("has been deleted, moved or replaced while the node was open")

// pin is a file or directory that has to stay at its path.
type pin struct {
	path string
	info fs.FileInfo
	file *os.File // stays open, so that no new file gets the same inode number
}

// Pin makes Check fail when a file or directory, named relative to the watched one, leaves its path. It ignores a name that does
// not exist. A nil Watch pins nothing.
func (w *Watch) Pin(name string) error {
	if w == nil {
		return nil
	}
	file, err := os.Open(filepath.Join(w.dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return errors.Join(err, file.Close())
	}

	mu.Lock()
	defer mu.Unlock()
	w.pins = append(w.pins, pin{filepath.Join(w.absolute, name), info, file})
	return nil
}

// isLost is false if the disk merely fails, which the next write reports.
func (p pin) isLost() bool {
	info, err := os.Stat(p.path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	}
	return !os.SameFile(p.info, info)
}

// Check returns an error if a pinned path is lost. The error is final, since writes have been refused. A nil Watch has no error.
func (w *Watch) Check() error { return w.check() }

func (w *Watch) check(more ...pin) error {
	if w == nil {
		return nil
	}
	if err := w.lost.Load(); err != nil {
		return *err
	}

	mu.Lock()
	pins := slices.Concat(w.pins, more)
	mu.Unlock()

	defer add(w.dir)() // a lookup can hang as a write does
	for _, p := range pins {
		if p.isLost() {
			err := fmt.Errorf("%s %w, so that node ends and writes nothing more: if this was a mistake, put it back before the next start",
				p.path, ErrLost)
			w.lost.CompareAndSwap(nil, &err)
			return *w.lost.Load()
		}
	}
	return nil
}

// Check returns an error if a path is below a watched directory that is lost, and so may belong to another node by now. A path does
// not tell who writes to it, so the whole process is refused until that watch is closed.
func Check(path string) error { return check(path) }

func check(path string, more ...pin) error {
	mu.Lock()
	all := slices.Clone(watches)
	mu.Unlock()

	for _, w := range all {
		if !w.covers(path) {
			continue
		}
		if err := w.check(more...); err != nil {
			return err
		}
	}
	return nil
}

// Abs is like filepath.Abs, but resolves a relative path as the system does. filepath.Abs begins at $PWD, which may contain symbolic links.
func Abs(path string) (string, error) {
	if filepath.IsAbs(path) {
		return filepath.Clean(path), nil
	}
	dir, err := syscall.Getwd()
	return filepath.Join(dir, path), err
}

// CheckOpen is Check for a file that was opened at a path. A deleted file takes writes, but no start would find them.
func CheckOpen(file *os.File, path string) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return check(path, pin{path: path, info: info})
}
