package ledger

import (
	"os"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"grapevine/ledger/internal/badgerfiles"
)

const (
	// prewriteBytes is how much of a log is written ahead at once. It serves 60 blocks of 2 kB, and is still one request
	// to the disk.
	prewriteBytes = 128 << 10
	// maxSmallCommit is the size up to which writing ahead pays. It writes each byte twice, and saves a commit of the file
	// system's journal, which has at least three pages.
	maxSmallCommit = 12 << 10
)

// logPages keeps down what the disk has to write when Badger appends to its memory-mapped logs. There are two costs:
//
//   - Read-ahead fills the page cache with folios of up to 2 MiB. The kernel cannot tell which part of a mapped folio has
//     changed, so each sync writes all of it. Commits therefore run without read-ahead.
//   - The first write to a page changes the file's extents, so that the sync has to commit the file system's journal.
//     Small commits therefore use pages that were written before, many at once.
//
// All of this is advice to the kernel, and changes no byte of a file. If it fails, commits only cost more.
type logPages struct {
	values, wal preparedLog
}

// prepare prepares both logs for a commit, whose sizes are those of commitBytes.
func (p *logPages) prepare(db *badger.DB, bytes [2]int64) {
	p.values.prepare(badgerfiles.CurrentValueLog(db), int(bytes[0]))
	p.wal.prepare(badgerfiles.CurrentWAL(db), int(bytes[1]))
}

// finish follows a successful commit. It turns read-ahead on again for those who read bodies.
func (p *logPages) finish(db *badger.DB) {
	unix.Madvise(badgerfiles.ValueLog(db, p.values.number).Data, unix.MADV_NORMAL)
}

// preparedLog is the part of a log file whose pages are prepared.
type preparedLog struct {
	number uint32
	end    int
}

// prepare prepares a log for at most so many more bytes.
func (p *preparedLog) prepare(log badgerfiles.OpenLog, bytes int) {
	if log.Data == nil {
		return
	}
	unix.Madvise(log.Data, unix.MADV_RANDOM) // advice for a part would split the mapping, which Badger has to resize

	if log.Number != p.number {
		*p = preparedLog{number: log.Number}
	}
	from := roundUpToPage(max(log.End, p.end))
	if log.End+bytes <= from || from >= len(log.Data) {
		return
	}

	// Readers may have read ahead into the unused rest of the file. The kernel drops only pages that are not mapped.
	unix.Madvise(log.Data[from:], unix.MADV_DONTNEED)
	unix.Fadvise(int(log.File.Fd()), int64(from), 0, unix.FADV_DONTNEED)

	if bytes > maxSmallCommit {
		unix.Fadvise(int(log.File.Fd()), int64(from), int64(bytes), unix.FADV_WILLNEED) // single pages, but in one call
		return
	}
	p.end = min(from+prewriteBytes, len(log.Data))
	unix.Madvise(log.Data[from:p.end], unix.MADV_POPULATE_WRITE) // the pages become dirty, so the commit's sync writes them
}

func roundUpToPage(offset int) int {
	page := os.Getpagesize()
	return (offset + page - 1) / page * page
}
