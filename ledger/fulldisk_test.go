//go:build linux

package ledger

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// fullVariable tells a test process that it has its own mount namespace, and names the directory for the small disk.
const fullVariable = "GRAPEVINE_LEDGER_TEST_FULL"

// inOwnNamespace runs the test again in a process with its own mount namespace, where it mounts a
// small disk. It returns whether this is that process, and the disk's directory.
func inOwnNamespace(t *testing.T) (dir string, inside bool) {
	t.Helper()
	if dir := os.Getenv(fullVariable); dir != "" {
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=256m"); err != nil {
			t.Fatal(err)
		}
		return dir, true
	}
	if os.Getuid() != 0 {
		t.Skip("mounting a file system takes root")
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "-m", os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), fullVariable+"="+t.TempDir())
	if exec.Command("unshare", "-m", "true").Run() != nil {
		t.Skip("no mount namespaces here")
	}
	out, err := cmd.CombinedOutput()
	if err == nil && strings.Contains(string(out), "--- SKIP") {
		t.Skipf("a part is skipped in the namespace:\n%s", out)
	}
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("%v:\n%s", err, out)
	}
	return "", false
}

// fillDisk fills a disk except for so many bytes, as another program could.
func fillDisk(t *testing.T, dir string, left int64) {
	t.Helper()
	free, err := freeSpace(dir)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(dir, "another's"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := syscall.Fallocate(int(f.Fd()), 0, 0, int64(free)-left); err != nil {
		t.Fatal(err)
	}
}

// A compaction has filled the disk, and was killed. Only its own tables keep the ledger from opening.
func TestLargeUnfinishedTablesMakeRoomForAStart(t *testing.T) {
	dir, here := inOwnNamespace(t)
	if !here {
		return
	}
	c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
	ledgerDir := filepath.Join(dir, "ledger")
	l := c.open(ledgerDir)
	c.append(l, c.next(2, 2000))
	testkit.NoError(t, l.Close())

	fillDisk(t, dir, 0)
	testkit.NoError(t, os.Rename(filepath.Join(dir, "another's"), filepath.Join(ledgerDir, "000009.sst")))

	l = c.open(ledgerDir)
	c.append(l, c.next(2, 2000))
	c.check(l, 2)
	testkit.NoError(t, l.Close())
	c.verify(ledgerDir, 2)
}

// Another program fills the disk between the check of free space and the write. Append returns
// an error, and no signal ends the process; the same holds for Close and Open. Once there is
// space again, nothing is lost.
func TestLargeDiskFilledByAnother(t *testing.T) {
	dir, here := inOwnNamespace(t)
	if !here {
		return
	}
	c := newChain(t, genesis.Limits{})
	l, err := Open(Config{Dir: filepath.Join(dir, "ledger"), Genesis: c.genesis})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := l.Append(c.next(10, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	d := badgerOf(l)
	d.freeSpace = func(string) (uint64, error) {
		fillDisk(t, dir, 0)
		d.freeSpace = func(string) (uint64, error) { return 1 << 40, nil }
		return 1 << 40, nil
	}
	err = nil
	height := uint64(3)
	for ; err == nil && height < 10; height++ { // the first fit into the reserved space
		err = l.Append(c.next(1000, 4000))
	}
	if height--; !errors.Is(err, ErrFailed) || !strings.Contains(err.Error(), "make room") {
		t.Fatalf("appending to a full disk: %v", err)
	}
	d.freeSpace = freeSpace
	if err := l.Close(); err == nil || !strings.Contains(err.Error(), "make room") {
		t.Errorf("closing on a full disk: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, "another's")); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.db.Close(), l.db.storage.unlock()); err != nil { // its process would have ended
		t.Fatal(err)
	}
	fillDisk(t, dir, 1<<20)
	if _, err := Open(Config{Dir: filepath.Join(dir, "ledger"), Genesis: c.genesis}); err == nil || !strings.Contains(err.Error(), "make room") {
		t.Errorf("opening on a full disk: %v", err)
	}
	if _, err := Open(Config{Dir: filepath.Join(dir, "another"), Genesis: c.genesis}); err == nil || !strings.Contains(err.Error(), "make room") {
		t.Errorf("making one on a full disk: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, "another's")); err != nil {
		t.Fatal(err)
	}
	l, err = Open(Config{Dir: filepath.Join(dir, "ledger"), Genesis: c.genesis})
	if err != nil {
		t.Fatal(err)
	}
	if l.Tip().Height != height {
		t.Errorf("the tip is %+v, want height %d", l.Tip(), height)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

// A ledger has filled the disk. It opens as soon as it has to keep less.
func TestLargeLessToKeepMakesRoom(t *testing.T) {
	dir, here := inOwnNamespace(t)
	if !here {
		return
	}
	valueLogFileSize = 1 << 20
	c := newChain(t, genesis.Limits{})
	cfg := Config{Dir: filepath.Join(dir, "ledger"), Genesis: c.genesis}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	fillDisk(t, dir, minFree+60<<20)
	for err == nil {
		err = l.Append(c.next(5, 60<<10))
	}
	if !errors.Is(err, ErrFailed) {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "another's")); err != nil {
		t.Fatal(err)
	}
	fillDisk(t, dir, minFree/2) // closing has freed reserved space
	if _, err := Open(cfg); err == nil || !strings.Contains(err.Error(), "make room") {
		t.Fatalf("opening on a full disk: %v", err)
	}
	cfg.Keep = Keep{Blocks: 30}
	if l, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	tip := l.Tip().Height
	if kept := tip + 1 - l.Base(); kept < 30 || kept > 40 {
		t.Errorf("%d blocks are kept", kept)
	}
	if err := l.Append(c.blocks[tip]); err != nil {
		t.Error(err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

// Commits write to reserved space, and do not reserve it again.
func TestSpaceIsReservedAhead(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	l := c.open(t.TempDir())
	d := badgerOf(l)
	for range 3 {
		c.append(l, c.next(10, 1000))
		for _, x := range d.reservations {
			info, err := os.Stat(x.name)
			if err != nil {
				t.Fatal(err)
			}
			if got := info.Sys().(*syscall.Stat_t).Blocks * 512; got < reserveStep || x.reserved > reserveStep+1<<20 || x.written > 1<<20 {
				t.Errorf("%s has %d KiB on the disk, %d bytes reserved and %d written", x.name, got>>10, x.reserved, x.written)
			}
		}
	}
}

func TestSpaceIsReservedInANewValueLog(t *testing.T) {
	defer func(size int64) { valueLogFileSize = size }(valueLogFileSize)
	valueLogFileSize = 1 << 20
	c, dir := newChain(t, genesis.Limits{}), t.TempDir()
	l := c.open(dir)
	d, reservedIn := badgerOf(l), map[string]bool{}
	for range 8 {
		want, err := newestFile(d.dir, "*.vlog")
		c.append(l, c.next(10, 40_000))
		if got := d.reservations[0].name; got != want || err != nil {
			t.Fatalf("space was reserved in %s, want %s (%v)", got, want, err)
		}
		reservedIn[want] = true
	}
	if len(reservedIn) < 2 {
		t.Errorf("the blocks are in %v, want several files", reservedIn)
	}
}

// The free space that a commit needs depends on the network's limits.
func TestCommitSpaceFollowsTheLimits(t *testing.T) {
	small, large := newChain(t, genesis.Limits{}), newChain(t, genesis.Limits{MaxBodyBytes: 32 << 20, MaxBlockTxs: 100_000})
	a, b := commitSpace(small.genesis.BlockLimits()), commitSpace(large.genesis.BlockLimits())
	if a < minFree || b < 2*(32<<20)+a {
		t.Errorf("%d MiB by default, %d for blocks of 32 MiB", a>>20, b>>20)
	}
}

// A peer that has exited on a full disk has just enough space at its next start, since closing has freed its reservations.
func TestLargeOpenPrunesIfReservationsWouldFillTheDisk(t *testing.T) {
	dir, here := inOwnNamespace(t)
	if !here {
		return
	}
	valueLogFileSize = 1 << 20
	c := newChain(t, genesis.Limits{})
	l := c.open(filepath.Join(dir, "ledger"))
	for range 40 {
		c.append(l, c.next(5, 60<<10))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}

	fillDisk(t, dir, minFree+reserveStep)
	l, err := Open(Config{Dir: l.db.name, Genesis: c.genesis, Keep: Keep{Blocks: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c.append(l, c.next(1, 10), c.next(1, 10))
}

// fullLedger returns a closed ledger with a closing block among its first blocks, on a disk with so many free bytes. If crashes is set,
// its logs are those of a process that was killed.
func fullLedger(t *testing.T, disk string, free int64, crashes bool) (*blockMaker, Config) {
	c, cfg := prunableLedger(t, disk, crashes)
	fillDisk(t, disk, free)
	return c, cfg
}

// prunableLedger is fullLedger without filling the disk.
func prunableLedger(t *testing.T, disk string, crashes bool) (*blockMaker, Config) {
	valueLogFileSize = 4 << 20
	c := newAmendableChain(t, genesis.Limits{})
	cfg := Config{Dir: filepath.Join(disk, "ledger"), Genesis: c.genesis, Keep: Keep{Blocks: 3}}
	written := t.TempDir()

	l := c.open(written)
	c.append(l, c.next(5, 60<<10), c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: 15_000}))
	for range 80 {
		c.append(l, c.next(30, 60<<10))
	}
	if !crashes {
		testkit.NoError(t, l.Close())
	}

	testkit.NoError(t, exec.Command("cp", "-a", written, cfg.Dir).Run())
	return c, cfg
}

// wantPruned checks that a ledger opens, takes a block, and is intact.
func wantPruned(t *testing.T, c *blockMaker, cfg Config) {
	t.Helper()
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if l.Base() < 70 || l.Tip() != c.tip {
		t.Errorf("the ledger has the blocks from %d to %d", l.Base(), l.Tip().Height)
	}
	c.append(l, c.next(1, 10))
	testkit.NoError(t, l.Close())

	if _, err := Verify(cfg.Dir, c.genesis, nil); err != nil {
		t.Error(err)
	}
}

func emptyDisk(t *testing.T, disk string) {
	testkit.NoError(t, removeMatching(disk, "another*"))
	testkit.NoError(t, os.RemoveAll(filepath.Join(disk, "ledger")))
}

func TestLargeLedgerPrunesWithoutAnyFreeSpace(t *testing.T) {
	disk, here := inOwnNamespace(t)
	if !here {
		return
	}

	const onlyForOldLimits = 25 << 20 // the closing block has raised the limits
	for _, start := range []struct {
		free    int64
		crashes bool
	}{{0, false}, {0, true}, {onlyForOldLimits, false}} {
		c, cfg := fullLedger(t, disk, start.free, start.crashes)
		all := cfg
		all.Keep = Keep{Blocks: 1000}
		if _, err := Open(all); !errors.Is(err, errNoSpace) {
			t.Errorf("with nothing to delete: %v", err)
		}

		wantPruned(t, c, cfg)
		emptyDisk(t, disk)
	}
}

// A full XFS creates not even an empty file, and neither XFS nor Btrfs frees the space of deleted files at once.
func TestLargeFullXFSAndBtrfsArePruned(t *testing.T) {
	parent, here := inOwnNamespace(t)
	if !here {
		return
	}

	for _, kind := range []string{"xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			v, image := loopVolume{t: t, dir: parent}, filepath.Join(t.TempDir(), "image")
			v.run("truncate", "-s", "320M", image)
			v.run("mkfs."+kind, "-q", image)
			v.run("mount", "-o", "loop", image, v.dir)
			defer v.run("umount", "--lazy", v.dir)

			c, cfg := prunableLedger(t, v.dir, false)
			for range 3 { // a sync frees what the file system has allocated ahead
				exec.Command("sh", "-c", `cat /dev/zero >>"$0/log"; sync -f "$0"`, v.dir).Run()
			}
			wantPruned(t, c, cfg)
		})
	}
}

// The process ends on a volume that can create no file, when it has recorded the height and deleted files.
func TestLargeInterruptedPruningWithoutANewFileIsCompleted(t *testing.T) {
	disk, here := inOwnNamespace(t)
	if !here {
		return
	}
	c, cfg := fullLedger(t, disk, 0, false)
	var stat syscall.Statfs_t
	testkit.NoError(t, syscall.Statfs(disk, &stat))
	limitInodes(t, disk, stat.Files-stat.Ffree)

	interruptPruning(t, c, cfg)
	limitInodes(t, disk, stat.Files)
	wantPruned(t, c, Config{Dir: cfg.Dir, Genesis: c.genesis})
}

func limitInodes(t *testing.T, disk string, count uint64) {
	t.Helper()
	testkit.NoError(t, syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", count)))
}

// The process ends when it has deleted files, and before it has carried the closing block. The next start has no setting keep.
func TestLargeInterruptedPruningOfAFullDiskIsCompleted(t *testing.T) {
	disk, here := inOwnNamespace(t)
	if !here {
		return
	}
	c, cfg := fullLedger(t, disk, 0, false)

	interruptPruning(t, c, cfg)
	wantPruned(t, c, Config{Dir: cfg.Dir, Genesis: c.genesis})
}

// interruptPruning leaves the ledger on a full disk as a process does that ends after it has deleted files.
func interruptPruning(t *testing.T, c *blockMaker, cfg Config) {
	t.Helper()
	cfg.MayBeFull = true
	l := testkit.Must(Open(cfg))
	l.db.storage.(*directory).openNewest = func(string, *chain.Rules, *slog.Logger) (*badgerStore, error) { return nil, errDisk }
	if err := l.MakeRoom(func() uint64 { return noLimit }); !errors.Is(err, errDisk) {
		t.Fatal(err)
	}
	testkit.NoError(t, l.Close())

	if _, err := Verify(cfg.Dir, c.genesis, nil); err == nil || errors.Is(err, ErrCorrupt) {
		t.Errorf("the check meanwhile: %v", err)
	}
}

// A peer has begun a span since its start, so both are open for writing when the full disk ends it.
func TestLargeFullDiskIsPrunedWithTwoUncleanSpans(t *testing.T) {
	disk, here := inOwnNamespace(t)
	if !here {
		return
	}
	valueLogFileSize, minSpanBytes, sizeInterval = 4<<20, 8<<20, 1
	c, written := newChain(t, genesis.Limits{MaxLifetime: 50}), t.TempDir()
	l := c.open(written)
	l.SetKeep(Keep{Blocks: 1000})
	for range 80 {
		c.append(l, c.next(30, 60<<10))
	}
	if spans := len(l.db.spans.list()); spans != 2 {
		t.Fatalf("the ledger has %d spans", spans)
	}

	cfg := Config{Dir: filepath.Join(disk, "ledger"), Genesis: c.genesis, Keep: Keep{Blocks: 3}}
	testkit.NoError(t, exec.Command("cp", "-a", written, cfg.Dir).Run())
	fillDisk(t, disk, 10<<20)
	wantPruned(t, c, cfg)
}

// A container's /dev/shm has 64 MiB by default.
func TestLargeFullDiskIsPrunedWithASmallTemporaryDirectory(t *testing.T) {
	disk, here := inOwnNamespace(t)
	if !here {
		return
	}
	small := t.TempDir()
	testkit.NoError(t, syscall.Mount("tmpfs", small, "tmpfs", 0, "size=64m"))
	defer syscall.Unmount(small, syscall.MNT_DETACH)

	c, cfg := fullLedger(t, disk, 10<<20, true)
	t.Setenv("TMPDIR", small)
	wantPruned(t, c, cfg)
}
