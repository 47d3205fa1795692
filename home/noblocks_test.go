package home

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
)

// One of several orderers has a lock at height 0 for ever. A home that is restored without blocks does not get it: the key may have
// signed since the backup, and a quorum of such homes would begin a second chain.
func TestRestoredOrdererWithoutBlocksIsNotNew(t *testing.T) {
	key := sig.NewKey([32]byte{1})
	orderers := genesis.NewPeerList(genesis.PeerID(key.Public()), genesis.PeerID(sig.NewKey([32]byte{2}).Public()), genesis.PeerID(sig.NewKey([32]byte{3}).Public()))
	g, err := genesis.New(genesis.Genesis{
		ChainID: "backups", Ordering: genesis.Ordering{Type: "raft", Orderers: orderers}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(sig.NewKey([32]byte{4}).Public())}, Threshold: 1},
	})
	must(t, err)
	dir, home := t.TempDir(), t.TempDir()
	_, err = Backup(t.Context(), newPeer(t, key, g), dir, BackupOptions{})
	must(t, err)
	info, err := Restore(t.Context(), dir, home, RestoreOptions{})
	must(t, err)
	if hasLock := partsOf(t, home)[homefile.Lock] != ""; hasLock || len(info.Warnings) != 1 {
		t.Errorf("the home has the lock of a new orderer: %t; the warnings are %q", hasLock, info.Warnings)
	}
}

// onlyTip is a chain whose blocks are deleted, except the last one.
type onlyTip struct{ archive.Source }

func (c onlyTip) Extent(ctx context.Context) (network block.ID, base, last uint64, err error) {
	network, _, last, err = c.Source.Extent(ctx)
	return network, last, last, err
}

// A backup that has none of the peer's blocks fails, unless the caller allows it. It has the other parts in both cases.
func (h *history) testOnlyTheTip(t *testing.T) {
	dir := t.TempDir()
	_, err := Backup(t.Context(), h.peer, dir, BackupOptions{Chain: onlyTip{h.options.Chain}})
	wantError(t, err, ErrRefused, "--allow-no-chain")
	_, _, err = VerifyBackup(t.Context(), dir, nil, nil)
	must(t, err)
	info, err := Backup(t.Context(), h.peer, dir, BackupOptions{Chain: onlyTip{h.options.Chain}, AllowNoChain: true})
	if err != nil || info.Height != 0 || len(info.Warnings) != 1 {
		t.Errorf("the backup is %+v, %v: want a warning", info, err)
	}
}

// A home that was made anew does not replace the journal in the backup, also if it has no lock that limits the backup's height.
func (h *history) testBehindWithoutLock(t *testing.T) {
	peer := newOrderer(t)
	must(t, os.Remove(filepath.Join(peer.Dir, homefile.Lock)))
	_, err := Backup(t.Context(), peer, copyOf(t, h.backup), BackupOptions{})
	wantError(t, err, ErrRefused, "reaches height 6, and this peer only height 0")
}

// The backup of the only orderer keeps its lock if the home has lost it: it may be the only record of the last signed block.
func (h *history) testLostLock(t *testing.T) {
	peer, dir := h.peer, copyOf(t, h.backup)
	peer.Dir = copyOf(t, peer.Dir)
	must(t, os.Remove(filepath.Join(peer.Dir, homefile.Lock)))
	before := tree(t, dir)
	_, err := Backup(t.Context(), peer, dir, h.options)
	if wantError(t, err, ErrInvalid, homefile.Lock); tree(t, dir) != before {
		t.Error("the backup has changed")
	}
}

// A ledger that has lost the files of its first span is damaged, and is not backed up as an empty chain.
func TestLedgerWithOnlyLaterSpans(t *testing.T) {
	peer := newOrderer(t)
	must(t, os.MkdirAll(filepath.Join(peer.Dir, homefile.Ledger, "0000000000000100"), 0o700))
	_, err := Backup(t.Context(), peer, t.TempDir(), BackupOptions{})
	wantError(t, err, ledger.ErrCorrupt, "MANIFEST")
}
