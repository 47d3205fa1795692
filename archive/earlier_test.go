package archive

import (
	"context"
	"testing"

	"grapevine/ledger"
)

// beginningAt returns a ledger on the disk that begins with the first of some archives.
func beginningAt(t *testing.T, cfg ledger.Config, paths ...string) *ledger.Ledger {
	t.Helper()
	cfg.Dir = t.TempDir()
	l, err := ledger.Open(cfg)
	must(t, err)
	t.Cleanup(func() { l.Close() })
	_, err = Import(t.Context(), l, paths, ImportOptions{SkipEarlier: true})
	must(t, err)
	return l
}

// What an interrupted import of another branch has left does not keep the right blocks out.
func TestEarlierBlocksAfterThoseOfAnotherBranch(t *testing.T) {
	g := soloGenesis(t, "abandoned")
	dir, file := exported(t, grown(t, g, 20, "x"))
	abandoned, _ := exported(t, grown(t, g, 10, "another branch"))
	l := beginningAt(t, ledger.Config{Genesis: g}, file(11), file(16))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Import(ctx, l, []string{abandoned}, ImportOptions{Progress: func(_, _ uint64) { cancel() }})
	wantError(t, err, context.Canceled)
	if got, err := Import(t.Context(), l, []string{dir}, ImportOptions{}); err != nil || got.Blocks != 10 || l.Base() != 1 {
		t.Errorf("imported %+v, %v, and the base is %d", got, err, l.Base())
	}
}

// An archive whose blocks are all in another one changes nothing: exports of two peers cut the chain at different heights.
func TestArchiveInsideAnother(t *testing.T) {
	g := soloGenesis(t, "inside")
	from := grown(t, g, 25, "x")
	_, file := exported(t, from)
	long := t.TempDir()
	e, err := Export(t.Context(), FromLedger(from), long, ExportOptions{MaxBlocks: 12})
	must(t, err)
	t.Run("earlier blocks", func(t *testing.T) {
		l := beginningAt(t, ledger.Config{Genesis: g}, file(16), file(21))
		if got, err := Import(t.Context(), l, []string{long, file(6)}, ImportOptions{}); err != nil || got.Blocks != 15 {
			t.Errorf("imported %+v, %v", got, err)
		}
	})
	t.Run("the last blocks", func(t *testing.T) {
		got, err := Import(t.Context(), grown(t, g, 0, ""), []string{e.Files[1].Path, file(16)}, ImportOptions{SkipEarlier: true})
		if err != nil || got.Blocks != 12 {
			t.Errorf("imported %+v, %v", got, err)
		}
	})
}
