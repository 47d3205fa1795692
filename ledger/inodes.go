package ledger

import (
	"math"
	"sync"

	"grapevine/internal/files/diskwatch"
)

// uncountedDirs has the directories in which a file was created although no inode was reported to be free.
var uncountedDirs sync.Map

// freeInodes returns the number of files that can still be created below a directory, or the greatest number if that is unknown.
// Some file systems, such as older ones of Ceph, always report that no inode is free. So zero counts only if a file cannot be created.
func freeInodes(dir string) uint64 {
	if reported := reportedInodes(dir); reported > 0 {
		return reported
	}
	if _, isUncounted := uncountedDirs.Load(dir); isUncounted {
		return math.MaxUint64
	}

	probe, err := diskwatch.CreateTemp(dir, ".inode-*")
	if err != nil {
		return 0
	}
	probe.Close()
	diskwatch.Remove(probe.Name())

	if reported := reportedInodes(dir); reported > 0 { // some were freed meanwhile
		return reported
	}
	uncountedDirs.Store(dir, true)
	return math.MaxUint64
}
