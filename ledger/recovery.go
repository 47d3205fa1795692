package ledger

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
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/dirglob"
)

// Recovery describes the logs in a directory before Badger opens it. It shows what Badger
// recovers from them.
type Recovery struct {
	// Replayed is the number of write-ahead logs that Badger replays.
	Replayed int
	// Transactions is the number of complete Badger transactions in these logs. Each has one or more blocks.
	Transactions int
	// Dropped is the total size in bytes of the torn writes at the ends of logs, which Badger
	// truncates. Torn has the names of the files with torn writes. Normally a torn write was not
	// acknowledged: Append had not returned. But if the disk has lost an acknowledged write, the
	// files look the same.
	Dropped int64
	Torn    []string

	notClosed bool // the last value log file still has its initial size; closing the ledger truncates the file
}

// addTorn records a torn write of the given size at the end of a log.
func (r *Recovery) addTorn(path string, bytes int64) {
	if bytes > 0 {
		r.Dropped += bytes
		r.Torn = append(r.Torn, filepath.Base(path))
	}
}

// Closed reports whether the ledger was closed cleanly. Closing removes the write-ahead logs, and truncates the value log to
// the size of its content.
func (r Recovery) Closed() bool { return r.Replayed == 0 && !r.notClosed }

// String describes the recovery, for logs.
func (r Recovery) String() string {
	if r.Closed() {
		return "the ledger was closed cleanly"
	}
	text := fmt.Sprintf("the ledger was not closed cleanly: %d transactions to replay from %d write-ahead logs, %d bytes of torn writes to truncate",
		r.Transactions, r.Replayed, r.Dropped)
	if len(r.Torn) > 0 {
		text += " from " + strings.Join(r.Torn, " and ")
	}
	return text
}

// The format of Badger's logs. A log has a header of 20 bytes, and then entries. An entry has
// the fields meta (1 byte), user meta (1), length of the key, length of the value and expiry
// (varints), key, value, and CRC-32C (4). In a write-ahead log, entries belong to transactions:
// their keys end with the version of the transaction (8), and a separate entry marks its end. The
// value log has no transactions.
const (
	logHeaderSize   = 20
	maxEntryHeader  = 22      // maximum size of the fields before the key
	maxLogKey       = 1 << 16 // maximum size of a key, with its version
	versionSize     = 8
	metaPointer     = 1 << 1 // the value is a pointer to an entry in the value log
	metaTxn         = 1 << 6 // the entry belongs to a transaction
	metaEnd         = 1 << 7 // the entry marks the end of a transaction
	valuePointerLen = 12
	// pageSize is the number of bytes that eachPage reads at once (a guess).
	pageSize = 64 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// scanLogs reads the write-ahead logs that Badger will replay when it opens a directory.
func scanLogs(dir string) (r Recovery, logs []logScan, err error) {
	wals, err := nonEmptyFiles(dir, "*.mem")
	if err != nil {
		return r, nil, err
	}
	for _, path := range wals {
		s, err := scanLog(path)
		if err != nil {
			return r, nil, err
		}
		logs = append(logs, s)
		r.Replayed++
		r.Transactions += s.txns
		r.addTorn(path, s.tailSize)
	}
	values, err := nonEmptyFiles(dir, "*.vlog")
	if err != nil || len(values) == 0 {
		return r, logs, err
	}
	info, err := os.Stat(values[len(values)-1])
	if err != nil {
		return r, logs, fmt.Errorf("reading the value log's size: %w", err)
	}
	r.notClosed = info.Size() == 2*valueLogFileSize
	return r, logs, nil
}

// checkLogs returns an error if a write-ahead log has complete transactions after a damaged entry.
// Badger truncates a log at the first entry that it cannot read. This is correct for a torn write.
// But if the disk has damaged a byte, all later transactions would be lost.
func checkLogs(dir string, rules *chain.Rules, logs []logScan, tables []uint64) error {
	for i, s := range logs {
		if s.tailSize == 0 {
			continue
		}
		version, err := maxVersion(dir, logs[:i+1], tables)
		if err != nil {
			return err
		}
		newest, err := newestBlock(dir, logs[:i+1], tables)
		if err != nil {
			return err
		}
		signers := *rules // blocks may have changed the orderers: accept the last producer too
		signers.Orderers = append(slices.Clip(rules.Orderers), newest.producer)
		tail, err := readTail(s)
		if err != nil {
			return err
		}
		nextLogHasTxns := i+1 < len(logs) && logs[i+1].txns > 0
		if nextLogHasTxns || hasLaterBlock(tail, &signers, version, newest.height) {
			return fmt.Errorf("write-ahead log %s: the entry at byte %d%s does not match its checksum, and complete transactions follow it",
				filepath.Base(s.path), s.validEnd, describeBodyKey(s.badKey))
		}
	}
	return nil
}

// readTail returns the bytes of a log after the last complete transaction.
func readTail(s logScan) ([]byte, error) {
	f, err := os.Open(s.path)
	if err != nil {
		return nil, fmt.Errorf("reading log: %w", err)
	}
	defer f.Close()
	tail := make([]byte, s.tailSize)
	if _, err := f.ReadAt(tail, s.validEnd); err != nil {
		return nil, fmt.Errorf("reading log: %w", err)
	}
	return tail, nil
}

// nonEmptyFiles returns the non-empty files that match a pattern, sorted by name. If a process is
// killed after it has created a log and before it has set the size, an empty file remains.
func nonEmptyFiles(dir, pattern string) ([]string, error) {
	paths, err := dirglob.Match(dir, pattern) // sorted
	if err != nil {
		return nil, fmt.Errorf("listing files: %w", err)
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Size() == 0
	}), nil
}

// removeEmptyLogs removes empty logs. This is necessary because Badger cannot open a directory with
// an empty log: it treats the log as a file that it has just created.
func removeEmptyLogs(dir string) error {
	for _, pattern := range []string{"*.mem", "*.vlog"} {
		all, err := dirglob.Match(dir, pattern)
		if err != nil {
			return fmt.Errorf("listing logs: %w", err)
		}
		nonEmpty, err := nonEmptyFiles(dir, pattern)
		if err != nil {
			return err
		}
		for _, path := range all {
			if slices.Contains(nonEmpty, path) {
				continue
			}
			if err := os.Remove(path); err != nil {
				return fmt.Errorf("removing an empty log: %w", err)
			}
		}
	}
	return nil
}

// checkValueLog checks the last value log file, which is the only one that Badger truncates. It returns an error if Badger
// would truncate entries that are in use. If the ledger was closed cleanly, all entries are in use. Otherwise an entry
// is in use if a write-ahead log refers to it, or if a log or table has the version of its transaction.
func (r *Recovery) checkValueLog(dir string, logs []logScan, tables []uint64) error {
	files, err := nonEmptyFiles(dir, "*.vlog")
	if err != nil || len(files) == 0 {
		return err
	}
	path := files[len(files)-1] // the file with the highest number: the names are numbers of six digits
	s, err := scanLog(path)
	if err != nil {
		return err
	}
	var number uint32
	if _, err := fmt.Sscanf(filepath.Base(path), "%d.vlog", &number); err != nil {
		return fmt.Errorf("value log %s: %w", filepath.Base(path), err)
	}
	var usedEnd int64 // end of the last entry that is in use
	for _, log := range logs {
		usedEnd = max(usedEnd, log.valueLogEnds[number])
	}
	if r.Closed() {
		usedEnd = s.size
	} else if s.badKey != nil {
		version, err := maxVersion(dir, logs, tables)
		if err != nil {
			return err
		}
		if y.ParseTs(s.badKey) <= version {
			usedEnd = s.validEnd + s.tailSize
		}
	}
	if s.validEnd < usedEnd {
		return fmt.Errorf("value log %s: the entry at byte %d%s does not match its checksum, and %d bytes from there on are in use",
			filepath.Base(path), s.validEnd, describeBodyKey(s.badKey), usedEnd-s.validEnd)
	}
	r.addTorn(path, s.tailSize)
	return nil
}

// maxVersion returns the highest version of a transaction in the given logs and tables.
func maxVersion(dir string, logs []logScan, tables []uint64) (highest uint64, err error) {
	for _, log := range logs {
		highest = max(highest, log.lastVersion)
	}
	for _, id := range tables {
		path := table.NewFilename(id, dir)
		version, err := tableMaxVersion(path)
		if err != nil {
			return 0, fmt.Errorf("table %s: %w", filepath.Base(path), err)
		}
		highest = max(highest, version)
	}
	return highest, nil
}

// storedBlock has the properties of a block that the recovery needs. The zero value means that there is no block.
type storedBlock struct {
	height   uint64
	producer block.PublicKey
}

// newestBlock returns the block with the greatest height in the given logs and tables.
func newestBlock(dir string, logs []logScan, tables []uint64) (newest storedBlock, err error) {
	for _, log := range logs {
		if log.newest.height > newest.height {
			newest = log.newest
		}
	}
	for _, id := range tables {
		b, err := newestInTable(table.NewFilename(id, dir))
		if err != nil {
			return storedBlock{}, err
		}
		if b.height > newest.height {
			newest = b
		}
	}
	return newest, nil
}

// logScan is the result of scanLog.
type logScan struct {
	path         string
	size         int64            // size of the file
	validEnd     int64            // offset of the end of the last complete entry or transaction
	tailSize     int64            // number of bytes from validEnd to the last byte that is not zero
	txns         int              // number of complete transactions
	valueLogEnds map[uint32]int64 // for each value log file: the end of the last entry to which a complete transaction refers
	badKey       []byte           // key of the damaged entry at offset validEnd; nil: the key cannot be read

	firstVersion, lastVersion uint64      // versions of the first and the last complete transaction
	newest                    storedBlock // the block with the greatest height in the complete transactions
}

// scanLog reads a log up to the first invalid entry, as Badger does.
func scanLog(path string) (logScan, error) {
	f, err := os.Open(path)
	if err != nil {
		return logScan{}, fmt.Errorf("reading log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return logScan{}, fmt.Errorf("reading log: %w", err)
	}
	s := logScan{path: path, size: info.Size(), validEnd: min(logHeaderSize, info.Size()), valueLogEnds: map[uint32]int64{}}
	if _, err := f.Seek(s.validEnd, io.SeekStart); err != nil {
		return s, fmt.Errorf("reading log: %w", err)
	}
	if err := s.scanEntries(bufio.NewReaderSize(f, partSize)); err != nil {
		return s, fmt.Errorf("reading %s: %w", filepath.Base(path), err)
	}
	s.tailSize, err = nonZeroSize(f, s.validEnd)
	return s, err
}

// hasLaterBlock reports whether the tail of a log, which begins with an incomplete transaction, contains the header of a block
// from a later transaction. In this case the incomplete transaction had been synced, and so is damaged and not torn. Valid
// entries of the incomplete transaction itself prove nothing, since a disk may write the parts of a torn write in any order.
// The arguments are the version of the last complete transaction, and the height of the last block.
//
// The payload of a transaction in a block may contain bytes that look like an entry of any version. But it cannot contain a
// header that the orderer has signed later.
func hasLaterBlock(tail []byte, rules *chain.Rules, lastVersion, lastHeight uint64) bool {
	for at := range tail {
		h, version, ok := headerAt(tail[at:])
		laterTxn := version > lastVersion+1 // the incomplete transaction has version lastVersion+1
		if ok && laterTxn && h.Height > lastHeight && rules.VerifySigner(&h) == nil {
			return true
		}
	}
	return false
}

// headerAt decodes a log entry with a header at the start of b. It returns the header and the version of the entry, or false if
// there is no such entry.
func headerAt(b []byte) (h block.SignedHeader, version uint64, ok bool) {
	const keySize = headerKeySize + versionSize
	if len(b) < maxEntryHeader || b[0]&metaTxn == 0 || b[2] != keySize { // b[2] is the length of the key, a varint of one byte
		return h, 0, false
	}
	const maxSize = 2 * block.SignedHeaderSize // more than an entry with a header has
	e, err := readEntry(bufio.NewReader(bytes.NewReader(b[:min(len(b), maxSize)])), maxSize)
	if err != nil || e.key[0] != prefixHeader {
		return h, 0, false
	}
	h, err = block.DecodeSignedHeader(e.value)
	return h, y.ParseTs(e.key), err == nil
}

// logEntry is one entry of a log.
type logEntry struct {
	meta       byte
	key, value []byte
	size       int64
}

// errBadEntry is matched if there is no valid entry at an offset, which is the end of the valid part of a log.
var errBadEntry = errors.New("no entry")

// scanEntries reads all entries up to the first invalid one. It sets s.validEnd to the end of the last
// complete entry or transaction.
func (s *logScan) scanEntries(r *bufio.Reader) error {
	at := s.validEnd
	// State of the current transaction. It counts only if the transaction is complete.
	var version []byte // encoded version; nil: there is no current transaction
	valueLogEnds, stored := map[uint32]int64{}, storedBlock{}
	for {
		e, err := readEntry(r, s.size-at)
		if errors.Is(err, errBadEntry) {
			s.badKey = e.key
			return nil
		}
		if err != nil {
			return err
		}
		at += e.size
		switch {
		case e.meta&metaTxn != 0:
			entryVersion := e.key[len(e.key)-versionSize:]
			if version != nil && !bytes.Equal(version, entryVersion) {
				return nil // the current transaction has no end mark
			}
			version = entryVersion
			if e.meta&metaPointer != 0 && len(e.value) == valuePointerLen {
				file, end := decodeValuePointer(e.value)
				valueLogEnds[file] = max(valueLogEnds[file], end)
			}
			if len(e.key) == headerKeySize+versionSize && e.key[0] == prefixHeader {
				if h, err := block.DecodeSignedHeader(e.value); err == nil && h.Height > stored.height {
					stored = storedBlock{h.Height, h.Producer}
				}
			}
		case e.meta&metaEnd != 0:
			s.lastVersion = y.ParseTs(e.key)
			if s.txns == 0 {
				s.firstVersion = s.lastVersion
			}
			if stored.height > s.newest.height {
				s.newest = stored
			}
			s.validEnd, version = at, nil
			s.txns++
			for file, end := range valueLogEnds {
				s.valueLogEnds[file] = max(s.valueLogEnds[file], end)
			}
		case version != nil:
			return nil // the current transaction has no end mark
		default: // an entry of the value log
			s.validEnd = at
		}
	}
}

// decodeValuePointer decodes a pointer to an entry in the value log. It returns the number of the
// file, and the offset of the end of the entry. Badger writes a pointer as three 32-bit integers in
// the machine's byte order: file, length and offset.
func decodeValuePointer(v []byte) (file uint32, end int64) {
	n := binary.NativeEndian
	return n.Uint32(v), int64(n.Uint32(v[4:])) + int64(n.Uint32(v[8:]))
}

// readEntry reads an entry of at most maxSize bytes. If only the checksum is wrong, it returns both
// the entry and errBadEntry.
func readEntry(r *bufio.Reader, maxSize int64) (logEntry, error) {
	head, err := r.Peek(maxEntryHeader)
	if err != nil && !errors.Is(err, io.EOF) {
		return logEntry{}, err
	}
	if len(head) < 2 {
		return logEntry{}, errBadEntry
	}
	headSize := 2 // meta and user meta, and then the varints
	var varints [3]uint64
	for i := range varints {
		v, n := binary.Uvarint(head[headSize:])
		if n <= 0 {
			return logEntry{}, errBadEntry
		}
		varints[i] = v
		headSize += n
	}
	keySize, valueSize := varints[0], varints[1] // the expiry is not needed
	if keySize < versionSize || keySize > maxLogKey || valueSize > uint64(maxSize) {
		return logEntry{}, errBadEntry
	}
	size := int64(headSize) + int64(keySize+valueSize) + crc32.Size
	if size > maxSize {
		return logEntry{}, errBadEntry
	}
	raw := make([]byte, size)
	if _, err := io.ReadFull(r, raw); err != nil {
		return logEntry{}, err
	}
	keyEnd, end := headSize+int(keySize), len(raw)-crc32.Size
	e := logEntry{meta: raw[0], key: raw[headSize:keyEnd], value: raw[keyEnd:end], size: size}
	if crc32.Checksum(raw[:end], castagnoli) != binary.BigEndian.Uint32(raw[end:]) {
		return e, errBadEntry
	}
	return e, nil
}

// describeBodyKey describes the body to which a key in the value log belongs, for error messages. The result is in parentheses
// after a space, or empty if the key belongs to no body.
func describeBodyKey(key []byte) string {
	if len(key) != bodyKeySize+versionSize || key[0] != prefixBody {
		return ""
	}
	return " (" + describeKey(key[:bodyKeySize]) + ")"
}

// nonZeroSize returns the number of bytes from an offset to the last byte that is not zero. The rest
// of the file is not in use, since Badger creates logs that are larger than their content.
func nonZeroSize(f *os.File, from int64) (size int64, err error) {
	err = eachPage(f, from, func(at int64, page []byte) error {
		size = at + int64(len(bytes.TrimRight(page, "\x00"))) - from
		return nil
	})
	return size, err
}

// eachPage reads a file from an offset to its end, and calls fn for each page that does not consist
// of zeros. The argument at is the offset of the page. A page is valid only until fn returns.
func eachPage(f *os.File, from int64, fn func(at int64, page []byte) error) error {
	buf, zero := make([]byte, pageSize), make([]byte, pageSize)
	for at := nextData(f, from); ; at = nextData(f, at) {
		n, err := f.ReadAt(buf, at)
		if page := buf[:n]; !bytes.Equal(page, zero[:n]) {
			if err := fn(at, page); err != nil {
				return err
			}
		}
		at += int64(n)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading %s: %w", filepath.Base(f.Name()), err)
		}
	}
}
