package node

import (
	"context"
	"errors"
	"math"
	"time"

	"grapevine/ledger"
)

// pruneInterval is the time between two looks at whether the ledger has more than Config.Keep (a guess: disk space comes back within
// seconds, and a look reads only the sizes of files).
const pruneInterval = 2 * time.Second

// pruneLedger deletes old blocks while the node runs, as Config.Keep says.
func (n *Node) pruneLedger(ctx context.Context) error {
	keep, failed := n.cfg.Keep, false
	for {
		n.ledger.SetKeep(keep)
		var due <-chan time.Time // nil while everything is kept
		if keep != (ledger.Keep{}) {
			err := n.ledger.Prune(time.Now(), n.keepFrom())
			if err != nil && !failed && !errors.Is(err, ledger.ErrClosed) {
				n.cfg.Logger.Error("cannot delete old blocks", "keep", keep, "err", err)
			}
			failed = err != nil
			due = time.After(pruneInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case keep = <-n.keep:
		case <-due:
		}
	}
}

// keepFrom returns the lowest height whose block must not be deleted, since OnBlock has not had it, or a snapshot needs it.
func (n *Node) keepFrom() uint64 {
	height := uint64(math.MaxUint64)
	if n.cfg.OnBlock != nil {
		height = n.delivered.Load() + 1
	}
	if n.snapshots != nil {
		height = min(height, n.snapshots.KeepFrom())
	}
	return height
}

// SetKeep replaces Config.Keep while the node is running.
func (n *Node) SetKeep(k ledger.Keep) {
	select {
	case n.keep <- k:
	case <-n.closed:
	}
}

// PruneNow deletes what k does not keep, once. Config.Keep continues to apply.
func (n *Node) PruneNow(k ledger.Keep) error { return n.ledger.PruneTo(k, time.Now(), n.keepFrom()) }
