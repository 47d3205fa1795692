package node_test

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// The copy may have filled the disk, so that the ledger cannot be opened.
func TestFailedCopyOfTheJournalIsDeletedBeforeTheLedgerOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 2)
		defer w.stop()
		w.commit(0, w.tx("first"), time.Minute)
		w.stopNode(0)

		cfg := w.configs[0]
		failed := filepath.Join(cfg.Dir, "journal", "0000000000000009.journal.new")
		testkit.NoError(t, os.WriteFile(failed, []byte("unfinished"), 0o600))

		open := ledgerhook.Open
		defer func() { ledgerhook.Open = open }()
		ledgerhook.Open = func(c ledger.Config) (*ledger.Ledger, error) {
			if _, err := os.Stat(failed); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("when the ledger opens, the copy is still there: %v", err)
			}
			return open(c)
		}
		cfg.Registry = nil
		testkit.NoError(t, testkit.Must(node.New(cfg)).Close())
	})
}

// Another program fills the disk up to the ledger's reserve, and later frees it.
func TestWritersLeaveTheReserveFree(t *testing.T) {
	var isFull atomic.Bool
	defer func() { ledgerhook.DiskSpace = ledger.DiskSpace }()
	ledgerhook.DiskSpace = func(dir string, limits block.Limits) (free, needed uint64, err error) {
		free, needed, err = ledger.DiskSpace(dir, limits)
		if isFull.Load() && filepath.Base(filepath.Dir(dir)) == "small" {
			free = needed
		}
		return free, needed, err
	}

	synctest.Test(t, func(t *testing.T) {
		const member = 1
		w := newTestNetwork(t, 2, func(i int, c *node.Config) {
			if i == member {
				c.Dir, c.App = filepath.Join(t.TempDir(), "small"), new(testapp.App)
			}
		})
		defer w.stop()
		w.commit(member, w.tx("first"), time.Minute)

		isFull.Store(true)
		late := w.tx("late")
		verdict := testkit.Must(w.nodes[member].Submit(t.Context(), []*block.Tx{late}))[0]
		if !errors.Is(verdict.Err, mempool.ErrBusy) || !strings.Contains(verdict.Err.Error(), "disk") {
			t.Errorf("the verdict is %v", verdict)
		}
		if got := w.series(member)[`grapevine_bottleneck{cause="disk_space"}`]; got != 1 {
			t.Errorf("the metric of the bottleneck is %v", got)
		}
		w.commit(0, w.tx("at the orderer"), time.Minute)
		w.waitFor(time.Minute, "the results wait for room", func() bool {
			return strings.Contains(fmt.Sprint(node.AppProblem(w.nodes[member])), "the disk is full")
		})

		isFull.Store(false)
		w.waitFor(time.Minute, "the application goes on", func() bool { return node.AppProblem(w.nodes[member]) == nil })
		w.commit(member, late, time.Minute)
	})
}

// warningCounter is a log that counts the warnings of a disk that fills up.
type warningCounter struct{ atomic.Int64 }

func (c *warningCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), `level=WARN msg="the disk is filling up`) {
		c.Add(1)
	}
	return len(line), nil
}

// The warning follows the state of the disk, since an orderer may have no clients.
func TestDiskThatFillsUpGivesNotice(t *testing.T) {
	var roomMiB atomic.Uint64
	roomMiB.Store(5000)
	defer func() { ledgerhook.DiskSpace = ledger.DiskSpace }()
	ledgerhook.DiskSpace = func(string, block.Limits) (free, needed uint64, err error) {
		return (64 + roomMiB.Load()) << 20, 64 << 20, nil
	}

	synctest.Test(t, func(t *testing.T) {
		var warnings warningCounter
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) {
			c.Dir, c.Logger = t.TempDir(), slog.New(slog.NewTextHandler(&warnings, nil))
		})
		defer w.stop()

		for _, step := range []struct {
			roomMiB  uint64
			warnings int64
		}{{1024, 0}, {1000, 1}, {1100, 1}, {600, 1}, {500, 2}, {0, 3}, {60, 3}, {0, 3}, {5000, 3}, {1000, 4}} {
			roomMiB.Store(step.roomMiB)
			time.Sleep(5 * time.Second)

			if got := warnings.Load(); got != step.warnings {
				t.Errorf("with %d MiB there are %d warnings, want %d", step.roomMiB, got, step.warnings)
			}
			if got := w.series(0)["grapevine_ledger_room_bytes"]; got != float64(step.roomMiB<<20) {
				t.Errorf("with %d MiB the metric is %v", step.roomMiB, got)
			}
		}
	})
}
