//go:build !linux

package logfile

import "os"

// syncData syncs a file's content and size.
func syncData(f *os.File) error { return f.Sync() }
