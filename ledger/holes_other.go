//go:build !linux

package ledger

import (
	"io"
	"os"
)

// firstHole returns the size of the file, since holes cannot be detected.
func firstHole(f *os.File) int64 {
	at, _ := f.Seek(0, io.SeekEnd)
	return at
}

// preallocate does nothing. So a full disk is detected only when Badger writes.
func preallocate(*os.File, int64, int64) error { return nil }

// punchHole does nothing.
func punchHole(*os.File, int64, int64) error { return errNoHoles }
