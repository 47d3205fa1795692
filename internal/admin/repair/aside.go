package repair

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
)

// rename is replaced by tests, which cannot mount a file system.
var rename = durable.Rename

// setAside renames an entry of the home, if it exists.
func (h *home) setAside(name string) error { return h.setAsideBy(moveTree, name) }

func (h *home) setAsideBy(transfer func(from, to string) error, name string) error {
	move := Move{From: h.path(name), To: homefile.AsidePath(h.dir, name)}
	err := transfer(move.From, move.To)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		h.moves = append(h.moves, move)
	}
	return err
}

func (h *home) setLedgerAside() error { return h.setDirAside(homefile.Ledger) }

// setDirAside is setAside for what may be a link or a mount point. Both the old and the next files then stay on its volume.
func (h *home) setDirAside(dir string) error {
	if _, err := os.Readlink(h.path(dir)); err == nil {
		return h.emptyDir(dir)
	}

	err := h.setAsideBy(rename, dir)
	isMountPoint := errors.Is(err, syscall.EBUSY)
	if isMountPoint || isInImage(err) {
		return h.emptyDir(dir)
	}
	return err
}

// isInImage reports whether a rename has failed because the directory is in a lower layer of an overlay, as in a container's image.
func isInImage(renameErr error) bool { return errors.Is(renameErr, syscall.EXDEV) }

// emptyDir moves a directory's data into a subdirectory. That gets its number last, so that a second run after
// an interruption brings all files together.
func (h *home) emptyDir(name string) error {
	dir := h.path(name)
	entries, err := homefile.DataIn(dir)
	if err != nil {
		return err
	}

	partial := name + homefile.OldInfix + "partial"
	wasInterrupted := homefile.Exists(dir, partial)
	if len(entries) == 0 && !wasInterrupted {
		return nil
	}
	if err := moveEntries(dir, filepath.Join(dir, partial), entries); err != nil {
		return err
	}

	old := homefile.AsidePath(dir, name)
	if err := moveTree(filepath.Join(dir, partial), old); err != nil {
		return err
	}
	h.moves = append(h.moves, Move{From: dir, To: old})
	return nil
}

// moveTree renames a file or directory. It moves a directory file by file if that is in an image, or if such a move was interrupted.
func moveTree(from, to string) error {
	err := rename(from, to)
	wasInterrupted := errors.Is(err, fs.ErrExist)
	if !isInImage(err) && !wasInterrupted {
		return err
	}

	entries, readErr := os.ReadDir(from)
	if readErr != nil {
		return errors.Join(err, readErr)
	}
	if err := moveEntries(from, to, entries); err != nil {
		return err
	}

	if err := os.Remove(from); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(from))
}

// moveEntries moves entries of one directory into another, which it creates if necessary.
func moveEntries(from, to string, entries []fs.DirEntry) error {
	if err := durable.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, e := range entries {
		if err := moveTree(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
