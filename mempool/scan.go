package mempool

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/homefile"
)

// Contents describes the content of a journal.
type Contents struct {
	// Segments is the number of current segments. Transactions is the number of records in them, committed
	// transactions included.
	Segments, Transactions int
	// Dropped is the size of a torn write, which the next start drops. It was never acknowledged. Torn is the path of
	// the file that ends with the torn write. Both are zero if there is none.
	Dropped int64
	Torn    string
}

// Verify checks a network's journal. It reads the journal in the same way as Open, but changes nothing. If the directory
// does not exist, Verify returns the zero value and no error.
func Verify(dir string, genesis block.ID) (Contents, error) {
	j := &journal{dir: dir, genesis: genesis, log: slog.New(slog.DiscardHandler)}
	found, err := j.scanDir()
	if errors.Is(err, fs.ErrNotExist) {
		return Contents{}, nil
	}
	if err == nil {
		err = j.read(&found, func(storedRecord) error { return nil })
	}
	if err != nil {
		return found.Contents, fmt.Errorf("journal %s: %w", dir, err)
	}
	return found.Contents, nil
}

// scan is the result of scanDir.
type scan struct {
	Contents
	obsolete []string // paths of superseded and unfinished segments
	next     uint64   // number of the next segment
	heads    []head   // heads of the current segments

	// These are set by read.
	segments  []*segment // the current ones, without a torn write
	lastBatch int64      // offset of the last batch in the last segment
}

// storedRecord is a record with its place in the journal.
type storedRecord struct {
	record
	segment *segment
	offset  int64
}

// scanDir reads the journal's directory and finds the current segments.
func (j *journal) scanDir() (scan, error) {
	f := scan{next: 1}
	files, err := os.ReadDir(j.dir) // sorted by name, and so by number
	if err != nil {
		return f, err
	}
	base := uint64(0) // number of the lowest current segment
	for _, file := range files {
		if homefile.IsLitter(file.Name()) {
			continue
		}
		path := filepath.Join(j.dir, file.Name())
		if strings.HasSuffix(path, ".journal"+durable.Unfinished) { // a crash has interrupted the creation of the segment
			f.obsolete = append(f.obsolete, path)
		}
		if !strings.HasSuffix(path, ".journal") {
			continue
		}
		h, err := j.readHead(path)
		if err != nil {
			return f, err
		}
		f.heads = append(f.heads, h)
		base = max(base, h.base)
		f.next = h.number + 1
	}

	for len(f.heads) > 0 && f.heads[0].number < base {
		f.obsolete = append(f.obsolete, j.path(f.heads[0].number))
		f.heads = f.heads[1:]
	}
	f.Segments = len(f.heads)
	return f, nil
}

// read calls fn for each record in the current segments.
func (j *journal) read(f *scan, fn func(storedRecord) error) error {
	for i, h := range f.heads {
		isLast := i == len(f.heads)-1
		if err := j.readSegment(f, h, isLast, fn); err != nil {
			return err
		}
	}
	return nil
}

func (j *journal) readHead(path string) (head, error) {
	file, err := os.Open(path)
	if err != nil {
		return head{}, err
	}
	defer file.Close()
	h, err := readHead(file)
	switch {
	case err != nil:
		return head{}, damaged(path, 0, err)
	case h.genesis != j.genesis:
		return head{}, fmt.Errorf("%s belongs to network %s, not %s: give this network a directory of its own, or move the file away", path, h.genesis, j.genesis)
	case j.path(h.number) != path:
		return head{}, fmt.Errorf("%s is segment %d, and should have the name %s: rename the file, or move it away", path, h.number, j.path(h.number))
	}
	return h, nil
}

// readSegment calls fn for each record in a segment. If the segment is the last one, readSegment drops a torn write at its end.
func (j *journal) readSegment(f *scan, h head, isLast bool, fn func(storedRecord) error) error {
	path := j.path(h.number)
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	at := int64(headSize) // offset of the next record
	if h.seed == 0 {
		at -= 4 // heads of versions 1 and 2 have no seed
	}
	if _, err := file.Seek(at, io.SeekStart); err != nil {
		return err
	}

	s := &segment{number: h.number, size: at}
	f.segments = append(f.segments, s)
	f.lastBatch = at
	beginsBatch := true

	r := bufio.NewReaderSize(file, 1<<20)
	for {
		rec, n, err := h.seed.readRecord(r)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errTorn) && isLast:
			f.Torn = path
			f.Dropped, err = j.dropTorn(h, file, at)
			return err
		case err != nil:
			return damaged(path, at, err)
		}
		if err := fn(storedRecord{rec, s, at}); err != nil {
			return err
		}

		if beginsBatch {
			f.lastBatch = at
		}
		beginsBatch = rec.end
		f.Transactions++
		at += int64(n)
		s.size = at
	}
}

// dropTorn handles a damaged record in the last segment. If it is a torn write that was never acknowledged, dropTorn logs
// this and returns the size of the rest of the file, which the caller then ignores. Otherwise it returns an error.
func (j *journal) dropTorn(h head, file *os.File, at int64) (int64, error) {
	if _, err := file.Seek(at, io.SeekStart); err != nil {
		return 0, err
	}
	tail, err := io.ReadAll(file)
	if err != nil {
		return 0, err
	}
	if h.seed != 0 && h.seed.acknowledged(tail) {
		return 0, damaged(file.Name(), at, fmt.Errorf("%w, and later writes follow, so that its transactions may have been acknowledged", errTorn))
	}
	j.log.Warn("journal ends in a torn write, which was never acknowledged: dropped", "path", file.Name(), "offset", at, "bytes", len(tail))
	return int64(len(tail)), nil
}

// damaged returns the error for a damaged segment, with the remedy. A failed read proves no damage.
func damaged(path string, at int64, err error) error {
	if errors.Is(err, syscall.EIO) {
		return fmt.Errorf("%s, offset %d: %w: look at the system's log, since the disk cannot be read", path, at, err)
	}
	return fmt.Errorf("%s, offset %d: %w: move the file away to start without the acknowledged transactions in it", path, at, err)
}
