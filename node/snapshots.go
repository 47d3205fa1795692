package node

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"time"

	"grapevine/block"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/statesync"
	"grapevine/internal/files/homefile"
)

// minSnapshotInterval is the least Config.SnapshotInterval.
const minSnapshotInterval = time.Second

func (c Config) validateSnapshots() error {
	if c.SnapshotInterval != 0 && c.SnapshotInterval < minSnapshotInterval {
		return fmt.Errorf("snapshot_interval %v: want at least %v, or 0 for no snapshots", c.SnapshotInterval, minSnapshotInterval)
	}
	if c.wantsSnapshots() && c.App != nil && c.Dir == "" {
		return errors.New("node: snapshots need a data directory: set Config.Dir, or neither SnapshotInterval nor AppSnapshot")
	}
	return nil
}

func (c Config) wantsSnapshots() bool { return c.SnapshotInterval > 0 || c.AppSnapshot != block.ID{} }

// openSnapshots opens the application's snapshots. It does so even if the node takes none, since stored ones remain restorable.
func openSnapshots(n *Node) error {
	if n.app == nil || n.cfg.Dir == "" {
		return nil
	}

	dir := n.path(homefile.Snapshots)
	store, damage := snapshots.Open(dir, func(bytes int64) error { return n.checkSnapshotSpace(dir, bytes) })
	if err := errors.Join(damage, store.RemoveLeftovers()); err != nil {
		n.log.Warn("a stored snapshot is damaged", "err", err)
	}

	n.snapshots = statesync.New(statesync.Config{
		Key:            n.cfg.Key,
		App:            n.cfg.App,
		Runner:         n.app,
		Ledger:         n.ledger,
		Store:          store,
		Peers:          n.exchange,
		Interval:       n.cfg.SnapshotInterval,
		Vouched:        n.cfg.AppSnapshot,
		IsCaughtUp:     func() bool { return n.catchup.isAtTip() && n.driver.CatchupError() == nil },
		IsStranded:     n.catchup.isStranded,
		LaterState:     n.driver.LaterState,
		IsShortOfRoom:  func() bool { return n.checkSnapshotSpace(dir, math.MaxInt64) != nil },
		UnreadableFile: filepath.Join(dir, homefile.Unreadable),
		Objectors:      n.comparison.objectors,
		Backfilled:     func() uint64 { return n.driver.Backfill().Height },
		Logger:         n.log,
	})
	n.catchup.whyStranded = n.snapshots.Stranded
	n.exchange.Holder = n.snapshots.Holder()
	n.app.UseSnapshots(execution.SnapshotConfig{
		Keeper:        n.snapshots,
		IsOn:          n.cfg.SnapshotInterval > 0,
		PrefersReplay: !n.cfg.wantsSnapshots(),
		MarkerFile:    n.path(homefile.Restoring),
	})
	return nil
}

// isStranded reports whether the neighbours seem to have pruned the ledger's next block.
func (w *catchupWatch) isStranded() bool {
	p := w.driver.Progress()
	return p.NextBlockLost || p.Uncorroborated || w.driver.CatchupError() != nil
}
