package badgerfiles

import (
	"errors"
	"math"
	"os"
	"syscall"
)

// nextData returns the offset of the next data in a sparse file, so that the caller can skip
// holes. After a crash, the last value log file has 128 MiB, which are mostly holes. If there is no
// data at or after the offset from, nextData returns an offset beyond the end of any file. If the file
// system does not support SEEK_DATA, nextData returns from.
func nextData(f *os.File, from int64) int64 {
	const seekData = 3 // SEEK_DATA
	at, err := f.Seek(from, seekData)
	if errors.Is(err, syscall.ENXIO) {
		return math.MaxInt64 / 2 // not MaxInt64, so that the caller can add the size of a page
	}
	if err != nil {
		return from
	}
	return at
}
