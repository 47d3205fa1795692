package ledger

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A ledger on a volume of its own commits and prunes as any other: if its directory is a link, and if the directory has what the file
// system puts there, which the peer's user may not read.
func TestLedgerOnAVolumeOfItsOwn(t *testing.T) {
	smallSpans(t)
	c := newChain(t, spanLimits)
	for range 31 {
		c.next(1, 10)
	}
	for name, prepare := range map[string]func(t *testing.T, volume string) (dir string, err error){
		"link": func(t *testing.T, volume string) (string, error) {
			link := filepath.Join(t.TempDir(), "ledger")
			return link, os.Symlink(volume, link)
		},
		"lost+found": func(t *testing.T, volume string) (string, error) {
			return volume, os.Mkdir(filepath.Join(volume, "lost+found"), 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := prepare(t, t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			c := *c
			c.tb = t
			l := c.open(dir)
			l.SetKeep(Keep{Blocks: 1000})
			c.append(l, c.blocks...)
			c.prune(l, Keep{Bytes: 16 << 10}, noLimit)
			if got, want := firstsOf(l), "[21 31]"; got != want {
				t.Errorf("the spans begin at %s, want %s; the ledger reports %d bytes", got, want, l.DiskBytes())
			}
		})
	}
}

// Directories that are not the ledger's, such as the snapshots of a file server, do not count against Keep.Bytes.
func TestForeignDirectoriesCostNoBlocks(t *testing.T) {
	smallSpans(t)
	c := newChain(t, spanLimits)
	for range 21 {
		c.next(1, 10)
	}
	l := c.open(t.TempDir())
	c.prune(l, Keep{Blocks: 1000}, noLimit)
	c.append(l, c.blocks...)
	c.prune(l, Keep{Blocks: 1000}, noLimit)
	size, snapshots := l.DiskBytes(), filepath.Join(l.db.name, ".snapshot")
	if err := errors.Join(os.Mkdir(snapshots, 0o700), os.WriteFile(filepath.Join(snapshots, "000001.vlog"), make([]byte, 2<<20), 0o600)); err != nil {
		t.Fatal(err)
	}
	c.prune(l, Keep{Bytes: size + 1<<20}, noLimit)
	c.checkFrom(l, 1)
}
