package gateway

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"grapevine/durable"
	"grapevine/internal/homefile"
)

// The format of a run, which docs/spec/storage.md describes.
const (
	runSuffix = ".hashes"
	magic     = "GVH\x01"
	headSize  = len(magic) + 8 + 8 + len(hash{}) + 4
	entrySize = len(key{}) + 8 + 4 + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// run is a file of entries, sorted by their keys, which differ.
type run struct {
	path  string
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
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || err == nil && binary.BigEndian.Uint32(raw[end:]) != crc32.Checksum(raw[:end], castagnoli) {
		return r.damaged()
	}
	return err
}

func (r run) damaged() error {
	return fmt.Errorf("%s is damaged, unless later software has written it: stop the peer and delete %s, which the gateway then builds again", r.path, filepath.Dir(r.path))
}

// listRuns returns the runs in a directory, the oldest first.
func listRuns(dir string) (runs []run, _ error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), runSuffix) || homefile.IsLitter(file.Name()) {
			continue
		}
		f, r, err := run{path: filepath.Join(dir, file.Name())}.open()
		if err != nil {
			return nil, err
		}
		f.Close()
		runs = append(runs, r)
	}
	return runs, nil
}

// open opens the file at its first entry, and returns what it has now: a merge may have replaced it.
func (r run) open() (*os.File, run, error) {
	f, err := os.Open(r.path)
	if err != nil {
		return nil, r, err
	}
	var head [headSize]byte
	info, err := f.Stat()
	if err == nil {
		err = r.readChecked(f, head[:])
	}
	if err == nil && (string(head[:len(magic)]) != magic || (int(info.Size())-headSize)%entrySize != 0) {
		err = r.damaged()
	}
	if err != nil {
		return nil, r, errors.Join(err, f.Close())
	}
	fields := head[len(magic):]
	r.at, r.count = position{binary.BigEndian.Uint64(fields), binary.BigEndian.Uint64(fields[8:]), hash(fields[16:])}, (int(info.Size())-headSize)/entrySize
	return f, r, nil
}

func (r run) readEntry(from io.Reader) (entry, error) {
	var raw [entrySize]byte
	err := r.readChecked(from, raw[:])
	place := binary.BigEndian.Uint32(raw[len(key{})+8:])
	return entry{key(raw[:]), binary.BigEndian.Uint64(raw[len(key{}):]), int(place >> 1), place&1 == 1}, err
}

func (r run) find(k key) (e entry, found bool, _ error) {
	f, r, err := r.open()
	if err != nil {
		return e, false, err
	}
	defer f.Close()
	sort.Search(r.count, func(i int) bool {
		if !found && err == nil {
			e, err = r.readEntry(io.NewSectionReader(f, int64(headSize+i*entrySize), int64(entrySize)))
			found = e.key == k
		}
		return bytes.Compare(e.key[:], k[:]) >= 0
	})
	return e, found, err
}

// writeRun durably writes or replaces the run for a position, with the entries that fill puts.
func writeRun(dir string, at position, fill func(put func(entry)) error) (run, error) {
	r := run{path: filepath.Join(dir, fmt.Sprintf("%020d%s", at.height, runSuffix)), at: at}
	f, err := durable.Steps(nil).OpenFilled(r.path, func(to io.Writer) error {
		w := bufio.NewWriterSize(to, 64<<10) // Flush returns its errors
		w.Write(withChecksum(append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(magic), at.height), at.gap), at.digest[:]...)))
		err := fill(func(e entry) {
			place := uint32(e.index) << 1
			if e.succeeded {
				place |= 1
			}
			w.Write(withChecksum(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(append(w.AvailableBuffer(), e.key[:]...), e.height), place)))
			r.count++
		})
		return errors.Join(err, w.Flush())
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
	return writeRun(dir, later.at, func(put func(entry)) error {
		for a.valid || b.valid {
			switch order := bytes.Compare(a.entry.key[:], b.entry.key[:]); {
			case !b.valid || a.valid && order < 0:
				put(a.entry)
				a.advance()
			case !a.valid || order > 0:
				put(b.entry)
				b.advance()
			default:
				put(counting(a.entry, b.entry))
				a.advance()
				b.advance()
			}
		}
		return errors.Join(a.err, b.err)
	})
}
