//go:build linux

package ledger

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/ledger/internal/badgerfiles"
)

// A byte of any file of a pruned ledger with several spans is damaged. The ledger then opens with all its blocks, or an error names the file or
// the height. Whatever Open refuses, Verify reports too. The test tries two bytes of each file, except in the spans between the oldest and the
// newest one. If GRAPEVINE_FLIPS is set, it tries 40 bytes of all files.
func TestLargeFlippedBytesInSpans(t *testing.T) {
	smallSpans(t)
	seed := uint64(time.Now().UnixNano()) & 0xffffff
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	c := newLargeBlocks(t, 60)
	intact := c.prunedLedger(t)
	randomBytes, isThorough := 1, os.Getenv("GRAPEVINE_FLIPS") != ""
	if isThorough {
		randomBytes = 39
	}
	outcomes := map[string]int{}
	err := filepath.WalkDir(intact, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == lockFileName || e.Name() == "DISCARD" { // Badger does not need the statistics in DISCARD
			return err
		}
		info, err := e.Info()
		if err != nil || info.Size() <= badgerfiles.LogHeaderSize || allocatedBytes(info) == 0 {
			return err
		}
		name, err := filepath.Rel(intact, path)
		if err != nil {
			return err
		}
		if span := filepath.Dir(name); !isThorough && (span == spanName(31) || span == spanName(41)) {
			return nil
		}
		outcomes[c.flipInSpan(t, intact, name, info.Size()-1)]++
		for range randomBytes {
			outcomes[c.flipInSpan(t, intact, name, rng.Int64N(info.Size()))]++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(outcomes)
}

// flipInSpan damages a byte of a copy of a ledger, and returns what Verify and Open say to it.
func (c *blockMaker) flipInSpan(t *testing.T, intact, name string, at int64) string {
	t.Helper()
	dir := t.TempDir()
	copyDir(t, intact, dir)
	flipBit(t, filepath.Join(dir, name), at)
	_, verr := Verify(dir, c.genesis, nil)
	var f *Fault
	if verr != nil && !(errors.Is(verr, ErrCorrupt) && (strings.Contains(verr.Error(), filepath.Base(name)) || errors.As(verr, &f) && f.Height > 0)) {
		t.Errorf("%s at %d: Verify says %v", name, at, verr)
	}
	l, err := Open(Config{Dir: dir, Genesis: c.genesis})
	if err != nil {
		if verr == nil || !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "ledger "+dir+" is damaged") {
			t.Errorf("%s at %d: Open says %v, and Verify %v", name, at, err, verr)
		}
		return "refused"
	}
	defer l.Close()
	damaged := 0
	for _, want := range c.blocks[l.Base()-1:] {
		got, err := l.Block(want.Height)
		switch {
		case err == nil && got.ID() != want.ID():
			t.Errorf("%s at %d: height %d is another block", name, at, want.Height)
		case err != nil && !errors.Is(err, ErrCorrupt):
			t.Errorf("%s at %d: height %d: %v", name, at, want.Height, err)
		case err != nil:
			damaged++
		}
	}
	if l.Tip() != c.tip || damaged > 0 && verr == nil {
		t.Errorf("%s at %d: the tip is %v, %d blocks are damaged, and Verify says %v", name, at, l.Tip(), damaged, verr)
	}
	if damaged > 0 {
		return "some blocks are damaged"
	}
	if verr != nil {
		return "only Verify reports it"
	}
	return "no effect"
}
