package ledger

import (
	"path/filepath"
	"testing"
)

// Two peers have the homes peer1 and peer[1]. The second one begins its chain at a snapshot.
func TestBracketsInTheDirectoryMatchNoOtherLedger(t *testing.T) {
	c, dir := newChangingChain(t, 12), t.TempDir()
	own, other := filepath.Join(dir, "peer[1]"), filepath.Join(dir, "peer1")
	l := c.open(own)
	full := c.open(other)
	c.append(full, c.blocks...)
	s, after := c.checkSnapshot(full, 8)
	if err := full.Close(); err != nil {
		t.Fatal(err)
	}
	if err := l.Install(s, after); err != nil {
		t.Errorf("installing: %v", err)
	}
	l.Close()
	for _, dir := range []string{own, other} {
		l, err := Open(Config{Dir: dir, Genesis: c.genesis})
		if err != nil {
			t.Errorf("the next start of %s: %v", filepath.Base(dir), err)
			continue
		}
		if dir == other && l.Tip().Height != 12 {
			t.Errorf("the ledger of %s ends at height %d, and had 12 blocks", filepath.Base(dir), l.Tip().Height)
		}
		l.Close()
	}
}
