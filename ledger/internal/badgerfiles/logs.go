package badgerfiles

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

	"github.com/dgraph-io/badger/v4/y"
)

// The format of Badger's logs. A log has a header of 20 bytes, and then entries. An entry has
// the fields meta (1 byte), user meta (1), length of the key, length of the value and expiry
// (varints), key, value, and CRC-32C (4). In a write-ahead log, entries belong to transactions:
// their keys end with the version of the transaction (8), and a separate entry marks its end. The
// value log has no transactions.
const (
	LogHeaderSize   = 20
	maxEntryHeader  = 22      // maximum size of the fields before the key
	maxLogKey       = 1 << 16 // maximum size of a key, with its version
	versionSize     = 8
	metaPointer     = 1 << 1 // the value is a pointer to an entry in the value log
	metaTxn         = 1 << 6 // the entry belongs to a transaction
	metaEnd         = 1 << 7 // the entry marks the end of a transaction
	valuePointerLen = 12
)

// bufferSize is the number of bytes that are read from a file at once.
const bufferSize = 256 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Log describes a write-ahead log or a file of the value log.
type Log struct {
	Path         string
	Size         int64            // size of the file
	ValidEnd     int64            // offset of the end of the last complete entry or transaction
	TailSize     int64            // number of bytes from ValidEnd to the last byte that is not zero
	Txns         int              // number of complete transactions
	ValueLogEnds map[uint32]int64 // for each value log file: the end of the last entry to which a complete transaction refers
	Bad          Entry            // the entry with a wrong checksum at which the scan has ended; without a key: there is none, or it cannot be read
	LastVersion  uint64           // version of the last complete transaction

	firstVersion uint64 // version of the first complete transaction
	entries      int64  // number of valid entries
}

// Entry is a key with its value.
type Entry struct {
	Key, Value []byte
	Version    uint64 // of the transaction that has written the entry
}

// ScanLog reads a log up to the first invalid entry, as Badger does.
func ScanLog(path string) (Log, error) {
	f, err := os.Open(path)
	if err != nil {
		return Log{}, fmt.Errorf("reading log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Log{}, fmt.Errorf("reading log: %w", err)
	}
	s := Log{Path: path, Size: info.Size(), ValidEnd: min(LogHeaderSize, info.Size()), ValueLogEnds: map[uint32]int64{}}
	if _, err := f.Seek(s.ValidEnd, io.SeekStart); err != nil {
		return s, fmt.Errorf("reading log: %w", err)
	}
	if err := s.scanEntries(bufio.NewReaderSize(f, bufferSize)); err != nil {
		return s, fmt.Errorf("reading %s: %w", filepath.Base(path), err)
	}
	s.TailSize, err = nonZeroSize(f, s.ValidEnd)
	return s, err
}

// scanEntries reads all entries up to the first invalid one. It sets s.ValidEnd to the end of the last
// complete entry or transaction.
func (s *Log) scanEntries(r *bufio.Reader) error {
	at := s.ValidEnd
	// State of the current transaction. It counts only if the transaction is complete.
	var version []byte // encoded version; nil: there is no current transaction
	ends := map[uint32]int64{}
	for {
		e, err := readEntry(r, s.Size-at)
		if errors.Is(err, errBadEntry) {
			if e.key != nil {
				s.Bad = e.parse()
			}
			return nil
		}
		if err != nil {
			return err
		}
		at += e.size
		s.entries++
		switch {
		case e.meta&metaTxn != 0:
			entryVersion := e.key[len(e.key)-versionSize:]
			if version != nil && !bytes.Equal(version, entryVersion) {
				return nil // the current transaction has no end mark
			}
			version = entryVersion
			if e.meta&metaPointer != 0 && len(e.value) == valuePointerLen {
				file, end := decodeValuePointer(e.value)
				ends[file] = max(ends[file], end)
			}
		case e.meta&metaEnd != 0:
			s.LastVersion = y.ParseTs(e.key)
			if s.Txns == 0 {
				s.firstVersion = s.LastVersion
			}
			s.ValidEnd, version = at, nil
			s.Txns++
			for file, end := range ends {
				s.ValueLogEnds[file] = max(s.ValueLogEnds[file], end)
			}
		case version != nil:
			return nil // the current transaction has no end mark
		default: // an entry of the value log
			s.ValidEnd = at
		}
	}
}

// Tail returns the bytes of a log after the last complete transaction.
func (s Log) Tail() ([]byte, error) {
	f, err := os.Open(s.Path)
	if err != nil {
		return nil, fmt.Errorf("reading log: %w", err)
	}
	defer f.Close()
	tail := make([]byte, s.TailSize)
	if _, err := f.ReadAt(tail, s.ValidEnd); err != nil {
		return nil, fmt.Errorf("reading log: %w", err)
	}
	return tail, nil
}

// Each calls fn for each entry below ValidEnd.
func (s Log) Each(fn func(Entry)) error {
	f, err := os.Open(s.Path)
	if err != nil {
		return fmt.Errorf("reading log: %w", err)
	}
	defer f.Close()
	r := bufio.NewReaderSize(io.NewSectionReader(f, LogHeaderSize, s.Size), bufferSize)
	for at := int64(LogHeaderSize); at < s.ValidEnd; {
		e, err := readEntry(r, s.ValidEnd-at)
		if err != nil {
			return fmt.Errorf("reading %s: %w", filepath.Base(s.Path), err)
		}
		fn(e.parse())
		at += e.size
	}
	return nil
}

// FirstKey returns the key of the first entry in a log, whose value has at most maxValue bytes. It returns nil if there is no such entry.
func FirstKey(path string, maxValue int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	maxSize := maxValue + maxLogKey
	e, err := readEntry(bufio.NewReader(io.NewSectionReader(f, LogHeaderSize, maxSize)), maxSize)
	if errors.Is(err, errBadEntry) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", filepath.Base(path), err)
	}
	return e.parse().Key, nil
}

// TxnEntryAt decodes an entry of a transaction at the start of b. It returns false unless there is a valid entry of at most maxSize bytes
// whose key has keySize bytes. That must be less than 120.
func TxnEntryAt(b []byte, keySize, maxSize int) (Entry, bool) {
	if len(b) < maxEntryHeader || b[0]&metaTxn == 0 || int(b[2]) != keySize+versionSize { // b[2] is the length of the key, a varint of one byte
		return Entry{}, false
	}
	e, err := readEntry(bufio.NewReader(bytes.NewReader(b[:min(len(b), maxSize)])), int64(maxSize))
	if err != nil {
		return Entry{}, false
	}
	return e.parse(), true
}

// rawEntry is an entry as a log has it: its key ends with the version.
type rawEntry struct {
	meta       byte
	key, value []byte
	size       int64
}

func (e rawEntry) parse() Entry {
	return Entry{Key: y.ParseKey(e.key), Value: e.value, Version: y.ParseTs(e.key)}
}

// errBadEntry is matched if there is no valid entry at an offset, which is the end of the valid part of a log.
var errBadEntry = errors.New("no entry")

// decodeValuePointer decodes a pointer to an entry in the value log. It returns the number of the
// file, and the offset of the end of the entry. Badger writes a pointer as three 32-bit integers in
// the machine's byte order: file, length and offset.
func decodeValuePointer(v []byte) (file uint32, end int64) {
	n := binary.NativeEndian
	return n.Uint32(v), int64(n.Uint32(v[4:])) + int64(n.Uint32(v[8:]))
}

// readEntry reads an entry of at most maxSize bytes. If only the checksum is wrong, it returns both
// the entry and errBadEntry.
func readEntry(r *bufio.Reader, maxSize int64) (rawEntry, error) {
	head, err := r.Peek(maxEntryHeader)
	if err != nil && !errors.Is(err, io.EOF) {
		return rawEntry{}, err
	}
	if len(head) < 2 {
		return rawEntry{}, errBadEntry
	}
	headSize := 2 // meta and user meta, and then the varints
	var varints [3]uint64
	for i := range varints {
		v, n := binary.Uvarint(head[headSize:])
		if n <= 0 {
			return rawEntry{}, errBadEntry
		}
		varints[i] = v
		headSize += n
	}
	keySize, valueSize := varints[0], varints[1] // the expiry is not needed
	if keySize < versionSize || keySize > maxLogKey || valueSize > uint64(maxSize) {
		return rawEntry{}, errBadEntry
	}
	size := int64(headSize) + int64(keySize+valueSize) + crc32.Size
	if size > maxSize {
		return rawEntry{}, errBadEntry
	}
	raw := make([]byte, size)
	if _, err := io.ReadFull(r, raw); err != nil {
		return rawEntry{}, err
	}
	keyEnd, end := headSize+int(keySize), len(raw)-crc32.Size
	e := rawEntry{meta: raw[0], key: raw[headSize:keyEnd], value: raw[keyEnd:end], size: size}
	if crc32.Checksum(raw[:end], castagnoli) != binary.BigEndian.Uint32(raw[end:]) {
		return e, errBadEntry
	}
	return e, nil
}
