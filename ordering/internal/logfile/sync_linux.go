package logfile

import (
	"io/fs"
	"os"
	"syscall"
)

// syncData syncs a file's content and size. In contrast to File.Sync it does not wait for the modification time to be written.
func syncData(f *os.File) error {
	for {
		switch err := syscall.Fdatasync(int(f.Fd())); err {
		case nil:
			return nil
		case syscall.EINTR:
		default:
			return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
		}
	}
}
