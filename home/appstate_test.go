package home

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

func TestBackupSaysWhenItCannotRebuildTheApplication(t *testing.T) {
	testkit.Slow(t)
	orderer := newOrderer(t)
	key, g := orderer.Key, orderer.Genesis
	newLedger := func() *ledger.Ledger {
		l, err := ledger.Open(ledger.Config{Genesis: g})
		must(t, err)
		t.Cleanup(func() { l.Close() })
		return l
	}

	whole, pruned := newLedger(), newLedger()
	for whole.Tip().Height < 14 {
		s := whole.State()
		txs := []*block.Tx{key.SignTx(g.ID(), block.TxFields{Expiry: s.Tip.Height + 1})}
		must(t, whole.Append(block.New(key.SignHeader(s.Draft(s.Tip.TimeNano+1, key.Public(), txs)), txs)))
	}
	exported, err := archive.Export(t.Context(), archive.FromLedger(whole), t.TempDir(), archive.ExportOptions{MaxBlocks: 2})
	must(t, err)
	_, err = archive.Import(t.Context(), pruned, paths(exported.Files[1:]), archive.ImportOptions{SkipEarlier: true})
	must(t, err)

	const warning = "cannot rebuild the application's state"
	peer, dir := newPeer(t, sig.NewKey([32]byte{2}), g), t.TempDir()
	must(t, os.Mkdir(filepath.Join(peer.Dir, homefile.Results), 0o755))
	withoutSnapshots, err := Backup(t.Context(), peer, dir, BackupOptions{Chain: archive.FromLedger(pruned)})
	must(t, err)
	peer.SnapshotInterval = time.Hour
	_, err = Backup(t.Context(), peer, dir, BackupOptions{Chain: archive.FromLedger(pruned)})
	wantError(t, err, ErrRefused, warning, "--allow-no-state")

	verified, _, err := VerifyBackup(t.Context(), dir, nil, nil)
	must(t, err)
	restored, err := Restore(t.Context(), dir, t.TempDir(), RestoreOptions{})
	must(t, err)
	allowed, err := Backup(t.Context(), peer, dir, BackupOptions{Chain: archive.FromLedger(pruned), AllowNoState: true})
	must(t, err)
	for _, info := range []Info{withoutSnapshots, verified, restored, allowed} {
		if info.Height != 14 || len(info.Warnings) != 1 || !strings.Contains(info.Warnings[0], warning) {
			t.Errorf("the backup is described as %+v", info)
		}
	}

	// A backup that has got the first blocks keeps them after the peer has pruned.
	for _, l := range []*ledger.Ledger{whole, pruned} {
		info, err := Backup(t.Context(), peer, dir, BackupOptions{Chain: archive.FromLedger(l)})
		if err != nil || len(info.Warnings) > 0 {
			t.Errorf("with all blocks the backup is %+v, %v", info, err)
		}
	}
}
