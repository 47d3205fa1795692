package repair

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
	"grapevine/ordering"
)

var network = block.ID{1}

// newHome returns a directory with a new lock and the named entries. Each named file contains its name.
func newHome(t *testing.T, names string) string {
	dir := t.TempDir()
	testkit.NoError(t, ordering.CreateLock(filepath.Join(dir, homefile.Lock), network))
	for name := range strings.FieldsSeq(names) {
		if name == homefile.Ledger {
			testkit.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		} else {
			testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
		}
	}
	return dir
}

func wantEntries(t *testing.T, dir, want string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	testkit.NoError(t, err)

	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("the directory has %q, want %q", got, want)
	}
}

func markRestored(dir string) ([]Move, error) { return MarkRestored(dir, network) }

func TestRepairsKeepEveryRecordAndCanBeRepeated(t *testing.T) {
	for name, test := range map[string]struct {
		repair        func(dir string) ([]Move, error)
		before, after string
	}{
		"snapshot":       {markRestored, "alone ledger never-voted orderer.wal", "alone.old-1 ledger orderer.lock orderer.wal.old-1 restored"},
		"second restore": {markRestored, "ledger orderer.wal orderer.wal.old-1", "ledger orderer.lock orderer.wal.old-1 orderer.wal.old-2 restored"},
		"only the key":   {markRestored, "", "orderer.lock.old-1 restored"},
		"damaged lock":   {markRestored, "ledger orderer.lock", "ledger orderer.lock.old-1 restored"},
		"former orderer": {Demote, "ledger orderer.wal", "ledger.old-1 orderer.lock.old-1 orderer.wal.old-1 restored"},
		"damaged ledger": {ResetLedger, "ledger orderer.wal", "ledger.old-1 orderer.lock orderer.wal"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newHome(t, test.before)
			for range 2 {
				_, err := test.repair(dir)
				testkit.NoError(t, err)
				wantEntries(t, dir, test.after)
			}
		})
	}
}

func TestEarlierMarkKeepsItsPeers(t *testing.T) {
	dir := newHome(t, homefile.Restored)
	_, err := markRestored(dir)
	testkit.NoError(t, err)

	if text, err := os.ReadFile(filepath.Join(dir, homefile.Restored)); len(text) == 0 {
		t.Errorf("the mark has lost its content: %v", err)
	}
}

func openLedger(t *testing.T, home string) *ledger.Ledger {
	g, err := genesis.New(genesis.Genesis{
		ChainID:   "repair",
		Ordering:  genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(sig.Generate().Public())},
		Admission: genesis.Admission{Type: "open"},
	})
	testkit.NoError(t, err)

	l, err := ledger.Open(ledger.Config{Dir: filepath.Join(home, homefile.Ledger), Genesis: g})
	testkit.NoError(t, err)
	return l
}

func TestHomeOfARunningPeerIsNotChanged(t *testing.T) {
	dir := newHome(t, homefile.VoteLog)
	defer openLedger(t, dir).Close()

	for _, repair := range []func(string) ([]Move, error){markRestored, Demote, ResetLedger} {
		if _, err := repair(dir); !errors.Is(err, errkind.ErrRefused) {
			t.Errorf("the error is %v, want a refusal", err)
		}
	}
	wantEntries(t, dir, "ledger orderer.lock orderer.wal")
}

func TestLinkedLedgerStaysOnItsVolume(t *testing.T) {
	dir, volume := t.TempDir(), t.TempDir()
	testkit.NoError(t, os.Symlink(volume, filepath.Join(dir, homefile.Ledger)))

	for range 2 { // each ledger is of another network, so it opens only if the last one is gone
		testkit.NoError(t, openLedger(t, dir).Close())
		_, err := ResetLedger(dir)
		testkit.NoError(t, err)
	}
	wantEntries(t, volume, "ledger.old-1 ledger.old-2")
}

func TestInterruptedResetOfAVolumeIsCompleted(t *testing.T) {
	dir, volume := t.TempDir(), t.TempDir()
	testkit.NoError(t, os.Symlink(volume, filepath.Join(dir, homefile.Ledger)))
	testkit.NoError(t, os.Mkdir(filepath.Join(volume, "ledger.old-partial"), 0o700))
	for _, name := range []string{"ledger.old-partial/000001.sst", "MANIFEST"} {
		testkit.NoError(t, os.WriteFile(filepath.Join(volume, name), nil, 0o600))
	}

	_, err := ResetLedger(dir)
	testkit.NoError(t, err)
	wantEntries(t, volume, "ledger.old-1")
	wantEntries(t, filepath.Join(volume, "ledger.old-1"), "000001.sst MANIFEST")
}

func TestLockOfALaterReleaseIsNotTakenForDamaged(t *testing.T) {
	dir := newHome(t, "ledger orderer.wal")
	path := filepath.Join(dir, homefile.Lock)
	lock := testkit.Must(os.ReadFile(path))
	lock[3] = 9 // the version
	testkit.NoError(t, os.WriteFile(path, lock, 0o600))

	if _, err := markRestored(dir); !errors.Is(err, errkind.ErrNewer) {
		t.Errorf("the error is %v, want one that asks for an upgrade", err)
	}
	wantEntries(t, dir, "ledger orderer.lock orderer.wal")
}
