package results

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"grapevine/block"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/text/errkind"
)

const (
	segmentSuffix = ".results"
	indexSuffix   = ".index"
	magic         = "GVX"
	lastVersion   = 2
	segmentHead   = len(magic) + 1 + len(block.ID{}) + 4 + 4 // with the version, the seed and the checksum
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
	return fmt.Errorf("%s is damaged: %s: %s", path, fmt.Sprintf(format, args...), d.remedy())
}

// remedy returns the advice for a damaged file.
func (d directory) remedy() string {
	return fmt.Sprintf("stop the peer, set %s aside with peer reset results, and keep the application's state; the peer then lacks the earlier results", d.path)
}

// list returns the first heights of the segments, in ascending order.
func (d directory) list() (firsts []uint64, err error) {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		if first, isSegment := SegmentHeight(e.Name()); isSegment {
			firsts = append(firsts, first)
		}
	}
	slices.Sort(firsts)
	return firsts, err
}

// head returns the head of a new segment. The seed of its checksums is random, so that no result can contain a valid record.
func (d directory) head(version byte, seed uint32) []byte {
	raw := binary.BigEndian.AppendUint32(append(append([]byte(magic), version), d.network[:]...), seed)
	return binary.BigEndian.AppendUint32(raw, crc32.Checksum(raw, castagnoli))
}

// checkHead checks the head at the start of raw, and returns its seed.
func (d directory) checkHead(path string, raw []byte) (seed uint32, err error) {
	if err := errkind.CheckMagic(raw, magic+string(rune(lastVersion))); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", path, err, d.remedy())
	}
	if len(raw) < segmentHead || string(raw[:len(magic)]) != magic || raw[len(magic)] < 1 || raw[len(magic)] > lastVersion {
		return 0, d.damaged(path, "it does not begin with %q and a version up to %d", magic, lastVersion)
	}
	network, seed := block.ID(raw[len(magic)+1:]), binary.BigEndian.Uint32(raw[segmentHead-8:])
	switch {
	case !bytes.Equal(raw[:segmentHead], directory{network: network}.head(raw[len(magic)], seed)):
		return 0, d.damaged(path, "the checksum of its head is wrong")
	case network != d.network:
		return 0, fmt.Errorf("%s belongs to the network with genesis %s, and this peer to %s: set %s aside with peer reset results", path, network, d.network, d.path)
	}
	return seed, nil
}

// layout describes the content of a segment.
type layout struct {
	version byte
	seed    uint32
	offsets []uint32 // of the records, followed by the end of the last one
	torn    bool     // other bytes follow
}

// scan reads a whole segment, and calls each for its records.
func (d directory) scan(first uint64, each func(*Record)) (layout, error) {
	raw, err := os.ReadFile(d.file(first, segmentSuffix))
	if err != nil {
		return layout{}, err
	}
	return d.parse(first, raw, each)
}

// parse is scan for a segment that has been read.
func (d directory) parse(first uint64, raw []byte, each func(*Record)) (l layout, err error) {
	path := d.file(first, segmentSuffix)
	l.seed, err = d.checkHead(path, raw)
	if err != nil {
		return l, err
	}
	l.version = raw[len(magic)]
	offset := segmentHead
	for height := first; ; height++ {
		l.offsets = append(l.offsets, uint32(offset))
		r := decodeRecord(raw[offset:], l.seed)
		if r != nil && (r.Height != height || r.version > l.version) || r == nil && hasRecord(raw[offset:], l.seed, height+1) {
			return l, d.damaged(path, "the record for height %d at offset %d is invalid", height, offset)
		}
		if r == nil {
			l.torn = offset < len(raw)
			return l, nil
		}
		each(r)
		offset += r.Size()
	}
}

// hasRecord reports whether raw has a valid record of at least a height at any offset.
func hasRecord(raw []byte, seed uint32, height uint64) bool {
	for ; len(raw) >= headSize; raw = raw[1:] {
		if binary.BigEndian.Uint64(raw[frameSize:])-height < segmentBytes && decodeRecord(raw, seed) != nil {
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
	f, err := os.Open(d.file(first, indexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		err = d.damaged(d.file(first, segmentSuffix), "its index file is missing")
	}
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	var raw [8]byte
	if _, err = f.ReadAt(raw[:], int64(height-first)*4); err != nil {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return 0, 0, err
	}
	return binary.BigEndian.Uint32(raw[:]), binary.BigEndian.Uint32(raw[4:]), nil
}

// maxRecord exceeds the size of every record: app.MaxBlockResults, MaxBlockDetails, and the other fields for the most transactions of a block.
const maxRecord = 64 << 20

// read reads the record for a height between two offsets of a segment.
func (d directory) read(first, height uint64, from, to uint32) (*Record, error) {
	path := d.file(first, segmentSuffix)
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head, raw := make([]byte, segmentHead), make([]byte, min(to-from, maxRecord))
	if _, err = f.ReadAt(head, 0); err == nil {
		_, err = f.ReadAt(raw, int64(from))
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	seed, err := d.checkHead(path, head)
	if err != nil {
		return nil, err
	}
	if r := decodeRecord(raw, seed); r != nil && r.Height == height {
		return r, nil
	}
	return nil, d.damaged(path, "the record for height %d at offset %d is invalid", height, from)
}

// remove removes the files of a segment.
func (d directory) remove(first uint64) error {
	for _, suffix := range []string{segmentSuffix, indexSuffix} {
		if err := diskwatch.Remove(d.file(first, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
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
		l, err := d.scan(first, each)
		if err != nil || i == len(firsts)-1 {
			return err
		}
		index, err := os.ReadFile(d.file(first, indexSuffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := d.checkIndex(first, l, index); err != nil {
			return err
		}
	}
	return nil
}
