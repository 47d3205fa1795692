package home

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/files/homefile"
)

// If the home has lost its journal, an update does not delete the only other copy of the pending transactions.
func TestBackupKeepsTheJournalThatTheHomeHasLost(t *testing.T) {
	cfg, dir := newOrderer(t), t.TempDir()
	r := start(t, cfg)
	r.grow(t, 1)
	r.backUp(t, dir)
	r.stop()
	before, path := tree(t, dir), filepath.Join(cfg.Dir, homefile.Journal)
	must(t, os.RemoveAll(path))
	_, err := Backup(t.Context(), cfg, dir, BackupOptions{})
	if wantError(t, err, ErrInvalid, path, "missing"); tree(t, dir) != before {
		t.Error("the backup has changed")
	}
	start(t, cfg).backUp(t, dir)
}
