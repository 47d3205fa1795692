package home

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/durable"
	"grapevine/internal/files/homefile"
)

// peerUser is an ID that no account has.
const peerUser = 61184

// ofPeerUser gives a directory to peerUser. It skips the test unless root runs it.
func ofPeerUser(t *testing.T, dir string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("for root alone")
	}
	must(t, os.Chown(dir, peerUser, peerUser))
	return dir
}

// linkOfPeerUser replaces a file by a link, as peerUser can in its directory.
func linkOfPeerUser(t *testing.T, target, path string) {
	t.Helper()
	must(t, os.RemoveAll(path))
	must(t, os.Symlink(target, path))
	must(t, os.Lchown(path, peerUser, peerUser))
}

// A backup by root gives the peer's user no file that a link in the home points to, unless the user can read that file anyway.
func TestRootBacksUpOnlyWhatTheUserMayRead(t *testing.T) {
	for _, name := range []string{homefile.Key, homefile.Config} {
		t.Run(name, func(t *testing.T) {
			home, secret := ofPeerUser(t, newOrderer(t).Dir), filepath.Join(t.TempDir(), "administrator.key")
			must(t, sig.CreateKey(secret, sig.NewKey([32]byte{9})))
			linkOfPeerUser(t, secret, filepath.Join(home, name))
			peer, err := Load(home)
			must(t, err)
			_, err = Backup(t.Context(), peer, t.TempDir(), BackupOptions{})
			wantError(t, err, ErrRefused, name)

			must(t, os.Chown(secret, 0, peerUser))
			must(t, os.Chmod(secret, 0o640))
			must(t, os.Chmod(filepath.Dir(secret), 0o700))
			_, err = Backup(t.Context(), peer, t.TempDir(), BackupOptions{})
			wantError(t, err, ErrRefused, name)

			must(t, os.Chmod(filepath.Dir(secret), 0o711))
			_, err = Backup(t.Context(), peer, t.TempDir(), BackupOptions{})
			must(t, err)
		})
	}
}

// If the home does not have the key, its owner does not get it from a backup by root.
func TestRootKeepsAKeyFromElsewhere(t *testing.T) {
	peer, dir := newOrderer(t), t.TempDir()
	must(t, os.Remove(filepath.Join(ofPeerUser(t, peer.Dir), homefile.Key)))
	_, err := Backup(t.Context(), peer, dir, BackupOptions{})
	must(t, err)
	info, err := os.Stat(filepath.Join(dir, homefile.BackupTar))
	must(t, err)
	if uid := info.Sys().(*syscall.Stat_t).Uid; uid != 0 {
		t.Errorf("the backup belongs to user %d", uid)
	}
}

// observedChain calls a function before it reports its extent.
type observedChain struct {
	archive.Source
	before func()
}

func (c observedChain) Extent(ctx context.Context) (block.ID, uint64, uint64, error) {
	c.before()
	return c.Source.Extent(ctx)
}

// A backup writes nothing outside its directory, also if its temporary directory is replaced by a link meanwhile.
func TestBackupStaysInItsDirectory(t *testing.T) {
	peer, dir, outside := newOrderer(t), t.TempDir(), t.TempDir()
	_, o := stoppedChain(t, peer)
	o.Chain = observedChain{o.Chain, func() {
		copies := filepath.Join(dir, "home.parts"+durable.Unfinished)
		must(t, os.RemoveAll(copies))
		must(t, os.Symlink(outside, copies))
	}}
	if _, err := Backup(t.Context(), peer, dir, o); err == nil || len(names(t, outside)) > 0 {
		t.Errorf("the backup has written %q outside its directory, %v", names(t, outside), err)
	}
}

// A restore by root does not write where a link of the peer's user points. It follows the link to the settings that root has made.
func TestRootRestoresThroughNoLinkOfTheUser(t *testing.T) {
	backup := ofPeerUser(t, t.TempDir())
	_, err := Backup(t.Context(), newOrderer(t), backup, BackupOptions{})
	must(t, err)
	for name, target := range map[string]string{homefile.Config: "file", homefile.Journal: ".", homefile.Ledger: "."} {
		home, outside := ofPeerUser(t, t.TempDir()), t.TempDir()
		linkOfPeerUser(t, filepath.Join(outside, target), filepath.Join(home, name))
		_, err := Restore(t.Context(), backup, home, RestoreOptions{})
		if written := names(t, outside); len(written) > 0 {
			t.Errorf("through %s the restore has written %q", name, written)
			continue
		}
		wantError(t, err, ErrRefused, name)
	}
	home, settings := ofPeerUser(t, t.TempDir()), filepath.Join(t.TempDir(), homefile.Config)
	must(t, os.Symlink(settings, filepath.Join(home, homefile.Config)))
	_, err = Restore(t.Context(), backup, home, RestoreOptions{})
	must(t, err)
	_, err = os.Stat(settings)
	must(t, err)
}
