package check

import (
	"os"
	"syscall"
)

// tmpFile is O_TMPFILE, which package syscall lacks.
const tmpFile = 0x400000 | syscall.O_DIRECTORY

// createUnnamed creates a file on a directory's volume, without an entry in the directory.
func createUnnamed(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_WRONLY|tmpFile, 0o600)
	if err != nil {
		return createAndUnlink(dir)
	}
	return f, nil
}
