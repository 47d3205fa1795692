package node

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"time"

	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/ledgerhook"
)

// commitOverhead is the space that a backlog takes in the ledger beside its own bytes: the index, and what the ledger allocates ahead.
const commitOverhead = 16 << 20

// reserve keeps the writers in a data directory from taking the space that the ledger needs for its next block.
type reserve struct {
	*view
	dir string
}

// roomInLedger returns the free bytes on the ledger's volume above its reserve. They are negative if the reserve is not free.
func (r reserve) roomInLedger() int64 {
	free, reserve, err := ledgerhook.DiskSpace(filepath.Join(r.dir, ledgerDir), r.rules().Limits)
	if err != nil {
		return math.MaxInt64 // the next write reports a disk that fails
	}
	return int64(free) - int64(reserve)
}

// roomMetric is roomInLedger for a gauge. A ledger in memory has no limit.
func (r reserve) roomMetric() float64 {
	if r.dir == "" {
		return math.MaxInt64
	}
	return float64(r.roomInLedger())
}

// roomForTxs is mempool.Config.DiskRoom. The journal may have a volume of its own, which needs no reserve.
func (r reserve) roomForTxs() int64 {
	room := r.roomInLedger() - commitOverhead
	if free, _, err := ledgerhook.DiskSpace(filepath.Join(r.dir, journalDir), r.rules().Limits); err == nil {
		room = min(room, int64(free))
	}
	return room
}

// check returns an error unless the ledger's reserve stays free if so many bytes are written.
func (r reserve) check(bytes int64) error {
	if room := r.roomInLedger(); room < bytes {
		return fmt.Errorf("the disk is full: %d KiB are needed, and %d are free beside the reserve of %s: make room",
			(bytes+1023)>>10, max(room, 0)>>10, filepath.Join(r.dir, ledgerDir))
	}
	return nil
}

// lowRoom is the room above the ledger's reserve below which a node warns, as peer check does.
const lowRoom = 1 << 30

// roomSwing is how much the room varies by itself, as the ledger compacts its index.
const roomSwing = 100 << 20

// spaceNotice warns when the room on the ledger's volume falls below lowRoom, and again whenever it has halved.
type spaceNotice struct {
	log      *slog.Logger
	dir      string
	warnedAt int64 // the room at the last warning; 0: there was none, or the room has recovered
}

func (s *spaceNotice) observe(room int64) {
	room = max(room, 1<<20) // the last MiB needs no further warnings
	hasRecovered := room > 4*s.warnedAt+roomSwing
	if room >= 2*lowRoom || hasRecovered {
		s.warnedAt = 0
	}
	isNews := s.warnedAt == 0 || room <= s.warnedAt/2
	if room >= lowRoom || !isNews {
		return
	}

	s.warnedAt = room
	s.log.Warn("the disk is filling up, and the peer exits when it is full", "dir", s.dir, "room_mib", room>>20,
		"remedy", "make room on the volume (see df and df -i), or limit the ledger with the setting keep")
}

// removeFailedCopies deletes the large files that a crash or an earlier release has left unfinished. They may have filled the disk, so
// this comes before the ledger is opened. No other peer may run in the home.
func removeFailedCopies(home string) {
	for _, dir := range []string{journalDir, homefile.GatewayIndex} {
		paths, _ := dirglob.Match(filepath.Join(home, dir), "*"+durable.Unfinished) // the directory's owner reports errors
		for _, path := range paths {
			diskwatch.Remove(path)
		}
	}
}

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
