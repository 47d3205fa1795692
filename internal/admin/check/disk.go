package check

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
)

const (
	// lowSpace is the free space above the ledger's minimum at which the check warns: two hours at 1 Mbit/s.
	lowSpace = 1 << 30
	// slowSync is the sync time at which the check warns. A block needs several syncs within a round of one second.
	slowSync = 100 * time.Millisecond
	// The check stops after so many syncs, or after this time.
	maxSyncs    = 5
	maxSyncTime = 3 * time.Second
)

// checkDisk examines each volume to which the peer writes.
func checkDisk(p Peer, s state) (lines Lines) {
	seen := map[uint64]bool{}
	for _, name := range []string{homefile.Ledger, "", homefile.Journal, homefile.Results} {
		dir := filepath.Join(p.Dir, name)
		var stat syscall.Stat_t
		if syscall.Stat(dir, &stat) != nil || seen[uint64(stat.Dev)] {
			continue
		}
		hasLedger := len(seen) == 0
		seen[uint64(stat.Dev)] = true

		free, needed, err := ledger.DiskSpace(dir, s.rules.Limits)
		switch {
		case err != nil:
			lines.add(Fail, "disk", "space in "+dir, err.Error(), "examine the volume")
		case hasLedger: // the other volumes need little, and the write shows whether they are full
			lines.addSpace(dir, free, needed)
		}
		took, err := measureSync(dir)
		lines.addSync(dir, took, err)
	}

	dir := filepath.Join(p.Dir, homefile.Snapshots)
	store, _ := snapshots.Open(dir, nil) // peer ledger verify reports damage
	free, needed, err := ledger.DiskSpace(dir, s.rules.Limits)
	if stored := store.All(); err == nil && len(stored) > 0 {
		lines.addSnapshotSpace(dir, free-min(free, needed), stored[0].Manifest.Size())
	}
	return lines
}

// addSnapshotSpace warns if the room above the ledger's minimum is too small for another snapshot of the last one's size.
func (all *Lines) addSnapshotSpace(dir string, room uint64, size int64) {
	needed := uint64(size + snapshots.Margin(size))
	if room < needed {
		result := fmt.Sprintf("the next snapshot needs about %d MiB, and %d are free for it", (needed+1<<20-1)>>20, room>>20)
		all.add(Warn, "disk", "space in "+dir, result, "make room on the volume: without new snapshots, the peer prunes nothing")
	}
}

const makeRoom = "make room on the volume (see df and df -i), or limit the ledger with the setting keep"

func (all *Lines) addSpace(dir string, free, needed uint64) {
	result := fmt.Sprintf("%d MiB are free, and the peer stops below %d", free>>20, needed>>20)
	switch {
	case free < needed:
		all.add(Fail, "disk", "space in "+dir, result, makeRoom)
	case free-needed < lowSpace:
		all.add(Warn, "disk", "space in "+dir, result, makeRoom)
	default:
		all.pass("disk", "space in "+dir, fmt.Sprintf("%d GiB are free", free>>30))
	}
}

func (all *Lines) addSync(dir string, took time.Duration, err error) {
	tried := "a synced write in " + dir
	switch {
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		all.add(Fail, "disk", tried, err.Error(), "free some space or inodes: see df, df -i and the quota")
	case err != nil:
		all.add(Fail, "disk", tried, err.Error(), "mount the volume for writing, and let the peer's user write there")
	case took > slowSync:
		all.add(Warn, "disk", tried, fmt.Sprintf("slow: %v, and each block waits for several", rounded(took)),
			"use a faster volume, or stop what else loads it")
	default:
		all.pass("disk", tried, rounded(took).String())
	}
}

// measureSync returns the median time of a small synced write. Its file has no name, so nothing remains of it.
func measureSync(dir string) (time.Duration, error) {
	f, err := createUnnamed(dir)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	var times []time.Duration
	for first := time.Now(); len(times) == 0 || len(times) < maxSyncs && time.Since(first) < maxSyncTime; {
		began := time.Now()
		if _, err := f.Write(make([]byte, 4096)); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}

// createAndUnlink is createUnnamed for file systems on which every new file has a name.
func createAndUnlink(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "._check") // see homefile.IsLitter
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// checkOwners finds a file that the home's owner cannot use, as a start with sudo leaves them. A check with sudo would
// not notice that otherwise.
func checkOwners(dir string) (lines Lines) {
	var home syscall.Stat_t
	if syscall.Stat(dir, &home) != nil || home.Uid == 0 {
		return nil
	}

	written := []string{homefile.Ledger, homefile.Journal, homefile.Results, homefile.VoteLog}
	for _, entry := range homefile.Entries {
		needed := fs.FileMode(0o044)
		if slices.Contains(written, entry.Name) {
			needed = 0o022
		}
		filepath.WalkDir(filepath.Join(dir, entry.Name), func(path string, _ fs.DirEntry, _ error) error {
			var file syscall.Stat_t
			isForeign := syscall.Stat(path, &file) == nil && file.Uid != home.Uid
			if isForeign && fs.FileMode(file.Mode)&needed == 0 && len(lines) == 0 {
				lines.add(Warn, "home", "the owners of its files",
					fmt.Sprintf("%s belongs to user %d, and the home's user %d cannot use it", path, file.Uid, home.Uid),
					fmt.Sprintf("if the peer runs as the home's user: chown -R %d %s", home.Uid, dir))
			}
			return nil
		})
	}
	return lines
}
