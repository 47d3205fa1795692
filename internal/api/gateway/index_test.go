package gateway

import (
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"grapevine/durable"
)

func keyFor(n int) key { return keyOf(sha256.Sum256([]byte{byte(n), byte(n >> 8)})) }

func openSmall(t *testing.T, dir string) *index {
	t.Helper()
	x := openIndex(dir, 1)
	x.flushEntries = 16
	return x
}

// Random blocks, duplicates and crashes give what a list gives, in bounded memory and few files.
func TestIndexAgreesWithAList(t *testing.T) {
	const payloads, blocks = 200, 60
	rng, dir := rand.New(rand.NewPCG(1, 2)), t.TempDir()
	x, chain := openSmall(t, dir), [][]entry{nil}
	for height := uint64(1); height <= blocks; height++ {
		chain = append(chain, nil)
		for i := range rng.IntN(12) {
			chain[height] = append(chain[height], entry{keyFor(rng.IntN(payloads)), height, i, rng.IntN(3) == 0})
		}
		if rng.IntN(8) == 0 {
			x = openSmall(t, dir)
		}
		for h := x.position().height + 1; h <= height; h++ {
			if err := x.add(chain[h], position{height: h}); err != nil {
				t.Fatal(err)
			}
		}
		if x.unflushed > x.flushEntries+12 || len(x.runs) > 4 {
			t.Fatalf("%d entries are in memory, and there are %d files", x.unflushed, len(x.runs))
		}
	}
	for from := uint64(1); from < blocks; from += 13 {
		want := map[key]entry{}
		for _, entries := range chain[from:] {
			for _, e := range entries {
				if _, ok := want[e.key]; !ok || e.succeeded {
					want[e.key] = e
				}
			}
		}
		for n := range payloads + 10 {
			if got, found, err := x.find(keyFor(n), from, blocks); err != nil || got != want[keyFor(n)] || found != (got.height > 0) {
				t.Errorf("from height %d, payload %d has %v, want %v: %v", from, n, got, want[keyFor(n)], err)
			}
		}
	}
	if err := x.reset(); err != nil || openSmall(t, dir).position() != (position{}) {
		t.Errorf("a reset leaves files: %v", err)
	}
}

func TestPruningBoundsTheIndex(t *testing.T) {
	const kept = 40
	for _, dir := range []string{"", t.TempDir()} {
		x := openSmall(t, dir)
		for height := uint64(1); height <= 400; height++ {
			if err := x.add([]entry{{key: keyFor(int(height)), height: height}}, position{height: height}); err != nil {
				t.Fatal(err)
			}
			base := max(height, kept) - kept + 1
			if err := x.prune(base); err != nil {
				t.Fatal(err)
			}
			count := len(x.recent)
			for _, r := range x.runs {
				count += r.count
			}
			_, hasFirst, _ := x.find(keyFor(int(base)), base, height)
			_, hasPruned, _ := x.find(keyFor(int(base-1)), base, height)
			if count > 3*kept || !hasFirst || hasPruned {
				t.Fatalf("at height %d there are %d entries; the first is found: %v, and a pruned one: %v", height, count, hasFirst, hasPruned)
			}
		}
	}
}

func TestEveryChangedByteOfTheIndexIsNoticed(t *testing.T) {
	dir := t.TempDir()
	x := openSmall(t, dir)
	x.add([]entry{{key: keyFor(1), height: 1}}, position{height: 1})
	if err := x.flush(); err != nil {
		t.Fatal(err)
	}
	path := x.runs[0].path
	content, _ := os.ReadFile(path)
	for i := range content {
		content[i] ^= 0x10
		os.WriteFile(path, content, 0o644)
		x := openSmall(t, dir)
		if _, _, err := x.find(keyFor(1), 1, 1); err == nil || x.damage.Load() == nil {
			t.Fatalf("with byte %d changed, the error is %v", i, err)
		}
		content[i] ^= 0x10
	}
}

func TestStartRemovesUnfinishedFiles(t *testing.T) {
	dir := t.TempDir()
	os.WriteFile(dir+"/1"+runSuffix+durable.Unfinished, []byte(magic), 0o644)
	openSmall(t, dir)
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the files are %v: %v", files, err)
	}
}

func TestFlushCreatesADeletedDirectory(t *testing.T) {
	dir := t.TempDir() + "/index"
	x := openSmall(t, dir)
	x.add([]entry{{key: keyFor(1), height: 1}}, position{height: 1})
	os.RemoveAll(dir)
	if err := x.flush(); err != nil || openSmall(t, dir).position().height != 1 {
		t.Errorf("the entry is not stored: %v", err)
	}
}

func TestIndexWritesNoRunWithoutRoom(t *testing.T) {
	x := openSmall(t, t.TempDir())
	room, full := int64(headSize+x.flushEntries*entrySize), errors.New("full")
	x.checkRoom = func(bytes int64) error {
		if bytes > room {
			return full
		}
		return nil
	}
	add := func(height uint64) error {
		var entries []entry
		for i := range x.flushEntries {
			entries = append(entries, entry{keyFor(i), height, i, true})
		}
		return x.add(entries, position{height: height})
	}

	if err := errors.Join(add(1), add(2), add(3)); err != nil || len(x.runs) != 2 {
		t.Fatalf("with room for no merge: %d runs, %v", len(x.runs), err)
	}
	room--
	if err := add(4); !errors.Is(err, full) || len(x.runs) != 2 {
		t.Errorf("with room for no run: %d runs, %v", len(x.runs), err)
	}
}
