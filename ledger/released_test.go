package ledger

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
)

// A ledger of each release opens, and its files are not given another format. Once it is limited, it continues with a second span.
func TestLargeReleasedLedgers(t *testing.T) {
	archives, err := dirglob.Match("../testdata/released", "*/home.tar.gz")
	if err != nil || len(archives) < 2 {
		t.Fatalf("there are the homes %q: %v", archives, err)
	}
	for _, archive := range archives {
		home := t.TempDir()
		if out, err := exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", home).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		text, err := os.ReadFile(filepath.Join(home, "genesis.json"))
		if err != nil {
			t.Fatal(err)
		}
		g, err := genesis.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		cfg := Config{Dir: filepath.Join(home, "ledger"), Genesis: g}
		for _, limited := range []bool{false, true} {
			l, err := Open(cfg)
			if err != nil {
				t.Fatalf("%s: %v", archive, err)
			}
			want := metaValue(g.ID(), formatVersion)
			if limited {
				want = metaValue(g.ID(), spansVersion)
				s, err := l.Snapshot(l.Tip().Height)
				if err == nil {
					err = l.beginSpan(s, l.State())
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if meta, err := l.db.get([]byte(keyMeta)); err != nil || string(meta) != string(want) {
				t.Errorf("%s, limited %v: the metadata is %x: %v", archive, limited, meta, err)
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if l, err = Open(cfg); err != nil {
				t.Fatal(err)
			}
			for height := uint64(1); height <= 3; height++ {
				if _, err := l.Block(height); err != nil {
					t.Errorf("%s, limited %v: %v", archive, limited, err)
				}
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if r, err := Verify(cfg.Dir, g, nil); err != nil || r.Blocks != 3 || r.Txs != 32 {
				t.Errorf("%s, limited %v: verified %d transactions in %d blocks: %v", archive, limited, r.Txs, r.Blocks, err)
			}
		}
	}
}
