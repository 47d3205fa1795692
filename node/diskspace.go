package node

import (
	"context"
	"fmt"
	"time"

	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/hooks/ledgerhook"
)

// checkSnapshotSpace returns an error unless a directory has room for another chunk of a snapshot of some size.
func (v *view) checkSnapshotSpace(dir string, size int64) error {
	free, forLedger, err := ledgerhook.DiskSpace(dir, v.rules().Limits)
	if err != nil {
		return fmt.Errorf("reading the free disk space of %s: %w", dir, err)
	}

	reserved := forLedger + uint64(snapshots.Margin(size))
	if free < reserved+uint64(min(size, certificate.MaxChunk)) {
		return fmt.Errorf("the disk is full: %d MiB are free below %s, and this snapshot leaves %d for the ledger: make room",
			free>>20, dir, reserved>>20)
	}
	return nil
}

// appStartTimeout is how long a node with a full disk waits for its application, which may be starting at the same time.
const appStartTimeout = 30 * time.Second

// makeRoom prunes the ledger of a node with an application if the disk is full. Without an application, ledger.Open does that.
func makeRoom(n *Node) error {
	if n.app == nil {
		return nil
	}

	var appErr error
	err := n.ledger.MakeRoom(func() uint64 {
		n.log.Info("the disk is full, so the peer asks the application which blocks it needs")
		ctx, cancel := context.WithTimeout(context.Background(), appStartTimeout)
		defer cancel()
		if appErr = n.app.ReleaseBlocks(ctx); appErr != nil {
			return 0
		}

		n.snapshots.MakeRoom(context.Background())
		if n.cfg.OnBlock != nil { // it may need any block
			return 0
		}
		return n.snapshots.KeepFrom()
	})

	switch {
	case err == nil:
		return nil
	case appErr != nil:
		return fmt.Errorf("%w; no block was pruned, since the application does not work: %w", err, appErr)
	}
	return fmt.Errorf("%w; the application needs the blocks from height %d on, and keep is %v",
		err, max(n.snapshots.KeepFrom(), n.ledger.Base()), n.cfg.Keep)
}
