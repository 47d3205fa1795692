package statesync

import (
	"testing"
	"time"

	"grapevine/app"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
	"grapevine/internal/test/testkit"
)

// withOwnHeights is an ABCI application, which may or may not make snapshots.
type withOwnHeights struct {
	app.Application
	transfer.Remote
}

func (withOwnHeights) SnapshotSupport() transfer.Support { return transfer.OwnHeights }

func TestFailedRestoreGovernsPruningWithoutAnySnapshot(t *testing.T) {
	empty := testkit.Must(snapshots.Open(t.TempDir(), nil))
	k := &Keeper{cfg: Config{App: withOwnHeights{}, Store: empty, Interval: time.Hour}}
	if k.governsPruning() {
		t.Fatal("pruning waits for an application that has never had a snapshot")
	}

	k.failed.Store(&failedRestore{Height: 4})
	if !k.governsPruning() {
		t.Error("the peer prunes what the application releases, although its restore has failed")
	}
}
