package outdir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The directories that a file system has created keep their owner, and do not fail a user who may not read them.
func TestWalkSkipsLostAndFound(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "lost+found"), 0); err != nil {
		t.Fatal(err)
	}
	var paths []string
	err := walk(dir, func(path string) error {
		paths = append(paths, path)
		return nil
	})
	if err != nil || !slices.Equal(paths, []string{dir}) {
		t.Errorf("walked %q: %v", paths, err)
	}
}
