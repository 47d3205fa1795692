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
