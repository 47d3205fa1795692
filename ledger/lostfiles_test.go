package ledger

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"grapevine/genesis"
)

// A ledger that has lost the files of its first span, and has later spans, is damaged and not missing.
func TestVerifyWithOnlyLaterSpans(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, spanName(100)), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(dir, newChain(t, genesis.Limits{}).genesis, nil); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Verify returns %v", err)
	}
}

// A ledger that has lost the directory of a span does not claim that the chain lacks a transaction of that span: a client would sign the
// payload again. It answers as before for the other spans.
func TestLookupInALostSpan(t *testing.T) {
	smallSpans(t)
	c, dir := newSpanChain(t, 35), t.TempDir()
	l := c.open(dir)
	l.SetKeep(Keep{Blocks: 1000})
	for _, b := range c.blocks {
		c.append(l, b)
	}
	if err := errors.Join(l.Close(), os.RemoveAll(filepath.Join(dir, spanName(11)))); err != nil {
		t.Fatal(err)
	}
	l = c.open(dir)
	defer l.Close()
	lost := c.blocks[12].Txs[0]
	if committed, _, err := l.EverCommitted(lost); !errors.Is(err, ErrCorrupt) {
		t.Errorf("EverCommitted returns %t, %v", committed, err)
	}
	if _, err := l.FindTx(lost.ID()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("FindTx returns %v", err)
	}
	for _, height := range []int{3, 25} {
		if committed, _, err := l.EverCommitted(c.blocks[height-1].Txs[0]); !committed || err != nil {
			t.Errorf("at height %d EverCommitted returns %t, %v", height, committed, err)
		}
	}
	c.append(l, c.next(1, 10))
}
