package statetest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

// alter changes the value of k in all snapshots of a home or a backup. A forgery also gets a matching manifest and name.
func alter(t *testing.T, dir string, isForgery bool) {
	dir = filepath.Join(dir, homefile.Snapshots)
	store := testkit.Must(snapshots.Open(dir, nil))
	for _, s := range store.All() {
		chunk := bytes.Replace(testkit.Must(s.ReadChunk(0, nil)), []byte("right"), []byte("wrong"), 1)
		if !isForgery {
			must(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d-%s", s.Height(), s.Hash), "000000.chunk"), chunk, 0o644))
			continue
		}

		draft := testkit.Must(store.NewDraft(s.Manifest.State, nil))
		must(t, draft.Append(chunk))
		testkit.Must(draft.Commit(s.Signed()))
		must(t, store.Remove(s))
	}
}

func TestLargeAlteredChunkIsNeverRestored(t *testing.T) { testAlteration(t, false) }

func TestLargeForgedManifestIsNeverRestored(t *testing.T) { testAlteration(t, true) }

func testAlteration(t *testing.T, isForgery bool) {
	n := newPrunedNetwork(t, setup{orderers: 1, members: 1})
	p, neighbour := n.peers[0], n.peers[1]
	name := fmt.Sprint(n.height, "-")

	p.do("backup", "saved", "--home", p.home)
	alter(t, filepath.Join(n.dir, "saved"), isForgery)
	p.run("ledger", "verify", "saved").Want(t, cli.ExitCheckFailed, name)
	p.run("restore", "saved", "--home", "restored").Want(t, cli.ExitCheckFailed, name)

	p.stop()
	neighbour.stop()
	alter(t, p.home, isForgery)
	p.run("ledger", "verify", "--home", p.home).Want(t, cli.ExitCheckFailed, name)
	p.run("backup", "second", "--home", p.home).Want(t, cli.ExitCheckFailed, name)

	// Without its application the neighbour offers nothing, so only the altered snapshots exist.
	p.resetApp()
	p.start()
	neighbour.start("--app=")
	p.await("it has found no usable snapshot", func(s *status) bool {
		return s.Ready || strings.Contains(s.App.Problem, "no member offers")
	})
	if log := p.app.log.String(); strings.Contains(log, "restoring") {
		t.Fatalf("the application has got an altered snapshot: %s", log)
	}

	neighbour.stop()
	neighbour.start()
	p.wantWorking()
}
