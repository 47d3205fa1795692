// Package dirglob matches names in a directory whose own path is no pattern.
package dirglob

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Match returns the paths of the entries of a directory whose names match a pattern, in ascending order. Unlike filepath.Glob, it does not
// treat characters of the directory's own path as a pattern. Only a pattern that begins with a dot matches the files ._NAME, in which
// macOS keeps the attributes of other files.
func Match(dir, pattern string) ([]string, error) {
	paths, err := fs.Glob(os.DirFS(dir), pattern)
	if !strings.HasPrefix(pattern, ".") {
		paths = slices.DeleteFunc(paths, func(name string) bool { return strings.HasPrefix(name, "._") })
	}
	for i, name := range paths {
		paths[i] = filepath.Join(dir, name)
	}
	return paths, err
}
