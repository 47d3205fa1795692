package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

func TestDamageOfTheIndexHidesNoTransaction(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(path string) error{
		"a file is missing":    os.Remove,
		"entries are cut off":  func(path string) error { return os.Truncate(path, 72) },
		"a file is unreadable": func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o755)) },
		"a file is empty":      func(path string) error { return os.Truncate(path, 0) },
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
			testkit.Wait(p.t, "the index is built again", func() bool {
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
	testkit.Wait(p.t, "block 1 is pruned", func() bool {
		p.PruneNow(ledger.Keep{Blocks: 2})
		_, problem := try[any](p, "block", object{"height": 1})
		return strings.Contains(problem, "lowest height is 2")
	})
	if got, problem := try[foundTx](p, "tx", object{"hash": hashOf("fail")}); got.Height != again.Height {
		t.Errorf("block %d has the payload, and tx gives: %s", again.Height, problem)
	}
}

func TestIndexIsBuiltAgainAfterItsDirectoryIsDeleted(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.commit("a")
	p.find("a")
	p.Close()
	p.start()
	if err := os.RemoveAll(filepath.Join(p.cfg.Dir, homefile.GatewayIndex)); err != nil {
		t.Fatal(err)
	}
	p.wantError("tx", object{"hash": hashOf("a")}, "builds its index again")
	p.commit("b")
	testkit.Wait(p.t, "the index is built again", func() bool {
		_, problem := try[foundTx](p, "tx", object{"hash": hashOf("a")})
		return problem == ""
	})
}

// failing is an application that returns correct state hashes, but an error code for every transaction up to a height.
type failing struct {
	*bank
	upTo uint64
}

func (a failing) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := a.App.Execute(ctx, b)
	for i := range o.Results {
		if b.Height <= a.upTo {
			o.Results[i] = app.Result{Code: 5}
		}
	}
	return o, err
}

func TestIndexFollowsARepairThatChangesOnlyCodes(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = failing{p.app, 2}
	p.start()
	p.commit("a")
	p.commit("a")
	p.find("a")
	p.Close()
	p.app.Restart(0)
	p.app.SetHook(func(_ context.Context, point string, _ uint64) error {
		if point == "Execute" {
			time.Sleep(100 * time.Millisecond) // as in a real application
		}
		return nil
	})
	p.cfg.App, p.cfg.AppTrust = failing{p.app, 1}, 2
	p.start()
	p.awaitHeight(2)
	p.commit("later")
	p.find("later")
	if second := call[foundTxs](p, "tx_search", object{"query": "tx.height=2"}); second.Txs[0].TxResult.Code != 0 {
		t.Fatalf("the repair has not worked: %v", second)
	}
	if got := p.find("a"); got.Height != 2 {
		t.Errorf("the payload has succeeded in block 2, and tx gives the code %d in block %d", got.TxResult.Code, got.Height)
	}
}

func TestIndexFollowsARepairThatLeavesTheLastRecordAsItWas(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = failing{p.app, 2}
	p.start()
	p.commit("a")
	p.commit("a")
	p.commit("last")
	p.find("last")
	p.Close()
	p.app.Restart(0)
	p.cfg.App, p.cfg.AppTrust = failing{p.app, 1}, 2
	p.start()
	p.commit("later")
	p.find("later")
	if got := p.find("a"); got.Height != 2 {
		t.Errorf("the payload has succeeded in block 2, and tx gives the code %d in block %d", got.TxResult.Code, got.Height)
	}
}

func TestIndexNoticesOtherCodesInItsLastBlockAtAStart(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = failing{p.app, 2}
	p.start()
	p.commit("a")
	p.commit("a")
	p.find("a")
	p.Close()
	p.app.Restart(0)
	p.cfg.App, p.cfg.AppTrust, p.cfg.Gateway = failing{p.app, 1}, 2, false
	p.start()
	p.awaitHeight(2)
	p.Close()
	p.cfg.AppTrust, p.cfg.Gateway = 0, true
	p.start()
	p.commit("later")
	p.find("later")
	if got := p.find("a"); got.Height != 2 {
		t.Errorf("the payload has succeeded in block 2, and tx gives the code %d in block %d", got.TxResult.Code, got.Height)
	}
}
