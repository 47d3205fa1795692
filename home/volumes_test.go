package home

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
	"grapevine/node"
)

// A backup fails if the ledger or the journal is on a volume that is not mounted, as in a snapshot of the home's own volume.
func TestBackupOfAHomeWithoutItsVolumes(t *testing.T) {
	cfg := newOrderer(t)
	start(t, cfg).stop()
	_, err := Backup(t.Context(), cfg, t.TempDir(), BackupOptions{}) // also a peer without any transaction has files in both
	must(t, err)
	r := start(t, cfg)
	r.grow(t, 1)
	r.stop()
	for _, name := range []string{homefile.Ledger, homefile.Journal} {
		path, volume := filepath.Join(cfg.Dir, name), filepath.Join(t.TempDir(), name)
		must(t, os.Rename(path, volume))
		for kind, create := range map[string]func() error{
			"mount point": func() error { return os.Mkdir(path, 0o700) },
			"link":        func() error { return os.Symlink(volume+"-unmounted", path) },
			"mount point with litter": func() error {
				return errors.Join(os.Mkdir(path, 0o700), os.WriteFile(filepath.Join(path, ".DS_Store"), nil, 0o600))
			},
		} {
			t.Run(name+" "+kind, func(t *testing.T) {
				must(t, create())
				defer os.RemoveAll(path)
				_, err := Backup(t.Context(), cfg, t.TempDir(), BackupOptions{})
				wantError(t, err, ErrInvalid, path, "mount")
			})
		}
		must(t, os.Symlink(volume, path))
	}
	if info, err := Backup(t.Context(), cfg, t.TempDir(), BackupOptions{}); err != nil || info.Height == 0 {
		t.Errorf("with its volumes, the backup has height %d: %v", info.Height, err)
	}
}

// After a restore by root, the peer's user can write to a ledger and a journal on new volumes, whose directories belonged to root.
func TestRootRestoresOntoNewVolumes(t *testing.T) {
	home, backup := ofPeerUser(t, t.TempDir()), t.TempDir()
	want, err := outdir.OwnerOf(home)
	must(t, err)
	_, err = Backup(t.Context(), newOrderer(t), backup, BackupOptions{})
	must(t, err)
	volumes := []string{filepath.Join(home, homefile.Ledger), filepath.Join(home, homefile.Journal)}
	for _, volume := range volumes {
		must(t, os.MkdirAll(filepath.Join(volume, "lost+found"), 0o755))
	}
	_, err = Restore(t.Context(), backup, home, RestoreOptions{})
	must(t, err)
	for _, volume := range volumes {
		if got, err := outdir.OwnerOf(volume); got != want {
			t.Errorf("%s belongs to %v, %v: want %v", volume, got, err, want)
		}
	}
}

// A restored home needs its volumes for a backup also before its first start. If the peer has never run, its journal may be empty.
func TestBackupOfARestoredHomeWithoutItsVolumes(t *testing.T) {
	peer := newOrderer(t)
	restored := func() node.Config {
		backup, home := t.TempDir(), t.TempDir()
		_, err := Backup(t.Context(), peer, backup, BackupOptions{})
		must(t, err)
		_, err = Restore(t.Context(), backup, home, RestoreOptions{})
		must(t, err)
		cfg, err := Load(home)
		must(t, err)
		_, err = Backup(t.Context(), cfg, t.TempDir(), BackupOptions{})
		must(t, err)
		return cfg
	}
	restored()
	r := start(t, peer)
	r.grow(t, 1)
	r.stop()
	cfg := restored()
	for _, name := range []string{homefile.Journal, homefile.Ledger} {
		path := filepath.Join(cfg.Dir, name)
		must(t, errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700)))
		_, err := Backup(t.Context(), cfg, t.TempDir(), BackupOptions{})
		wantError(t, err, ErrInvalid, path, "mount")
	}
}

// A restore does not take over a home that names another peer.
func TestRestoreIntoTheHomeOfAnotherPeer(t *testing.T) {
	backup, home := t.TempDir(), t.TempDir()
	_, err := Backup(t.Context(), newOrderer(t), backup, BackupOptions{})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(home, homefile.Owner), []byte("another\n"), 0o644))
	_, err = Restore(t.Context(), backup, home, RestoreOptions{})
	wantError(t, err, ErrRefused, homefile.Owner)
}
