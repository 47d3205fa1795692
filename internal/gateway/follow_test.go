package gateway_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/dirglob"
	"grapevine/internal/homefile"
	"grapevine/ledger"
)

func TestDamageOfTheIndexHidesNoTransaction(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(path string) error{
		"a file is missing":   os.Remove,
		"entries are cut off": func(path string) error { return os.Truncate(path, 72) },
		"a file is empty":     func(path string) error { return os.Truncate(path, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startOrderer(t, onDisk(t))
			p.commitAll(5, func(i int) string { return fmt.Sprint(i) })
			p.find("4")
			p.Close()
			p.start()
			p.commit("later")
			p.find("later")
			p.Close()
			files, _ := dirglob.Match(filepath.Join(p.cfg.Dir, homefile.GatewayIndex), "*.hashes")
			if len(files) != 2 || damage(files[0]) != nil {
				t.Fatalf("the files are %v", files)
			}
			p.start()
			if _, problem := try[foundTx](p, "tx", object{"hash": hashOf("0")}); problem != "" {
				t.Errorf("an executed transaction gives: %s", problem)
			}
			// The same damage while the peer runs.
			p.Close()
			p.start()
			files, _ = dirglob.Match(filepath.Join(p.cfg.Dir, homefile.GatewayIndex), "*.hashes")
			damage(files[0])
			p.wantError("tx", object{"hash": hashOf("0")}, "builds its index again")
			p.commit("last")
			p.await("the index is built again", func() bool {
				_, problem := try[foundTx](p, "tx", object{"hash": hashOf("0")})
				if strings.Contains(problem, "not found") {
					t.Fatal(problem)
				}
				return problem == ""
			})
		})
	}
}

func TestKeptExecutionIsFoundAfterAnEarlierOneIsPruned(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, nil)
	p.commit("fail")
	again := p.commit("fail")
	p.commit("last")
	p.find("last")
	p.await("block 1 is pruned", func() bool {
		p.PruneNow(ledger.Keep{Blocks: 2})
		_, problem := try[any](p, "block", object{"height": 1})
		return strings.Contains(problem, "lowest height is 2")
	})
	if got, problem := try[foundTx](p, "tx", object{"hash": hashOf("fail")}); got.Height != again.Height {
		t.Errorf("block %d has the payload, and tx gives: %s", again.Height, problem)
	}
}
