package home

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/files/homefile"
)

// An update warns of each part that it drops from the backup because the home no longer has it.
func TestBackupNamesThePartsThatTheHomeHasLost(t *testing.T) {
	cfg, dir := newOrderer(t), t.TempDir()
	lost := []string{homefile.Config, homefile.Evidence, homefile.Neighbours}
	for _, name := range lost {
		must(t, os.WriteFile(filepath.Join(cfg.Dir, name), []byte("content"), 0o600))
	}
	_, err := Backup(t.Context(), cfg, dir, BackupOptions{})
	must(t, err)
	for _, name := range lost {
		path := filepath.Join(cfg.Dir, name)
		must(t, os.Remove(path))
		info, err := Backup(t.Context(), cfg, dir, BackupOptions{})
		if must(t, err); len(info.Warnings) != 1 || !strings.Contains(info.Warnings[0], path) {
			t.Errorf("without %s, the warnings are %q", name, info.Warnings)
		}
	}
}

// The first backup of a home that has lost its ledger saves the other parts, and fails unless the caller allows a backup without a chain.
// The lock shows that there is a chain also if the home was copied without peer-id.
func TestFirstBackupOfAHomeWithoutItsLedger(t *testing.T) {
	cfg := newOrderer(t)
	r := start(t, cfg)
	r.grow(t, 1)
	r.stop()
	for _, name := range []string{homefile.Lock, homefile.Owner} {
		peer, dir := cfg, t.TempDir()
		peer.Dir = copyOf(t, cfg.Dir)
		path := filepath.Join(peer.Dir, homefile.Ledger)
		must(t, errors.Join(os.RemoveAll(path), os.Remove(filepath.Join(peer.Dir, name))))
		_, err := Backup(t.Context(), peer, dir, BackupOptions{})
		wantError(t, err, ErrRefused, path, "--allow-no-chain")
		_, _, err = VerifyBackup(t.Context(), dir, nil, nil)
		must(t, err)
		info, err := Backup(t.Context(), peer, dir, BackupOptions{AllowNoChain: true})
		if must(t, err); len(info.Warnings) != 1 || !strings.Contains(info.Warnings[0], path) {
			t.Errorf("without %s, the warnings are %q", name, info.Warnings)
		}
	}
}

// The first backup of a home that has lost its journal warns that it has no pending transactions.
func TestFirstBackupOfAHomeWithoutItsJournal(t *testing.T) {
	cfg := newOrderer(t)
	start(t, cfg).stop()
	path := filepath.Join(cfg.Dir, homefile.Journal)
	must(t, os.RemoveAll(path))
	info, err := Backup(t.Context(), cfg, t.TempDir(), BackupOptions{})
	if must(t, err); len(info.Warnings) != 1 || !strings.Contains(info.Warnings[0], path) {
		t.Errorf("the warnings are %q", info.Warnings)
	}
}

// A first backup also fails if an empty directory has replaced the ledger, and only the orderer's lock shows that there is a chain.
func TestFirstBackupOfAnOrdererWithAnEmptyLedger(t *testing.T) {
	cfg := newOrderer(t)
	r := start(t, cfg)
	r.grow(t, 2)
	r.stop()
	path := filepath.Join(cfg.Dir, homefile.Ledger)
	must(t, errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700), os.Remove(filepath.Join(cfg.Dir, homefile.Owner))))
	_, err := Backup(t.Context(), cfg, t.TempDir(), BackupOptions{})
	wantError(t, err, ErrRefused, path, "--allow-no-chain")
}

// A backup fails if the only orderer's ledger is an old copy, and saves the other parts. The ledger may lack the last signed block, which
// is in the lock.
func TestBackupOfAnOrdererWithAnOldLedger(t *testing.T) {
	cfg, old := newOrderer(t), map[uint64]string{}
	r := start(t, cfg)
	for height := uint64(1); height <= 2; height++ {
		r.grow(t, 1)
		backup := t.TempDir()
		r.backUp(t, backup)
		old[height] = t.TempDir()
		_, err := Restore(t.Context(), backup, old[height], RestoreOptions{})
		must(t, err)
	}
	r.grow(t, 1)
	r.stop()
	path := filepath.Join(cfg.Dir, homefile.Ledger)
	putBack := func(height uint64) {
		must(t, errors.Join(os.RemoveAll(path), os.Rename(filepath.Join(old[height], homefile.Ledger), path)))
	}
	putBack(1)
	dir := t.TempDir()
	_, err := Backup(t.Context(), cfg, dir, BackupOptions{})
	wantError(t, err, ErrRefused, path, "signed block 3", "catch up", "--allow-no-chain")
	_, _, err = VerifyBackup(t.Context(), dir, nil, nil)
	must(t, err)
	putBack(2)
	if info, err := Backup(t.Context(), cfg, dir, BackupOptions{}); err != nil || info.Height != 2 || len(info.Warnings) > 0 {
		t.Errorf("without only the last signed block, the backup is %+v, %v", info, err)
	}
}
