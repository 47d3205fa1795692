package ledger

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ledger/internal/badgerfiles"
)

// The advice to the kernel would have no effect, in silence, if Badger renamed a field.
func TestBadgersOpenLogsAreFound(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	l := c.open(t.TempDir())
	c.append(l, c.next(1, 2000))

	db := badgerOf(l).db
	for _, log := range []badgerfiles.OpenLog{badgerfiles.CurrentWAL(db), badgerfiles.CurrentValueLog(db)} {
		if log.Data == nil {
			t.Fatal("a log is unknown")
		}
		scanned, err := badgerfiles.ScanLog(log.File.Name())
		if err != nil || scanned.ValidEnd != int64(log.End) {
			t.Errorf("%s ends at %d, not at %d: %v", scanned.Path, scanned.ValidEnd, log.End, err)
		}
	}
}

// loopVolume is an ext4 file system on a loop device.
type loopVolume struct {
	t           *testing.T
	dir, device string
}

// run returns the output of a program. It skips the test if the machine lacks the program, or loop devices.
func (v loopVolume) run(program string, args ...string) string {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		v.t.Skipf("%s: %v: %s", program, err, out)
	}
	return strings.TrimSpace(string(out))
}

func newLoopVolume(t *testing.T, parent string, readAheadKiB int) loopVolume {
	v := loopVolume{t: t, dir: t.TempDir()}
	image := filepath.Join(parent, "image")
	v.run("mkfs.ext4", "-q", "-F", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "200M")
	v.run("mount", "-o", "loop", image, v.dir)
	t.Cleanup(func() { v.run("umount", v.dir) })

	v.device = v.run("findmnt", "-no", "SOURCE", v.dir)
	before := v.run("blockdev", "--getra", v.device)
	v.run("blockdev", "--setra", strconv.Itoa(2*readAheadKiB), v.device)
	t.Cleanup(func() { v.run("blockdev", "--setra", before, v.device) })
	return v
}

// writtenBytes returns how much the device has written.
func (v loopVolume) writtenBytes() int {
	v.run("sync", "-f", v.dir)
	counters := strings.Fields(v.run("cat", filepath.Join("/sys/block", filepath.Base(v.device), "stat")))
	sectors, err := strconv.Atoi(counters[6])
	testkit.NoError(v.t, err)
	return sectors * 512
}

func TestLargeSmallBlocksCostFewPagesWithAnyReadAhead(t *testing.T) {
	dir, isInside := inOwnNamespace(t)
	if !isInside {
		return
	}
	for _, readAheadKiB := range []int{0, 128, 4096} {
		t.Run(strconv.Itoa(readAheadKiB), func(t *testing.T) {
			volume := newLoopVolume(t, dir, readAheadKiB)
			c := newChain(t, genesis.Limits{})
			l := c.open(volume.dir)
			for range 32 { // the kernel's folios grow as long as it reads ahead
				c.append(l, c.next(10, 60<<10))
			}

			// For a second after a new file, commits also sync the directory. That writes the file system's journal
			// once for each tick of the kernel's clock, so the figure would depend on the machine's speed.
			testkit.NoError(t, os.Chtimes(badgerOf(l).dir, time.Time{}, time.Now().Add(-time.Hour)))

			const blocks = 200
			before := volume.writtenBytes()
			for range blocks {
				c.append(l, c.next(1, 2000))
			}
			each := (volume.writtenBytes() - before) / blocks

			// A block costs 3.6 pages, and at least 5.2 if the logs' pages are not written ahead.
			if most := 9 * os.Getpagesize() / 2; each > most {
				t.Errorf("a block of 2 kB costs %d KiB at the device, want at most %d", each>>10, most>>10)
			}
		})
	}
}
