package ledger

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
)

// reserveStep is the minimum number of bytes that are reserved at once (a guess). So most commits
// use space that is already reserved.
const reserveStep = 4 << 20

// reservation is the allocated disk space in a file that Badger writes to. Badger's files are
// sparse and memory-mapped: if it writes to a hole while the disk is full, SIGBUS ends the
// process. Allocating the space before a commit prevents this.
type reservation struct {
	name     string
	written  int64 // maximum offset up to which Badger has written
	reserved int64 // offset up to which disk space is allocated
}

// reservations has the reservations in the newest value log file and in the newest write-ahead log.
type reservations [2]reservation

// reservedFiles has the name patterns of the files in reservations.
var reservedFiles = [2]string{"*.vlog", "*.mem"}

// reserveSpace reserves disk space for the next commit. It returns an error if there is too little. HasNewFiles means that Badger may have created
// files since the last call.
func (c *reservations) reserveSpace(dir string, writes []write, hasNewFiles bool) error {
	bytes := commitBytes(writes)
	for i, pattern := range reservedFiles {
		name, err := c[i].name, error(nil)
		if name == "" || (hasNewFiles && !isNewestLog(name)) {
			name, err = newestFile(dir, pattern)
		}
		if err == nil && name != "" {
			err = c[i].extend(name, bytes[i])
		}
		if err != nil {
			advice := ""
			if remedy := systemRemedy(err); remedy != "" {
				advice = ": " + remedy + ", and start again"
			}
			return fmt.Errorf("reserving %d KiB on the disk for a block in %s: %w%s", bytes[i]>>10, dir, err, advice)
		}
	}
	return nil
}

// extend reserves space for the given number of additional bytes, unless the reserved space suffices.
func (c *reservation) extend(name string, bytes int64) error {
	sameFile := c.name == name
	if sameFile && c.written+bytes <= c.reserved {
		c.written += bytes
		return nil
	}
	f, err := diskwatch.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if !sameFile {
		dataEnd := firstHole(f)
		*c = reservation{name: name, written: dataEnd, reserved: dataEnd}
	}
	fileSize, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if end := min(c.written+max(bytes, reserveStep), fileSize); end > c.reserved {
		if err := preallocate(f, c.reserved, end-c.reserved); err != nil {
			return err
		}
		c.reserved = end
	}
	c.written += bytes
	return nil
}

// isNewestLog reports whether a log exists, and the one with the next number does not. Badger numbers its logs consecutively, and deletes
// them in that order. Listing the directory instead would slow down the commits of a long chain, which has thousands of tables.
func isNewestLog(path string) bool {
	dir, name := filepath.Split(path)
	digits, kind, _ := strings.Cut(name, ".")
	number, err := strconv.Atoi(digits)
	if err != nil {
		return false
	}

	next := fmt.Sprintf("%s%0*d.%s", dir, len(digits), number+1, kind)
	if _, err := os.Lstat(next); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err = os.Lstat(path) // after next: both may have been deleted meanwhile
	return err == nil
}

// newestFile returns the path of the file with the highest number that matches a pattern. It returns "" if there is none.
func newestFile(dir, pattern string) (string, error) {
	files, err := dirglob.Match(dir, pattern)
	if err != nil || len(files) == 0 {
		return "", err
	}
	return slices.Max(files), nil // the numbers in the names have leading zeros
}

// commitBytes returns the maximum number of bytes that a commit writes to the value log and to
// the write-ahead log, in the order of reservedFiles. Badger writes large values to the value log, and
// only pointers to them to the write-ahead log.
func commitBytes(writes []write) [2]int64 {
	const overhead = 64 // more than the header and the checksum of an entry
	valueLog, wal := int64(overhead), int64(overhead)
	for _, w := range writes {
		if w.isInValueLog() {
			valueLog += int64(len(w.key)+len(w.value)) + overhead
		}
		wal += int64(len(w.key)+min(len(w.value), valueThreshold)) + overhead
	}
	return [2]int64{valueLog, wal}
}
