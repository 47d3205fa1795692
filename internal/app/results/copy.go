package results

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"grapevine/block"
)

// Segment is a verified copy of one file of a store.
type Segment struct {
	First uint64 // the height of the first record
	// BeginsAdopted means that its first record does not follow from earlier ones.
	BeginsAdopted bool

	raw []byte
	layout
}

// SegmentHeight returns the first height of the segment with a file name. It reports false for the names of other files.
func SegmentHeight(name string) (first uint64, isSegment bool) {
	digits, hasSuffix := strings.CutSuffix(name, segmentSuffix)
	first, err := strconv.ParseUint(digits, 10, 64)
	return first, hasSuffix && err == nil
}

// ParseSegment verifies the content of a segment.
func ParseSegment(first uint64, raw []byte, network block.ID) (*Segment, error) {
	return directory{network: network}.parseSegment(first, raw)
}

func (d directory) parseSegment(first uint64, raw []byte) (_ *Segment, err error) {
	s := &Segment{First: first, raw: raw}
	s.layout, err = d.parse(first, raw, func(r *Record) {
		if r.Height == first {
			s.BeginsAdopted = r.Adopted
		}
	})
	return s, err
}

// Next returns the height after the last record.
func (s *Segment) Next() uint64 { return s.First + uint64(len(s.offsets)-1) }

// File returns the segment's file, without a torn write.
func (s *Segment) File() (name string, content []byte) {
	return directory{}.file(s.First, segmentSuffix), s.raw[:lastOf(s.offsets)]
}

// IndexFile returns the segment's index file.
func (s *Segment) IndexFile() (name string, content []byte) {
	return directory{}.file(s.First, indexSuffix), encodeIndex(s.offsets)
}

// IsSameFile reports whether two copies are of one file, by its random seed. If so, the store has replaced no record of an
// earlier segment between the two copies, since that deletes all later segments.
func (s *Segment) IsSameFile(other *Segment) bool {
	return s.First == other.First && s.seed == other.seed
}

// ErrChanged means that a node has pruned or replaced segments while they were read.
var ErrChanged = errors.New("the peer has deleted results while they were read")

// ReadSegments calls use for each segment of a store, in order, without the records above a height. It changes nothing, and a
// node may have the store open. A store that does not exist has no segments.
func ReadSegments(path string, network block.ID, height uint64, use func(*Segment) error) error {
	d := directory{path, network}
	all, err := d.list()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	count, _ := slices.BinarySearch(all, height+1)
	if count == 0 {
		return nil
	}

	// The newest segment is also read first. If it is the same file at the end, all segments have one history.
	newest, err := d.readSegment(all[count-1], false)
	if err != nil {
		return err
	}
	for _, first := range all[:count] {
		s, err := d.readSegment(first, first != lastOf(all))
		if err != nil {
			return err
		}
		if first == newest.First && !s.IsSameFile(newest) {
			return ErrChanged
		}

		records := min(s.Next(), height+1) - first
		if records == 0 {
			continue
		}
		s.offsets = s.offsets[:records+1]
		if err := use(s); err != nil {
			return err
		}
	}
	return nil
}

// readSegment reads a listed segment. A complete one, which another follows, must match its index file.
func (d directory) readSegment(first uint64, isComplete bool) (*Segment, error) {
	// A node deletes the index last, so a segment that can still be read afterwards has had it.
	index, indexErr := os.ReadFile(d.file(first, indexSuffix))
	raw, err := os.ReadFile(d.file(first, segmentSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrChanged
	}
	if err != nil {
		return nil, err
	}

	s, err := d.parseSegment(first, raw)
	if err != nil || !isComplete {
		return s, err
	}
	if indexErr != nil && !errors.Is(indexErr, fs.ErrNotExist) {
		return nil, indexErr
	}
	return s, d.checkIndex(first, s.layout, index)
}

// checkIndex returns an error unless a complete segment matches its index file.
func (d directory) checkIndex(first uint64, l layout, index []byte) error {
	if l.torn || !bytes.Equal(index, encodeIndex(l.offsets)) {
		return d.damaged(d.file(first, segmentSuffix), "its %d valid records do not match its index file", len(l.offsets)-1)
	}
	return nil
}
