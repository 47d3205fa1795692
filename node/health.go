package node

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homelock"
	"grapevine/mempool"
)

// watchDisk begins to watch the writes to the data directory. A node with an API also probes an idle disk, since its readiness decides where
// clients go.
func (n *Node) watchDisk() error {
	if n.cfg.Dir == "" {
		return nil
	}
	var probe func()
	if n.cfg.API != "" {
		probe = func() {
			for _, dir := range []string{n.cfg.Dir, n.path(ledgerDir), n.path(journalDir)} { // each may be on a volume of its own
				durable.SyncDir(dir) // an error is an answer too: the next write reports it
			}
		}
	}
	n.disk = diskwatch.Start(n.cfg.Dir, probe, n.cfg.Logger)
	n.closers = append(n.closers, n.disk.Close)
	return nil
}

// holdHome shows to other processes that the data directory is in use, and makes the node end if it leaves its path.
func (n *Node) holdHome() error {
	release, err := homelock.Hold(n.cfg.Dir)
	if err != nil {
		return err
	}
	n.closers = append(n.closers, release)
	return n.disk.Pin(".")
}

// diskError is the error of a submission while the disk does not answer. It matches mempool.ErrJournal, after which clients retry.
type diskError struct{ error }

func (diskError) Is(target error) bool { return target == mempool.ErrJournal }

// damageInterval is the interval at which a node looks for a lost home, and for damage that its ledger has found.
const damageInterval = time.Second

// awaitDamage returns an error if the home is lost, or if the ledger finds damage for which it would have refused the start, had it
// read its whole index then. Meanwhile it gives notice of a disk that fills up.
func (n *Node) awaitDamage(ctx context.Context) error {
	space := spaceNotice{log: n.log, dir: filepath.Join(n.cfg.Dir, ledgerDir)}
	space.observe(reserve{&n.view, n.cfg.Dir}.roomInLedger())

	for ticks := time.Tick(damageInterval); await(ctx, ticks); {
		if err := cmp.Or(n.disk.Check(), n.ledger.Damaged()); err != nil {
			return err
		}
		space.observe(reserve{&n.view, n.cfg.Dir}.roomInLedger())
	}
	return nil
}
