package life

import (
	"io/fs"
	"path/filepath"
	"strings"

	"grapevine/block"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
)

const (
	// snapshotBytes is about the size of a snapshot.
	snapshotBytes = 20 << 10
	// tightRoom is less than the margin that large snapshots leave. The small ones of these tests still fit, so no operator has to act.
	tightRoom = 100 << 20
	// ampleRoom is the room on all other disks.
	ampleRoom = 100 << 30
)

// tightenDisk leaves a peer room for no snapshot, for one, for two, or tightRoom. A snapshot leaves its own size free.
func (p *peer) tightenDisk(s step) bool {
	p.w.rooms.Store(p.home.dir, variant[uint64](s.Arg, 0, snapshotBytes*5/2, snapshotBytes*7/2, tightRoom, tightRoom))
	return true
}

// makeRoom gives a full disk tightRoom, and reports whether it was full.
func (p *peer) makeRoom() bool {
	room, isTight := p.w.rooms.Load(p.home.dir)
	isFull := isTight && room.(uint64) < tightRoom
	if isFull {
		p.w.rooms.Store(p.home.dir, uint64(tightRoom))
	}
	return isFull
}

// diskSpace replaces ledger.DiskSpace. Only snapshots and journals take room, since the ledgers are in memory.
func (w *network) diskSpace(dir string, limits block.Limits) (free, needed uint64, err error) {
	_, needed, _ = ledger.DiskSpace(dir, limits) // a ledger's directory need not exist
	if room, isSmall := w.roomOnSmallDisk(filepath.Dir(dir)); isSmall {
		return uint64(max(int64(needed)+room, 0)), needed, nil
	}

	home := strings.TrimSuffix(dir, string(filepath.Separator)+homefile.Snapshots)
	stored, isTight := w.rooms.Load(home)
	if !isTight {
		return needed + ampleRoom, needed, nil
	}

	room := stored.(uint64)
	used := bytesBelow(filepath.Join(home, homefile.Snapshots))
	return needed + room - min(used, room), needed, nil
}

// bytesBelow returns the size of the files in a tree. It skips those that the peer deletes meanwhile.
func bytesBelow(dir string) (total uint64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			total += uint64(info.Size())
		}
		return nil
	})
	return total
}
