package ledger

import "grapevine/block"

// scarceInodes is the number of free inodes below which they limit the result of DiskSpace.
const scarceInodes = 2048

// DiskSpace returns the free bytes below a directory, and how many a ledger with these limits needs to append a block. A ledger also needs
// an inode for each MiB. So if inodes are about to run out, each counts as one free MiB at most.
func DiskSpace(dir string, limits block.Limits) (free, needed uint64, err error) {
	free, err = freeSpace(dir)
	if inodes := freeInodes(dir); inodes < scarceInodes {
		free = min(free, inodes<<20)
	}
	return free, commitSpace(limits), err
}
