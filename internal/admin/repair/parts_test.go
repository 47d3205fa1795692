package repair

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/durable"
	"grapevine/internal/test/testkit"
)

// homeWithFiles returns a directory with empty files at some paths.
func homeWithFiles(t *testing.T, paths string) string {
	dir := t.TempDir()
	for name := range strings.FieldsSeq(paths) {
		path := filepath.Join(dir, name)
		testkit.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		testkit.NoError(t, os.WriteFile(path, nil, 0o600))
	}
	return dir
}

// putIntoImage refuses to rename the directories that a home has now, as an overlay does.
func putIntoImage(t *testing.T, home string) {
	isFixed := map[string]bool{}
	testkit.NoError(t, filepath.WalkDir(home, func(path string, entry fs.DirEntry, err error) error {
		isFixed[path] = err == nil && entry.IsDir()
		return err
	}))

	t.Cleanup(func() { rename = durable.Rename })
	rename = func(from, to string) error {
		if isFixed[from] {
			return &os.LinkError{Op: "rename", Old: from, New: to, Err: syscall.EXDEV}
		}
		return durable.Rename(from, to)
	}
}

func TestResetKeepsTheRecordOfAFailedRestore(t *testing.T) {
	dir := homeWithFiles(t, "snapshots/4-a/manifest snapshots/unreadable")
	for _, part := range []string{"snapshots/unreadable", "snapshots/unreadable/"} {
		if _, err := Reset(dir, part); err == nil {
			t.Errorf("%s is taken for a snapshot", part)
		}
	}

	for range 2 {
		testkit.Must(Reset(dir, "snapshots"))
		wantEntries(t, filepath.Join(dir, "snapshots"), "snapshots.old-1 unreadable")
		wantEntries(t, filepath.Join(dir, "snapshots/snapshots.old-1"), "4-a")
	}
}

func TestHomeInAnImageCanBeReset(t *testing.T) {
	dir := homeWithFiles(t, "ledger/MANIFEST results/0.results snapshots/2-a/manifest snapshots/4-b/manifest")
	putIntoImage(t, dir)

	_, err := Reset(dir, "results", "snapshots/2-a", "snapshots")
	testkit.NoError(t, err)
	_, err = ResetLedger(dir)
	testkit.NoError(t, err)

	for name, want := range map[string]string{
		"ledger":                        "ledger.old-1",
		"results":                       "results.old-1",
		"results/results.old-1":         "0.results",
		"snapshots":                     "2-a.old-1 snapshots.old-1",
		"snapshots/2-a.old-1":           "manifest",
		"snapshots/snapshots.old-1/4-b": "manifest",
	} {
		wantEntries(t, filepath.Join(dir, name), want)
	}
}

func TestInterruptedMoveOfASnapshotIsCompleted(t *testing.T) {
	dir := homeWithFiles(t, "snapshots/4-a/manifest snapshots/snapshots.old-partial/4-a/000000.chunk snapshots/unreadable")
	_, err := Reset(dir, "snapshots")
	testkit.NoError(t, err)
	wantEntries(t, filepath.Join(dir, "snapshots/snapshots.old-1/4-a"), "000000.chunk manifest")
}
