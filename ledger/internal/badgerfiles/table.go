package badgerfiles

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"
	"google.golang.org/protobuf/proto"
)

// tableFile is a table whose index, first block and last block are verified. Badger reads these parts when it opens the table, and to look
// for keys outside its range.
//
// A table consists of blocks and an index. A block has entries, their offsets (4 bytes each), their number (4), a checksum (protobuf) and
// the length of the checksum (4). An entry begins with the length of the prefix that its key shares with the block's first key (2), the
// length of the rest (2), and that rest. The index has the first key and the place of each block, and a Bloom filter. It is followed by
// the length of the index (4), its checksum, and the length of the checksum (4).
type tableFile struct {
	path        string
	data        []byte // the mapped file
	index       *fb.TableIndex
	first, last []byte       // the lowest and the highest key, without versions
	read        atomic.Int64 // number of bytes whose checksums were computed
	isVerified  atomic.Bool  // all blocks are verified
}

// openTable verifies the index, the first block and the last block of a table. The caller must call close.
func openTable(path string) (*tableFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	from, to, err := verifyIndex(f, info.Size())
	if err != nil {
		return nil, err
	}
	t := &tableFile{path: path}
	if t.data, err = z.Mmap(f, false, info.Size()); err != nil {
		return nil, err
	}
	z.Madvise(t.data, false) // an error would only mean that the kernel reads many pages for each block
	t.read.Store(to - from)
	t.index = fb.GetRootAsTableIndex(t.data[from:to], 0)
	if err := t.readBounds(f); err != nil {
		return nil, errors.Join(err, t.close())
	}
	return t, nil
}

func (t *tableFile) close() error { return z.Munmap(t.data) }

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// verifyIndex verifies the checksum of the index in a table of the given size, and returns the place of the index. It does not read from the
// mapping, where an error of the disk would end the process.
func verifyIndex(f *os.File, size int64) (from, to int64, err error) {
	sumFrom, sumTo, err := fieldBefore(f, size)
	if err != nil {
		return 0, 0, fmt.Errorf("checksum of the index: %w", err)
	}
	from, to, err = fieldBefore(f, sumFrom)
	if err == nil && from == to { // the checksum does not detect this: it is valid in a file that contains only zeros
		err = errors.New("it is empty")
	}
	sum, crc := make([]byte, sumTo-sumFrom), crc32.New(castagnoli)
	if err == nil {
		_, err = f.ReadAt(sum, sumFrom)
	}
	if err == nil {
		buf := buffers.Get().(*[bufferSize]byte)
		_, err = io.CopyBuffer(crc, io.NewSectionReader(f, from, to-from), buf[:])
		buffers.Put(buf)
	}
	if err == nil {
		err = compareChecksum(crc.Sum32(), sum)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("index: %w", err)
	}
	return from, to, nil
}

// fieldBefore returns the place of the content of a field that ends at an offset. The last 4 bytes of a field are the length of its content.
func fieldBefore(f *os.File, end int64) (from, to int64, err error) {
	var length [4]byte
	if to = end - int64(len(length)); to < 0 {
		return 0, 0, errors.New("the file is truncated")
	}
	if _, err := f.ReadAt(length[:], to); err != nil {
		return 0, 0, err
	}
	size := int64(binary.BigEndian.Uint32(length[:]))
	if size > to {
		return 0, 0, fmt.Errorf("%d bytes are more than the file has", size)
	}
	return to - size, to, nil
}

// readBounds verifies the first and the last block, and sets t.first and t.last.
func (t *tableFile) readBounds(f *os.File) error {
	i := t.index.OffsetsLength() - 1
	if i < 0 {
		return errors.New("it has no blocks")
	}
	b, err := t.readBlock(f, 0, nil)
	if err == nil {
		b, err = t.readBlock(f, i, b)
	}
	if err != nil {
		return err
	}
	countAt := len(b) - 4 - int(binary.BigEndian.Uint32(b[len(b)-4:])) - 4
	entry := b[binary.NativeEndian.Uint32(b[countAt-4:]):]
	shared, rest := int(binary.NativeEndian.Uint16(entry)), int(binary.NativeEndian.Uint16(entry[2:]))
	t.first = bytes.Clone(y.ParseKey(t.block(0).KeyBytes()))
	t.last = y.ParseKey(slices.Concat(t.block(i).KeyBytes()[:shared], entry[4:4+rest]))
	return nil
}

// block returns the entry of a block in the index.
func (t *tableFile) block(i int) *fb.BlockOffset {
	var at fb.BlockOffset
	t.index.Offsets(&at, i)
	return &at
}

// readBlock reads a block, and verifies its checksum. It reuses the memory of buf.
func (t *tableFile) readBlock(r io.ReaderAt, i int, buf []byte) ([]byte, error) {
	at := t.block(i)
	b := slices.Grow(buf[:0], int(at.Len()))[:at.Len()]
	t.read.Add(int64(len(b)))
	_, err := r.ReadAt(b, int64(at.Offset()))
	if err == nil {
		err = verifyBlock(b)
	}
	if err != nil {
		return nil, fmt.Errorf("block %d at byte %d: %w", i, at.Offset(), err)
	}
	return b, nil
}

// verifyAll verifies all blocks, unless ctx is done before.
func (t *tableFile) verifyAll(ctx context.Context) error {
	if t.isVerified.Load() {
		return nil
	}
	f, err := os.Open(t.path)
	if err != nil {
		return err
	}
	defer f.Close()
	var buf []byte
	for i := range t.index.OffsetsLength() {
		if buf, err = t.readBlock(f, i, buf); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	t.isVerified.Store(true)
	return nil
}

// mayHave reports whether the table may have a key. The argument hash is y.Hash of the key.
func (t *tableFile) mayHave(key []byte, hash uint32) bool {
	if bytes.Compare(key, t.first) < 0 || bytes.Compare(key, t.last) > 0 {
		return false
	}
	filter := y.Filter(t.index.BloomFilterBytes())
	return len(filter) == 0 || filter.MayContain(hash)
}

// verifyPrefix verifies the blocks that may have keys with a prefix. It also verifies the next block, which Badger reads to find the end
// of these keys.
func (t *tableFile) verifyPrefix(prefix []byte) (err error) {
	if t.isVerified.Load() || bytes.Compare(prefix, t.last) > 0 {
		return nil
	}
	if beginsLater := bytes.Compare(t.first, prefix) > 0 && !bytes.HasPrefix(t.first, prefix); beginsLater {
		return nil // Badger reads only its first block, which openTable has verified
	}

	count := t.index.OffsetsLength()
	isBelow := func(i int) bool { return bytes.Compare(y.ParseKey(t.block(i).KeyBytes()), prefix) < 0 }
	first := max(sort.Search(count, func(i int) bool { return !isBelow(i) })-1, 0)
	var buf []byte
	for i, mapped := first, bytes.NewReader(t.data); i < count; i++ {
		if buf, err = t.readBlock(mapped, i, buf); err != nil {
			return err
		}
		if !isBelow(i) && !bytes.HasPrefix(y.ParseKey(t.block(i).KeyBytes()), prefix) {
			break
		}
	}
	return nil
}

// get returns the newest entry of a key. If the table does not have the key, the entry is zero.
func (t *tableFile) get(key []byte) (e Entry, err error) {
	if err := t.verifyPrefix(key); err != nil {
		return e, err
	}
	file, err := z.OpenMmapFile(t.path, os.O_RDONLY, 0)
	if err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, file.Close(-1)) }()
	opened, err := table.OpenTable(file, table.Options{})
	if err != nil {
		return e, err
	}
	it := opened.NewIterator(0)
	defer it.Close()
	it.Seek(y.KeyWithTs(key, math.MaxUint64)) // the latest version comes first
	if !it.Valid() || !bytes.Equal(y.ParseKey(it.Key()), key) {
		return e, nil
	}
	return Entry{Key: key, Value: bytes.Clone(it.Value().Value), Version: y.ParseTs(it.Key())}, nil
}

func verifyBlock(b []byte) error {
	sumEnd := len(b) - 4 // the last 4 bytes are the length of the checksum
	if sumEnd < 0 || uint64(binary.BigEndian.Uint32(b[sumEnd:])) > uint64(sumEnd) {
		return errors.New("the checksum is longer than the block")
	}
	sumStart := sumEnd - int(binary.BigEndian.Uint32(b[sumEnd:]))
	if sumStart == 0 {
		return errors.New("it is empty")
	}
	return compareChecksum(crc32.Checksum(b[:sumStart], castagnoli), b[sumStart:sumEnd])
}

// compareChecksum returns an error if a CRC-32C differs from a checksum in Badger's encoding.
func compareChecksum(got uint32, sum []byte) error {
	var want pb.Checksum
	if err := proto.Unmarshal(sum, &want); err != nil {
		return fmt.Errorf("checksum: %w", err)
	}
	if want.Algo != pb.Checksum_CRC32C { // Badger writes no others
		return fmt.Errorf("checksum of kind %d", want.Algo)
	}
	if uint64(got) != want.Sum {
		return fmt.Errorf("checksum is %08x, the table says %08x", got, want.Sum)
	}
	return nil
}
