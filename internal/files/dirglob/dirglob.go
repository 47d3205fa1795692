// Package dirglob matches names in a directory whose own path is no pattern.
//
// This package is for contributors.
package dirglob

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Match returns the paths of the entries of a directory whose names match a pattern, in ascending order. Unlike filepath.Glob, it does not
// treat characters of the directory's own path as a pattern. Only a pattern that begins with a dot matches the files ._NAME, in which
// macOS keeps the attributes of other files. A directory that does not exist has no matches. One that cannot be read is an error.
func Match(dir, pattern string) ([]string, error) {
	files := &listing{FS: os.DirFS(dir)}
	paths, err := fs.Glob(files, pattern)
	if err = cmp.Or(err, files.err); err != nil {
		return nil, fmt.Errorf("listing %s: %w", dir, err)
	}
	if !strings.HasPrefix(pattern, ".") {
		paths = slices.DeleteFunc(paths, func(name string) bool { return strings.HasPrefix(name, "._") })
	}
	for i, name := range paths {
		paths[i] = filepath.Join(dir, name)
	}
	return paths, nil
}

// listing is a file system that records the errors of ReadDir, which fs.Glob ignores.
type listing struct {
	fs.FS
	err error // the first one
}

func (l *listing) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(l.FS, name)
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		l.err = cmp.Or(l.err, err)
	}
	return entries, err
}
