package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"grapevine/cmd/peer/internal/submit"
	"grapevine/genesis"
	"grapevine/internal/home/appgenesis"
	"grapevine/internal/text/textfile"
)

// The test is not parallel, since it counts the allocations of the process.
func TestLargeWrongFileIsRefusedByItsBeginning(t *testing.T) {
	const size = 256 << 20
	for _, start := range []string{"\x1F\x8B", `["`, "{}\n{}"} {
		path := filepath.Join(t.TempDir(), "wrong")
		if err := os.WriteFile(path, []byte(start+strings.Repeat("x", textfile.MaxSmall)), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
		for name, read := range map[string]func() (any, error){
			"proof":            func() (any, error) { return readProof(nil, path) },
			"new genesis":      func() (any, error) { return appgenesis.Read(path) },
			"existing genesis": func() (any, error) { return appgenesis.Load(path, &genesis.Genesis{AppGenesis: "00"}) },
			"IDs":              func() (any, error) { return submit.ReadIDs(path) },
			"lines":            func() (any, error) { return submit.ReadPayloads(path, nil, submit.Text, 1000) },
			"raw lines":        func() (any, error) { return submit.ReadPayloads(path, nil, submit.RawLines, 1000) },
		} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := read()
			runtime.ReadMemStats(&after)
			if used := after.TotalAlloc - before.TotalAlloc; err == nil || !strings.Contains(err.Error(), path) || used > size/2 {
				t.Errorf("%q as %s: got %.200v, with %d MiB", start, name, err, used>>20)
			}
		}
	}
}

func TestLargeProofIsReadWhole(t *testing.T) {
	for _, start := range []string{"Dear Bob,\n> -----BEGIN GRAPEVINE PROOF-----\n", `{"proof": "`} {
		file := start + strings.Repeat("x", textfile.MaxSmall)
		if text, err := readProof(strings.NewReader(file), "-"); string(text) != file || err != nil {
			t.Errorf("%q: got %d of %d bytes, %v", start, len(text), len(file), err)
		}
	}
}
