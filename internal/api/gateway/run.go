package gateway

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"syscall"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
)

// The format of a run, which docs/spec/storage.md describes.
const (
	runSuffix = ".hashes"
	magic     = "GVH\x01"
	headSize  = len(magic) + 4*8 + len(hash{}) + 4
	entrySize = len(key{}) + 8 + 4 + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// run is a file of entries, in the order of compare.
type run struct {
	path  string
	first uint64   // the lowest height that it covers
	at    position // of the index when it was written
	count int
}

func withChecksum(raw []byte) []byte {
	return binary.BigEndian.AppendUint32(raw, crc32.Checksum(raw, castagnoli))
}

// readChecked fills raw, whose last bytes are its checksum.
func (r run) readChecked(from io.Reader, raw []byte) error {
	_, err := io.ReadFull(from, raw)
	end := len(raw) - 4
	if err == nil && binary.BigEndian.Uint32(raw[end:]) != crc32.Checksum(raw[:end], castagnoli) {
		return r.damaged()
	}
	return r.unreadable(err)
}

var errDamaged = errors.New("is damaged or missing")

func (r run) damaged() error { return fmt.Errorf("%s %w", r.path, errDamaged) }

// unreadable turns an error of reading the file into damage, unless the process only lacks descriptors or memory.
func (r run) unreadable(err error) error {
	if err == nil || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
		return err
	}
	return fmt.Errorf("%w: %w", r.damaged(), err)
}

// listFiles returns the paths of the files with a suffix, in the order of their names.
func listFiles(dir, suffix string) (paths []string, _ error) {
	files, err := os.ReadDir(dir)
	for _, file := range files {
		if strings.HasSuffix(file.Name(), suffix) && !homefile.IsLitter(file.Name()) {
			paths = append(paths, filepath.Join(dir, file.Name()))
		}
	}
	return paths, err
}

func removeFiles(dir, suffix string) error {
	paths, err := listFiles(dir, suffix)
	for _, path := range paths {
		err = errors.Join(err, diskwatch.Remove(path))
	}
	return err
}

// listRuns returns the runs in a directory, the oldest first. They must cover all heights from base to the last one's.
func listRuns(dir string, base uint64) (runs []run, _ error) {
	paths, err := listFiles(dir, runSuffix)
	if err != nil {
		return nil, err
	}
	next := max(base, 1)
	for _, path := range paths {
		f, r, err := run{path: path}.open()
		if err != nil {
			return nil, err
		}
		f.Close()
		if r.first > next {
			return nil, fmt.Errorf("the file before %s %w", path, errDamaged)
		}
		runs, next = append(runs, r), max(next, r.at.height+1)
	}
	return runs, nil
}

// open opens the file at its first entry, and returns what it has now: a merge may have replaced it.
func (r run) open() (*os.File, run, error) {
	f, err := os.Open(r.path)
	if err != nil {
		return nil, r, r.unreadable(err)
	}
	var head [headSize]byte
	info, err := f.Stat()
	if err = r.unreadable(err); err == nil {
		err = r.readChecked(f, head[:])
	}
	field := func(i int) uint64 { return binary.BigEndian.Uint64(head[len(magic)+8*i:]) }
	r.first, r.count, r.at = field(0), int(field(1)), position{field(2), field(3), hash(head[len(magic)+4*8:])}
	if err == nil && (string(head[:len(magic)]) != magic || int(info.Size()) != headSize+r.count*entrySize) {
		err = r.damaged()
	}
	if err != nil {
		return nil, r, errors.Join(err, f.Close())
	}
	return f, r, nil
}

func (r run) readEntry(from io.Reader) (entry, error) {
	var raw [entrySize]byte
	err := r.readChecked(from, raw[:])
	place := binary.BigEndian.Uint32(raw[len(key{})+8:])
	return entry{key(raw[:]), binary.BigEndian.Uint64(raw[len(key{}):]), int(place >> 1), place&1 == 1}, err
}

// candidates passes on a payload's first failure from a height on, and then its last success. In place of one that the run lacks, it may
// pass on another execution of the payload.
func (r run) candidates(k key, from uint64, consider func(entry)) error {
	f, r, err := r.open()
	if err != nil {
		return err
	}
	defer f.Close()
	read := func(i int) (e entry) {
		if err == nil {
			e, err = r.readEntry(io.NewSectionReader(f, int64(headSize+i*entrySize), int64(entrySize)))
		}
		return e
	}
	search := func(e entry) int { return sort.Search(r.count, func(i int) bool { return compare(read(i), e) >= 0 }) }
	if first, end := search(entry{key: k, height: from}), search(entry{k, math.MaxUint64, 0, true}); first < end {
		consider(read(first))
		consider(read(end - 1))
	}
	return err
}

func (r run) head() []byte {
	raw := []byte(magic)
	for _, n := range []uint64{r.first, uint64(r.count), r.at.height, r.at.gap} {
		raw = binary.BigEndian.AppendUint64(raw, n)
	}
	return withChecksum(append(raw, r.at.digest[:]...))
}

// writeRun durably writes or replaces the run from a height to a position, with the entries that fill puts.
func writeRun(dir string, first uint64, at position, fill func(put func(entry)) error) (run, error) {
	r := run{path: filepath.Join(dir, fmt.Sprintf("%020d%s", at.height, runSuffix)), first: first, at: at}
	f, err := durable.Steps(nil).OpenFilled(r.path, func(to io.Writer) error {
		file := to.(io.WriterAt)
		w := bufio.NewWriterSize(io.NewOffsetWriter(file, int64(headSize)), 64<<10) // Flush returns its errors
		err := fill(func(e entry) {
			place := uint32(e.index)<<1 | e.success()
			w.Write(withChecksum(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(append(w.AvailableBuffer(), e.key[:]...), e.height), place)))
			r.count++
		})
		_, headErr := file.WriteAt(r.head(), 0) // last, since it has the count
		return errors.Join(err, headErr, w.Flush())
	}, 0o644)
	if err != nil {
		return r, err
	}
	return r, f.Close()
}

// cursor reads the entries of a run from a height on.
type cursor struct {
	run   // count is that of the unread entries
	r     io.Reader
	from  uint64
	entry entry
	valid bool
	err   error
}

func (c *cursor) advance() {
	for c.valid = false; !c.valid && c.count > 0 && c.err == nil; c.count-- {
		c.entry, c.err = c.readEntry(c.r)
		c.valid = c.err == nil && c.entry.height >= c.from
	}
}

// mergeRuns replaces the later of two runs by one with the entries of both from a height on.
func mergeRuns(dir string, earlier, later run, from uint64) (run, error) {
	var cursors [2]*cursor
	for i, r := range []run{earlier, later} {
		f, r, err := r.open()
		if err != nil {
			return r, err
		}
		defer f.Close()
		cursors[i] = &cursor{run: r, r: bufio.NewReaderSize(f, 64<<10), from: from}
		cursors[i].advance()
	}
	a, b := cursors[0], cursors[1]
	return writeRun(dir, min(a.first, b.first), later.at, func(put func(entry)) error {
		for a.valid || b.valid {
			switch order := compare(a.entry, b.entry); {
			case !b.valid || a.valid && order < 0:
				put(a.entry)
				a.advance()
			case !a.valid || order > 0:
				put(b.entry)
				b.advance()
			default: // a crash has left both a run and its merged copy
				put(a.entry)
				a.advance()
				b.advance()
			}
		}
		return errors.Join(a.err, b.err)
	})
}
