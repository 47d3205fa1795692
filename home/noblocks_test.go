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
	"grapevine/internal/homefile"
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

// A backup that has none of the peer's blocks says so.
func (h *history) testOnlyTheTip(t *testing.T) {
	info, err := Backup(t.Context(), h.peer, t.TempDir(), BackupOptions{Chain: onlyTip{h.options.Chain}})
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
