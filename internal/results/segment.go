package results

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"grapevine/block"
)

const (
	segmentSuffix = ".results"
	indexSuffix   = ".index"
	magic         = "GVR\x01"
	segmentHead   = len(magic) + len(block.ID{})
)

// directory is the directory of a store.
type directory struct {
	path    string
	network block.ID
}

func (d directory) file(first uint64, suffix string) string {
	return filepath.Join(d.path, fmt.Sprintf("%020d%s", first, suffix))
}

// damaged returns the error for a file that is not as it was written.
func (d directory) damaged(path, format string, args ...any) error {
	return fmt.Errorf("%s is damaged: %s: stop the peer, delete %s, and reset the application, so that a replay gives the results again", path, fmt.Sprintf(format, args...), d.path)
}

// list returns the first heights of the segments, in ascending order.
func (d directory) list() (firsts []uint64, err error) {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		digits, isSegment := strings.CutSuffix(e.Name(), segmentSuffix)
		if first, err := strconv.ParseUint(digits, 10, 64); isSegment && err == nil {
			firsts = append(firsts, first)
		}
	}
	slices.Sort(firsts)
	return firsts, err
}

// scan reads a whole segment, and calls each for its records. It returns their offsets, followed by the end of the last one, and the
// size of a torn write after that.
func (d directory) scan(first uint64, each func(*Record)) (offsets []uint32, torn int, err error) {
	path := d.file(first, segmentSuffix)
	raw, err := os.ReadFile(path)
	switch {
	case err != nil:
		return nil, 0, err
	case len(raw) < segmentHead || string(raw[:len(magic)]) != magic:
		return nil, 0, d.damaged(path, "it does not begin with %q, unless later software has written it", magic)
	case block.ID(raw[len(magic):]) != d.network:
		return nil, 0, fmt.Errorf("%s belongs to the network with genesis %s, and this peer to %s: move %s away", path, block.ID(raw[len(magic):]), d.network, d.path)
	}
	offset := segmentHead
	for height := first; ; height++ {
		offsets = append(offsets, uint32(offset))
		r := decodeRecord(raw[offset:])
		if r != nil && r.Height != height || r == nil && hasRecord(raw[offset:], height+1) {
			return nil, 0, d.damaged(path, "the record for height %d at offset %d is invalid", height, offset)
		}
		if r == nil {
			return offsets, len(raw) - offset, nil
		}
		each(r)
		offset += r.Size()
	}
}

// hasRecord reports whether raw has a valid record of a height at any offset.
func hasRecord(raw []byte, height uint64) bool {
	wanted := binary.BigEndian.AppendUint64(nil, height)
	for ; len(raw) >= headSize; raw = raw[1:] {
		i := bytes.Index(raw[frameSize:], wanted)
		if i < 0 {
			return false
		}
		if raw = raw[i:]; decodeRecord(raw) != nil {
			return true
		}
	}
	return false
}

func encodeIndex(offsets []uint32) (raw []byte) {
	for _, o := range offsets {
		raw = binary.BigEndian.AppendUint32(raw, o)
	}
	return raw
}

// locate returns where a segment with an index file has the record for a height. If it has none, from equals to.
func (d directory) locate(first, height uint64) (from, to uint32, err error) {
	if height-first > segmentBytes {
		return 0, 0, nil
	}
	var raw [8]byte
	if err = readAt(d.file(first, indexSuffix), raw[:], int64(height-first)*4); err != nil {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return 0, 0, err
	}
	return binary.BigEndian.Uint32(raw[:]), binary.BigEndian.Uint32(raw[4:]), nil
}

// maxRecord exceeds the size of every record: app.MaxBlockResults, and the other fields for the most transactions of a block.
const maxRecord = 32 << 20

// read reads the record for a height between two offsets of a segment.
func (d directory) read(first, height uint64, from, to uint32) (*Record, error) {
	path := d.file(first, segmentSuffix)
	raw := make([]byte, min(to-from, maxRecord))
	if err := readAt(path, raw, int64(from)); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if r := decodeRecord(raw); r != nil && r.Height == height {
		return r, nil
	}
	return nil, d.damaged(path, "the record for height %d at offset %d is invalid", height, from)
}

func readAt(path string, p []byte, offset int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.ReadAt(p, offset)
	return err
}

// remove removes the files of a segment.
func (d directory) remove(first uint64) error {
	for _, suffix := range []string{segmentSuffix, indexSuffix} {
		if err := os.Remove(d.file(first, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Verify reads all files of a store without changing them, and calls each for the records, in order. The error matches fs.ErrNotExist if
// there is no store.
func Verify(path string, network block.ID, each func(*Record)) error {
	d := directory{path, network}
	firsts, err := d.list()
	if err != nil {
		return err
	}
	for i, first := range firsts {
		offsets, torn, err := d.scan(first, each)
		if err != nil || i == len(firsts)-1 {
			return err
		}
		index, err := os.ReadFile(d.file(first, indexSuffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if torn > 0 || !bytes.Equal(index, encodeIndex(offsets)) {
			return d.damaged(d.file(first, segmentSuffix), "its %d valid records do not match its index file", len(offsets)-1)
		}
	}
	return nil
}
