package dirglob

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// A directory that cannot be read is not taken for an empty one. Only a directory that does not exist has no matches.
func TestUnreadableDirectoryIsAnError(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "1.vlog")
	var limit syscall.Rlimit
	if err := errors.Join(os.WriteFile(path, nil, 0o600), syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string][]string{dir: {path}, filepath.Join(dir, "missing"): nil, path: nil} {
		if got, err := Match(dir, "*.vlog"); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s has %q, %v: want %q", dir, got, err, want)
		}
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
	if got, err := Match(dir, "*.vlog"); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("without file descriptors, the result is %q, %v", got, err)
	}
}
