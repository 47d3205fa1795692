package badgerfiles

import (
	"os"

	"golang.org/x/sys/unix"
)

// growDescriptorTable lets Linux enlarge the process's table of file descriptors in one step, for so many files. Otherwise Linux doubles
// it again and again while Badger opens its tables, and each time waits for all processors. Errors only cost that time.
func growDescriptorTable(files int) {
	const otherFiles = 256

	f, err := os.Open(os.DevNull)
	if err != nil {
		return
	}
	defer f.Close()

	if highest, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, files+otherFiles); err == nil {
		unix.Close(highest)
	}
}
