package ledger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger/internal/badgerfiles"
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

// prepareFiles is checkFiles, and also removes empty logs, which Badger cannot read. It locks the directory, and unlocks it at the end,
// since Badger then locks the directory itself.
func prepareFiles(dir string, rules *chain.Rules) (Recovery, *tableCheck, error) {
	release, err := lockDirectory(dir, false)
	if err != nil {
		return Recovery{}, nil, err
	}
	recovery, unverified, err := checkFiles(dir, rules, maxVerifiedAtOpen)
	if err == nil {
		err = errors.Join(badgerfiles.RemoveEmptyLogs(dir), removeMarks(dir))
	}
	if err = errors.Join(err, release()); err != nil {
		return Recovery{}, nil, errors.Join(err, unverified.close())
	}
	return recovery, unverified, nil
}

// checkFiles returns an error if files are damaged. Otherwise it returns a description of the logs that Badger will recover. If the tables have
// more than maxTables bytes, it leaves most of their blocks to the tableCheck, which is otherwise nil.
func checkFiles(dir string, rules *chain.Rules, maxTables int64) (Recovery, *tableCheck, error) {
	r, logs, err := scanLogs(dir)
	if err != nil {
		return Recovery{}, nil, corruptError(dir, err)
	}
	tables, err := badgerfiles.OpenTables(dir, r.Closed(), logs)
	if err != nil {
		return Recovery{}, nil, corruptError(dir, err)
	}
	badgerfiles.PreloadValueLog(dir)
	size, _ := tables.Bytes()
	err = tables.VerifyAll(context.Background(), func(path string) bool { return size <= maxTables || isMarked(path) })
	if err == nil {
		err = tables.VerifyNewest(maxTables) // Open looks up all transactions of the last block
	}
	if err == nil {
		err = checkLogs(rules, logs, tables)
	}
	if err == nil {
		err = r.checkValueLog(dir, logs, tables)
	}
	switch {
	case err != nil:
		return Recovery{}, nil, errors.Join(corruptError(dir, err), tables.Close())
	case size <= maxTables:
		return r, nil, tables.Close()
	}
	return r, &tableCheck{dir: dir, tables: tables}, nil
}

// scanLogs reads the write-ahead logs that Badger will replay when it opens a directory.
func scanLogs(dir string) (r Recovery, logs []badgerfiles.Log, err error) {
	wals, err := badgerfiles.NonEmpty(dir, "*.mem")
	if err != nil {
		return r, nil, err
	}
	for _, path := range wals {
		s, err := badgerfiles.ScanLog(path)
		if err != nil {
			return r, nil, err
		}
		logs = append(logs, s)
		r.Replayed++
		r.Transactions += s.Txns
		r.addTorn(path, s.TailSize)
	}
	values, err := badgerfiles.NonEmpty(dir, "*.vlog")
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
func checkLogs(rules *chain.Rules, logs []badgerfiles.Log, tables *badgerfiles.Tables) error {
	for i, s := range logs {
		if s.TailSize == 0 {
			continue
		}
		newest, err := newestBlock(logs[:i+1], tables)
		if err != nil {
			return err
		}
		signers := *rules // blocks may have changed the orderers: accept the last producer too
		signers.Orderers = append(slices.Clip(rules.Orderers), newest.producer)
		tail, err := s.Tail()
		if err != nil {
			return err
		}
		nextLogHasTxns := i+1 < len(logs) && logs[i+1].Txns > 0
		if nextLogHasTxns || hasLaterBlock(tail, &signers, maxVersion(logs[:i+1], tables), newest.height) {
			return fmt.Errorf("write-ahead log %s: the entry at byte %d%s does not match its checksum, and complete transactions follow it",
				filepath.Base(s.Path), s.ValidEnd, describeBodyKey(s.Bad.Key))
		}
	}
	return nil
}

// checkValueLog checks the last value log file, which is the only one that Badger truncates. It returns an error if Badger
// would truncate entries that are in use. If the ledger was closed cleanly, all entries are in use. Otherwise an entry
// is in use if a write-ahead log refers to it, or if a log or table has the version of its transaction.
func (r *Recovery) checkValueLog(dir string, logs []badgerfiles.Log, tables *badgerfiles.Tables) error {
	files, err := badgerfiles.NonEmpty(dir, "*.vlog")
	if err != nil || len(files) == 0 {
		return err
	}
	path := files[len(files)-1] // the file with the highest number: the names are numbers of six digits
	s, err := badgerfiles.ScanLog(path)
	if err != nil {
		return err
	}
	var number uint32
	if _, err := fmt.Sscanf(filepath.Base(path), "%d.vlog", &number); err != nil {
		return fmt.Errorf("value log %s: %w", filepath.Base(path), err)
	}
	var usedEnd int64 // end of the last entry that is in use
	for _, log := range logs {
		usedEnd = max(usedEnd, log.ValueLogEnds[number])
	}
	if r.Closed() {
		usedEnd = s.Size
	} else if s.Bad.Key != nil && s.Bad.Version <= maxVersion(logs, tables) {
		usedEnd = s.ValidEnd + s.TailSize
	}
	if s.ValidEnd < usedEnd {
		return fmt.Errorf("value log %s: the entry at byte %d%s does not match its checksum, and %d bytes from there on are in use",
			filepath.Base(path), s.ValidEnd, describeBodyKey(s.Bad.Key), usedEnd-s.ValidEnd)
	}
	r.addTorn(path, s.TailSize)
	return nil
}

// maxVersion returns the highest version of a transaction in the given logs and tables.
func maxVersion(logs []badgerfiles.Log, tables *badgerfiles.Tables) uint64 {
	highest := tables.MaxVersion()
	for _, log := range logs {
		highest = max(highest, log.LastVersion)
	}
	return highest
}

// storedBlock has the properties of a block that the recovery needs. The zero value means that there is no block.
type storedBlock struct {
	height   uint64
	producer block.PublicKey
}

// newestBlock returns the block with the greatest height in the given logs and tables.
func newestBlock(logs []badgerfiles.Log, tables *badgerfiles.Tables) (storedBlock, error) {
	newest, err := newestInTables(tables)
	for _, log := range logs {
		err = errors.Join(err, log.Each(func(e badgerfiles.Entry) {
			if h, ok := headerIn(e); ok && h.Height > newest.height {
				newest = storedBlock{h.Height, h.Producer}
			}
		}))
	}
	return newest, err
}

// newestInTables returns the block to which the tip record in the tables refers. If they do not have the block's header, the producer is zero.
func newestInTables(tables *badgerfiles.Tables) (b storedBlock, err error) {
	tip, err := tables.Get([]byte(keyTip))
	if err != nil {
		return b, err
	}
	if b.height, _, err = decodeTip(tip); err != nil { // there is no tip record
		return b, nil
	}
	raw, err := tables.Get(headerKey(b.height))
	if h, err := block.DecodeSignedHeader(raw); err == nil {
		b.producer = h.Producer
	}
	return b, err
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
		const maxSize = 2 * block.SignedHeaderSize // more than an entry with a header has
		e, ok := badgerfiles.TxnEntryAt(tail[at:], headerKeySize, maxSize)
		if !ok {
			continue
		}
		h, ok := headerIn(e)
		laterTxn := e.Version > lastVersion+1 // the incomplete transaction has version lastVersion+1
		if ok && laterTxn && h.Height > lastHeight && rules.VerifySigner(&h) == nil {
			return true
		}
	}
	return false
}

// headerIn returns the header that an entry stores, or false if it stores none.
func headerIn(e badgerfiles.Entry) (block.SignedHeader, bool) {
	if len(e.Key) != headerKeySize || e.Key[0] != prefixHeader {
		return block.SignedHeader{}, false
	}
	h, err := block.DecodeSignedHeader(e.Value)
	return h, err == nil
}

// describeBodyKey describes the body to which a key in the value log belongs, for error messages. The result is in parentheses
// after a space, or empty if the key belongs to no body.
func describeBodyKey(key []byte) string {
	if len(key) != bodyKeySize || key[0] != prefixBody {
		return ""
	}
	return " (" + describeKey(key) + ")"
}
