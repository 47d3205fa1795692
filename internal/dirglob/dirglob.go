// Package dirglob matches names in a directory whose own path is no pattern.
package dirglob

import (
	"io/fs"
	"os"
	"path/filepath"
)

// Match returns the paths of the entries of a directory whose names match a pattern, in ascending order. Unlike filepath.Glob, it does not
// treat characters of the directory's own path as a pattern.
func Match(dir, pattern string) ([]string, error) {
	paths, err := fs.Glob(os.DirFS(dir), pattern)
	for i, name := range paths {
		paths[i] = filepath.Join(dir, name)
	}
	return paths, err
}
