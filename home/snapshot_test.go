package home

import (
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

// snapshotPeer is a member whose chain ends at height 20, and whose backups begin with block 4.
type snapshotPeer struct {
	t       *testing.T
	cfg     node.Config
	orderer sig.Key
	ledger  *ledger.Ledger
	chain   *prunedChain
	backup  string
}

// prunedChain is a chain without its blocks below a height.
type prunedChain struct {
	archive.Source
	base uint64
}

func (c *prunedChain) Extent(ctx context.Context) (network block.ID, base, last uint64, err error) {
	network, _, last, err = c.Source.Extent(ctx)
	return network, c.base, last, err
}

func (c *prunedChain) Blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error] {
	return func(yield func(chain.Sealed, error) bool) {
		for b, err := range c.Source.Blocks(ctx, from) {
			if err == nil && b.Height < c.base {
				err = ledger.ErrNotFound
			}
			if !yield(b, err) {
				return
			}
		}
	}
}

func newSnapshotPeer(t *testing.T) *snapshotPeer {
	testkit.Slow(t)
	orderer := newOrderer(t)
	p := &snapshotPeer{t: t, cfg: newPeer(t, sig.NewKey([32]byte{2}), orderer.Genesis), orderer: orderer.Key, backup: t.TempDir()}
	p.ledger = testkit.Must(ledger.Open(ledger.Config{Dir: filepath.Join(p.cfg.Dir, homefile.Ledger), Genesis: orderer.Genesis}))
	t.Cleanup(func() { p.ledger.Close() })
	p.chain = &prunedChain{archive.FromLedger(p.ledger), 3}
	p.growTo(20)
	return p
}

func (p *snapshotPeer) growTo(height uint64) {
	for s := p.ledger.State(); s.Tip.Height < height; s = p.ledger.State() {
		txs := []*block.Tx{p.orderer.SignTx(p.cfg.Genesis.ID(), block.TxFields{Expiry: s.Tip.Height + 1})}
		header := p.orderer.SignHeader(s.Draft(s.Tip.TimeNano+1, p.orderer.Public(), txs))
		must(p.t, p.ledger.Append(block.New(header, txs)))
	}
}

// take adds a certified snapshot, and returns its directory.
func (p *snapshotPeer) take(height uint64) string {
	return storeSnapshot(p.t, p.cfg, p.stateAt(height), p.orderer)
}

func (p *snapshotPeer) stateAt(height uint64) certificate.State {
	return certificate.State{Height: height, Block: testkit.Must(p.ledger.Block(height)).ID()}
}

// storeSnapshot adds a snapshot of two chunks to a home, with one key's signature as its certificate, and returns its directory.
func storeSnapshot(t *testing.T, peer node.Config, state certificate.State, key sig.Key) string {
	draft := testkit.Must(testkit.Must(openSnapshots(peer.Dir)).NewDraft(state, nil))
	must(t, draft.Append([]byte("first")))
	must(t, draft.Append([]byte("second")))

	signature := certificate.OfSnapshot(draft.Manifest.Hash()).Sign(key, peer.Genesis.ID())
	s := testkit.Must(draft.Commit(snapshots.Signed{At: state.Height + 1, Signatures: certificate.Signatures{key.Public(): signature}}))
	return snapshotPath(peer.Dir, s.Height(), s.Hash.String())
}

func (p *snapshotPeer) backUp() (Info, error) {
	return Backup(p.t.Context(), p.cfg, p.backup, BackupOptions{Chain: p.chain})
}

// wantSaved checks that the backup has only the snapshot of a height, and that a restored home has it.
func (p *snapshotPeer) wantSaved(height uint64) {
	t := p.t
	t.Helper()
	home := t.TempDir()
	info, err := Restore(t.Context(), p.backup, home, RestoreOptions{})
	if saved := snapshotNames(p.backup); err != nil || info.SnapshotHeight != height || len(info.Warnings) > 0 || len(saved) != 1 {
		t.Fatalf("the backup has %v, and restores %+v, %v: want the snapshot of height %d", saved, info, err, height)
	}

	v, err := node.Verify(testkit.Must(Load(home)), nil)
	if want := fmt.Sprintf("of height %d, certified", height); err != nil || !strings.Contains(fmt.Sprint(v.Parts), want) {
		t.Fatalf("the restored home has %v, %v: want %q", v.Parts, err, want)
	}
}

func TestBackupHasTheNewestSnapshotFromWhichItsBlocksContinue(t *testing.T) {
	p := newSnapshotPeer(t)
	p.take(2)
	storeSnapshot(t, p.cfg, certificate.State{Height: 19, Block: block.ID{1}}, p.orderer)
	_, err := p.backUp()
	wantError(t, err, ErrRefused, "cannot rebuild")

	for _, height := range []uint64{3, 10, 20} {
		p.take(height)
		testkit.Must(p.backUp())
		p.wantSaved(height)
	}

	saved := filepath.Join(p.backup, homefile.Snapshots)
	before := tree(t, saved)
	p.growTo(21)
	testkit.Must(p.backUp())
	if tree(t, saved) != before {
		t.Error("an unchanged snapshot was copied again")
	}
}

func TestBackupFollowsAPeerThatRotatesAndPrunes(t *testing.T) {
	for _, base := range []uint64{3, 12} {
		p := newSnapshotPeer(t)
		old := p.take(5)
		moveOn := sync.OnceFunc(func() {
			p.growTo(30)
			p.take(25)
			must(t, os.RemoveAll(old))
			p.chain.base = base
		})

		_, err := Backup(t.Context(), p.cfg, p.backup, BackupOptions{Chain: p.chain, Progress: func(_, _ uint64) { moveOn() }})
		must(t, err)
		p.wantSaved(25)
	}
}

func TestBackupKeepsALostSnapshot(t *testing.T) {
	p := newSnapshotPeer(t)
	dir := filepath.Dir(p.take(10))
	testkit.Must(p.backUp())

	must(t, os.RemoveAll(dir))
	testkit.Must(p.backUp())
	p.wantSaved(10)

}

func flipLastByte(t *testing.T, path string) {
	raw := testkit.Must(os.ReadFile(path))
	raw[len(raw)-1] ^= 1
	must(t, os.WriteFile(path, raw, 0o644))
}

var snapshotFiles = []string{"000001.chunk", "manifest", "signatures"}

func TestAlteredSnapshotInABackupIsRefusedAndWrittenAgain(t *testing.T) {
	p := newSnapshotPeer(t)
	saved := filepath.Join(p.backup, homefile.Snapshots, filepath.Base(p.take(10)))
	testkit.Must(p.backUp())
	remove := func(t *testing.T, path string) { must(t, os.Remove(path)) }
	extend := func(t *testing.T, path string) {
		must(t, os.WriteFile(path, append(testkit.Must(os.ReadFile(path)), 0), 0o644))
	}

	for _, name := range snapshotFiles {
		for _, alter := range []func(*testing.T, string){flipLastByte, remove, extend} {
			alter(t, filepath.Join(saved, name))
			_, _, err := VerifyBackup(t.Context(), p.backup, nil, nil)
			wantError(t, err, ErrInvalid, saved)

			home := t.TempDir()
			_, err = Restore(t.Context(), p.backup, home, RestoreOptions{})
			wantError(t, err, ErrInvalid, saved)
			if written := names(t, home); len(written) > 0 {
				t.Errorf("a refused restore has written %v", written)
			}

			if info := testkit.Must(p.backUp()); !strings.Contains(fmt.Sprint(info.Warnings), saved) {
				t.Errorf("the warnings %q do not name the snapshot", info.Warnings)
			}
		}
	}
	p.wantSaved(10)
}

func TestAlteredSnapshotInAHomeIsNamedAndNotSaved(t *testing.T) {
	for _, name := range snapshotFiles {
		p := newSnapshotPeer(t)
		p.take(5)
		altered := p.take(10)
		flipLastByte(t, filepath.Join(altered, name))

		_, err := p.backUp()
		wantError(t, err, ErrInvalid, altered)
		p.wantSaved(5)

		must(t, p.ledger.Close())
		if _, err := node.Verify(p.cfg, nil); !strings.Contains(fmt.Sprint(err), filepath.Base(altered)) {
			t.Errorf("with an altered %s, verifying the home returns %v", name, err)
		}
	}
}

// A forger can also correct the checksums in home.tar.
func TestBackupThatListsAForgedSnapshotIsRefused(t *testing.T) {
	p := newSnapshotPeer(t)
	p.take(5)
	testkit.Must(p.backUp())
	inBackup := node.Config{Dir: p.backup, Genesis: p.cfg.Genesis}

	for path, want := range map[string]error{
		storeSnapshot(t, inBackup, p.stateAt(10), p.cfg.Key):                                     errUncertified,
		storeSnapshot(t, inBackup, certificate.State{Height: 10, Block: block.ID{1}}, p.orderer): errOtherBranch,
	} {
		old := testkit.Must(openTar(p.backup))
		old.close()
		m := old.manifest
		m.SnapshotHeight, m.Snapshot = 10, strings.TrimPrefix(filepath.Base(path), "10-")
		f := testkit.Must(os.Create(old.file.Name()))
		must(t, (&backup{peer: p.cfg}).writeTar(f, m))
		must(t, f.Close())

		_, err := Restore(t.Context(), p.backup, t.TempDir(), RestoreOptions{})
		wantError(t, err, ErrInvalid, path, want.Error())
	}
}

func TestInterruptedRestoreWritesTheSnapshotAgain(t *testing.T) {
	p, home := newSnapshotPeer(t), t.TempDir()
	p.take(10)
	testkit.Must(p.backUp())
	testkit.Must(Restore(t.Context(), p.backup, home, RestoreOptions{}))

	must(t, os.Remove(filepath.Join(home, homefile.Key)))
	testkit.Must(testkit.Must(openSnapshots(home)).NewDraft(p.stateAt(10), nil))
	testkit.Must(Restore(t.Context(), p.backup, home, RestoreOptions{}))
	if restored := snapshotNames(home); len(restored) != 1 {
		t.Errorf("the home has %v", restored)
	}
}
