package ledger

import "grapevine/block"

// DiskSpace returns the free bytes below a directory, and how many a ledger with these limits needs to append a block.
func DiskSpace(dir string, limits block.Limits) (free, needed uint64, err error) {
	free, err = freeSpace(dir)
	return free, commitSpace(limits), err
}
