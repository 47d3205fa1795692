package node

import (
	"path/filepath"
	"testing"

	"grapevine/block"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/statesync"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/ledger"
)

// SnapshotStatus returns the status of a node's snapshots.
func SnapshotStatus(n *Node) statesync.Status {
	if n.snapshots == nil {
		return statesync.Status{}
	}
	return n.snapshots.Status()
}

// FillSnapshotDisk gives the snapshots a volume of their own, with so many bytes more than the ledger needs, while isFull returns true.
func FillSnapshotDisk(t *testing.T, room uint64, isFull func() bool) {
	t.Cleanup(func() { ledgerhook.DiskSpace = ledger.DiskSpace })
	ledgerhook.DiskSpace = func(dir string, limits block.Limits) (free, needed uint64, err error) {
		free, needed, err = ledger.DiskSpace(dir, limits)
		if filepath.Base(dir) == homefile.Snapshots && isFull() {
			free = needed + room
		}
		return free, needed, err
	}
}

// ExchangeOf returns the means by which a node asks other members for outcomes and snapshots.
func ExchangeOf(n *Node) exchange.Peers { return n.exchange }

// AppProblem returns why the application keeps a node from being ready.
func AppProblem(n *Node) error { return n.app.Status().Problem }
