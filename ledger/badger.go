package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/skl"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
	"grapevine/ledger/internal/badgerfiles"
)

const (
	// valueThreshold is the minimum size of values that Badger stores in the value log. Headers
	// have at most 327 bytes, and so are in the LSM tree, from which catch-up reads them in
	// order. Bodies of any size are in the value log: see write.isInValueLog.
	valueThreshold = 1 << 10
	// minFree is the minimum free disk space for opening a ledger and for a commit (a guess).
	minFree = 64 << 20
)

// valueLogFileSize is the size at which Badger begins a new value log file. Badger creates
// files of twice this size, maps them into memory, and keeps all of them open. A chain of
// 1 TiB has 16,000 files. Opening a ledger reads the last file twice. The size of the last
// file also shows whether the ledger was closed cleanly. So if this size changes,
// scanLogs must recognize the old size too. Only tests change it.
var valueLogFileSize int64 = 64 << 20

// commitSpace returns the minimum free disk space for a commit. Badger writes to memory-mapped
// files, so that a full disk would kill the process. The space for the block itself is reserved
// separately (see reservation). The minimum is for the files that Badger writes in the background: a
// new file of each kind, the flush of a memtable, and a compaction (see compactionSpace).
func commitSpace(l block.Limits) uint64 {
	return max(minFree, uint64(2*int64(l.MaxBodyBytes)+8*memTableSize(l)))
}

// badgerStore is a store in a Badger database. In contrast to Badger, it syncs the directory, and
// returns errors that Badger only logs.
type badgerStore struct {
	db       *badger.DB
	dir      string
	log      *badgerLog
	recovery Recovery     // state of the logs when the database was opened
	release  func() error // called after Badger is closed
	// unverified has the tables that were not verified before Badger opened them; nil: there are none. Otherwise Badger does not compact.
	unverified *tableCheck
	reads      readTxns
	// guard and gate watch the compactions: see compaction.go. They are nil if the store is only read.
	guard *badgerfiles.Guard
	gate  *shortageGate
	// lacksSpace is why the store could not be opened for writing, so that it is a copy: see fulldisk.go. Otherwise it is nil.
	lacksSpace error

	reservations reservations // reserved disk space; guarded by Ledger.commitLock
	pages        logPages     // guarded by Ledger.commitLock
	commitSpace  uint64       // minimum free disk space for a commit
	closeSpace   uint64       // minimum free disk space for closing cleanly
	leastSpace   uint64       // the part of commitSpace that a compaction must leave free

	lastSynced time.Time // modification time of dir at the last sync; zero: dir must be synced; guarded by Ledger.commitLock
	// hasNewFiles means that dir may have changed since space was last reserved. Badger creates logs only during a commit.
	hasNewFiles bool

	// The steps of a commit, which crash tests replace: (*badger.Txn).Commit, durable.SyncDir
	// and freeSpace.
	commitTxn func(*badger.Txn) error
	syncDir   func(dir string) error
	freeSpace func(dir string) (uint64, error)
}

// openDir checks the files in a directory and opens the database. If there is no database, openDir
// creates one.
func openDir(dir string, rules *chain.Rules, logger *slog.Logger) (*badgerStore, error) {
	if err := durable.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("making ledger directory: %w", err)
	}
	recovery, unverified, err := prepareFiles(dir, rules)
	if err != nil {
		return nil, err
	}
	if !recovery.Closed() {
		level := slog.LevelInfo
		if recovery.Dropped > 0 { // without a crash, this means that the disk has lost the last block
			level = slog.LevelWarn
		}
		logger.Log(context.Background(), level, "opening ledger", "dir", dir, "recovery", recovery.String())
	}
	s := &badgerStore{dir: dir, recovery: recovery, unverified: unverified, release: releaseNothing, log: newBadgerLog(logger),
		commitTxn: (*badger.Txn).Commit, syncDir: durable.SyncDir, freeSpace: freeSpace}
	if err = s.settleTables(rules.Limits); err == nil {
		err = s.openDB(rules.Limits)
	}
	if err != nil {
		return nil, errors.Join(err, unverified.close())
	}
	unverified.start(logger)
	return s, nil
}

// openDB opens the database with memtables that are large enough for blocks within the given limits.
func (s *badgerStore) openDB(l block.Limits) error {
	s.commitSpace, s.closeSpace = commitSpace(l), uint64(2*memTableSize(l))
	s.leastSpace = commitSpace(l) - compactionSpace(l)
	if err := s.checkFree(s.closeSpace + 2*reserveStep); err != nil { // Open checks the space for commits, after it has pruned the ledger
		return fmt.Errorf("opening ledger: %w", err)
	}
	o := badgerOptions(s.dir, l, s.log)
	if s.unverified != nil {
		disableCompaction(&o)
	}
	if err := s.openGuarded(o); err != nil {
		return openError(s.dir, err)
	}
	if err := s.log.takeError(); err != nil {
		return errors.Join(corruptError(s.dir, err), s.closeBadger())
	}
	if err := errors.Join(s.checkBatchSize(l), s.syncChangedDir()); err != nil {
		return errors.Join(fmt.Errorf("opening ledger %s: %w", s.dir, err), s.closeBadger())
	}
	return nil
}

// resize reopens the database with larger memtables, if blocks within the given limits need them. It also reopens the database if its
// tables have been verified meanwhile, since Badger cannot begin to compact otherwise.
func (s *badgerStore) resize(l block.Limits) error {
	isVerified := s.unverified.hasPassed()
	if s.lacksSpace != nil || s.checkBatchSize(l) == nil && !isVerified {
		return nil
	}
	defer diskwatch.Begin(s.dir)()
	if err := diskwatch.Check(s.dir); err != nil {
		return err
	}
	err := s.log.limitRetries(s.closeBadger)
	if err != nil || isVerified {
		err = errors.Join(err, s.unverified.close())
		s.unverified = nil
	}
	if err == nil {
		s.reservations, s.lastSynced = reservations{}, time.Time{} // Badger creates new files
		s.pages = logPages{}
		err = s.openDB(l)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("reopening ledger %s: %w: start the node again", s.dir, err), s.unverified.close())
	}
	return nil
}

// badgerOptions returns options for low memory use, since a chain of blocks does not need a high
// throughput. There are no caches: Badger reads from uncompressed memory-mapped files, and the
// ledger itself caches recent blocks. There is one immutable memtable besides the active one, and
// the minimum number of compactors that Badger accepts.
func badgerOptions(dir string, l block.Limits, log badger.Logger) badger.Options {
	if absolute, err := diskwatch.Abs(dir); err == nil { // Badger would resolve the path of its lock by $PWD
		dir = absolute
	}

	o := badger.DefaultOptions(dir)
	o.Logger = log
	o.SyncWrites = true
	o.DetectConflicts = false // there is only one writer
	o.MetricsEnabled = false  // Badger's metrics are global variables
	o.Compression = options.None
	o.BlockCacheSize = 0
	o.ChecksumVerificationMode = options.OnBlockRead
	o.VerifyValueChecksum = true
	o.MemTableSize = max(memTableSize(l), badgerfiles.WALMemTableSize(dir))
	o.NumMemtables = 1
	o.NumCompactors = 2
	o.BaseTableSize = tableSize
	o.TableSizeMultiplier = 1
	o.LevelSizeMultiplier = levelRatio
	o.NumLevelZeroTablesStall = maxLevelZeroTables
	o.ValueThreshold = valueThreshold
	o.ValueLogFileSize = valueLogFileSize
	return o
}

// disableCompaction makes Badger leave its tables as they are.
func disableCompaction(o *badger.Options) {
	o.NumCompactors = 0
	o.NumLevelZeroTablesStall = math.MaxInt // otherwise Badger would wait for a compaction
}

// largestBatch returns the number of keys and the size of the Badger transaction that appends
// the largest valid block. The size of an entry is that of the key, the value (or 12 bytes for a
// pointer into the value log), 2 bytes of metadata and 10 bytes of version.
func largestBatch(l block.Limits) (count, size int64) {
	const overhead = 2 + 10
	n, extra := partCount(l.MaxBodyBytes), 0
	if l.HeaderVersion >= block.HeaderVersion3 {
		n = max(n, partCount(block.MaxConfigTxBytes))
		extra = 2 + 54 // the seal, the closing block's entry, and the nodes of the history that a block can complete
	}
	count = int64(l.MaxBlockTxs + n + 4 + extra) // the 4 are the header, the block ID, the tip and Badger's end mark
	size = int64(l.MaxBlockTxs)*(idKeySize+entrySize+overhead) +
		int64(n)*(bodyKeySize+valueThreshold+overhead) +
		2<<10 + // header, block ID, tip and end mark, rounded up to 2 KiB
		int64(extra)*(nodeKeySize+32+overhead)
	if extra > 0 {
		size += block.MaxSealSize
	}
	return count, size
}

// memTableSize returns the minimum size of a memtable with which one Badger transaction can
// contain the largest valid block. The result is a multiple of 1 MiB. Badger limits a transaction
// to less than 15 % of a memtable. This limit applies both to the size of the entries and to the
// size of their skip list nodes, for which Badger assumes the maximum.
func memTableSize(l block.Limits) int64 {
	const unit = 1 << 20
	count, size := largestBatch(l)
	txnSize := max(size, count*int64(skl.MaxNodeSize)) + int64(skl.MaxNodeSize)
	tableSize := txnSize * 100 / 15
	return (tableSize/unit + 1) * unit
}

// checkBatchSize returns an error if a Badger transaction cannot contain the largest valid block.
func (s *badgerStore) checkBatchSize(l block.Limits) error {
	count, size := largestBatch(l)
	if s.db.MaxBatchCount() <= count || s.db.MaxBatchSize() <= size {
		return fmt.Errorf("a Badger transaction holds %d keys and %d bytes, the largest valid block takes %d and %d",
			s.db.MaxBatchCount(), s.db.MaxBatchSize(), count, size)
	}
	const maxParts = math.MaxUint16 + 1 // the number of a part has 16 bits in a key
	if n := partCount(l.MaxBodyBytes); n > maxParts {
		return fmt.Errorf("bodies of %d bytes have %d parts, the maximum is %d", l.MaxBodyBytes, n, maxParts)
	}
	return nil
}

func (s *badgerStore) begin() (reader, func()) {
	txn, end := s.reads.begin(s.db)
	return func(key []byte, use func([]byte) error) error {
		if err := s.unverified.verify((*badgerfiles.Tables).VerifyKey, key); err != nil {
			return err
		}
		item, err := txn.Get(key)
		if err := s.guard.Confirm(); err != nil {
			return err
		}
		if errors.Is(err, badger.ErrKeyNotFound) {
			return errNoKey
		}
		if err != nil {
			return err
		}
		return item.Value(func(value []byte) error {
			if len(value) == 0 && item.ValueSize() > 0 { // Badger only logs the error of reading from the value log
				return s.log.readError(key)
			}
			if len(value) >= minRelease { // then it is in the value log, since it is larger than valueThreshold
				defer releasePages(value)
			}
			return use(value)
		})
	}, end
}

// minRelease is the minimum size of values whose memory is released after a read. Small ones have few whole pages, if any.
const minRelease = 32 << 10

func (s *badgerStore) eachKey(prefix []byte, fn func([]byte) bool) error {
	if err := s.unverified.verify((*badgerfiles.Tables).VerifyPrefix, prefix); err != nil {
		return corruptError(s.dir, err)
	}
	txn, end := s.reads.begin(s.db)
	defer end()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: prefix})
	defer it.Close()
	if err := s.droppedTable(); err != nil { // the iterator keeps the tables that it has now
		return err
	}
	for it.Rewind(); it.Valid(); it.Next() {
		if !fn(it.Item().Key()) {
			return nil
		}
	}
	return nil
}

// commit makes all writes in one Badger transaction. Badger syncs the value log, writes the keys
// to the write-ahead log, and syncs that log too. But it has three problems, which commit solves:
// Badger only logs an error if syncing the value log fails, it does not sync the directory after
// it has created files, and it retries a failed write forever.
func (s *badgerStore) commit(writes []write) error {
	if err := cmp.Or(s.lacksSpace, s.unverified.damage(), s.droppedTable()); err != nil {
		return err
	}
	defer diskwatch.Begin(s.dir)()
	if err := diskwatch.Check(s.dir); err != nil {
		return err
	}
	if err := s.checkSpace(); err != nil {
		return err
	}
	if err := s.reservations.reserveSpace(s.dir, writes, s.hasNewFiles); err != nil {
		return err
	}
	if s.hasNewFiles {
		s.guard.PreventLevelZeroMerges()
	}
	s.hasNewFiles = false

	txn := s.db.NewTransaction(true) // commitTxn discards the transaction
	for _, w := range writes {
		entry := badger.NewEntry(w.key, w.value)
		if w.isInValueLog() {
			badgerfiles.StoreInValueLog(entry)
		}
		if err := txn.SetEntry(entry); err != nil {
			txn.Discard()
			return err
		}
	}

	s.pages.prepare(s.db, commitBytes(writes))
	s.log.takeError() // ignore earlier errors, for example of a read
	committed := s.reads.hold(s.db)
	err := s.log.limitRetries(func() error {
		defer committed()
		return s.commitTxn(txn)
	})
	if err == nil { // otherwise Badger may still be writing
		s.pages.finish(s.db)
	}
	return errors.Join(err, s.log.takeError(), s.syncChangedDir())
}

// isInValueLog reports whether Badger stores the value in its value log. All bodies are there, since compaction then does
// not rewrite them, and Prune can delete them long before their index.
func (w write) isInValueLog() bool {
	return len(w.value) >= valueThreshold || w.key[0] == prefixBody
}

// checkSpace returns an error if there is too little free disk space for a commit. A running compaction may have borrowed its part
// of that space, which it returns when it deletes its inputs.
func (s *badgerStore) checkSpace() error {
	wasCompacting := s.guard.IsCompacting()
	err := s.checkFree(s.commitSpace)
	if err == nil {
		return nil
	}

	isBorrowed := wasCompacting || s.guard.IsCompacting()
	if isBorrowed && s.checkFree(s.leastSpace) == nil {
		return nil
	}
	return err
}

// checkFree returns an error if less than so many bytes of disk space are free, or less than one inode for each MiB of them.
func (s *badgerStore) checkFree(needed uint64) error {
	free, err := s.freeSpace(s.dir)
	if err != nil {
		return fmt.Errorf("reading the free disk space of %s: %w", s.dir, err)
	}
	if free < needed {
		return fmt.Errorf("%d MiB are free below %s, and writing needs %d: %w", free>>20, s.dir, needed>>20, errNoSpace)
	}
	return checkInodes(s.dir, needed>>20)
}

// syncChangedDir syncs the directory, if files in it were created or removed since the last
// sync.
func (s *badgerStore) syncChangedDir() error {
	checked := time.Now()
	info, err := os.Stat(s.dir)
	if err != nil {
		return fmt.Errorf("syncing ledger directory: %w", err)
	}
	changed := info.ModTime()
	if changed.Equal(s.lastSynced) {
		return nil
	}
	s.hasNewFiles = true
	if err := s.syncDir(s.dir); err != nil {
		return err
	}
	s.lastSynced = changed
	// The resolution of modification times is low, so that a later change may result in the
	// same time. So if the last change is less than a second ago, sync again next time.
	if checked.Sub(changed) < time.Second {
		s.lastSynced = time.Time{}
	}
	return nil
}

// errStillOpen is matched if a store was not closed, and can still be used.
var errStillOpen = errors.New("the store stays open")

// close closes Badger, which then flushes its memtables to memory-mapped table files. If there is
// too little disk space for that, close returns an error and leaves the files as after a crash. The
// next start then recovers the database from the logs.
func (s *badgerStore) close() error {
	// Badger creates and deletes files by their paths when it closes, and these may be another ledger's by now.
	if err := diskwatch.Check(s.dir); err != nil {
		return errors.Join(err, s.unverified.close())
	}

	s.log.takeError() // ignore earlier errors, for example of a read
	if free, err := s.freeSpace(s.dir); err == nil && free < s.closeSpace {
		return fmt.Errorf("%w: %d MiB are free below %s, and closing cleanly needs %d: make room; the next start recovers the ledger from its logs",
			errStillOpen, free>>20, s.dir, s.closeSpace>>20)
	}
	return s.log.limitRetries(func() error { return errors.Join(s.unverified.close(), s.closeBadger(), s.release()) })
}

// openError converts an error of badger.Open. Badger does not wrap errors, so that openError has
// to compare texts, which tests check.
func openError(dir string, err error) error {
	if strings.Contains(err.Error(), "Cannot acquire directory lock") {
		return heldError(dir, "")
	}
	if strings.Contains(err.Error(), badger.ErrEncryptionKeyMismatch.Error()) { // the registry is damaged, since no ledger is encrypted
		err = fmt.Errorf("%s: %w", badger.KeyRegistryFileName, err)
	}
	return corruptError(dir, err)
}

// systemRemedy returns the remedy for an error of the operating system. Such an error does not mean
// that the data is damaged. For other errors it returns "". Badger does not wrap errors, so that
// systemRemedy also compares texts.
func systemRemedy(err error) string {
	for _, e := range []struct {
		errno  syscall.Errno
		remedy string
	}{
		{syscall.EACCES, "let this process's user read and write the directory"},
		{syscall.EPERM, "let this process's user read and write the directory"},
		{syscall.EROFS, "mount the file system for writing; after an error of the disk look at the system's log first"},
		{syscall.EMFILE, "raise the limit of open files (ulimit -n)"},
		{syscall.ENFILE, "raise the system's limit of open files"},
		{syscall.ENOSPC, "make room on the disk"},
		{syscall.EDQUOT, "make room in the quota"},
		{syscall.ENOMEM, "give the process more memory, or more mappings (vm.max_map_count)"},
		{syscall.EIO, "look at the system's log: the disk cannot be read; if there is a copy of the directory on another disk, use the copy"},
	} {
		if errors.Is(err, e.errno) || strings.Contains(err.Error(), e.errno.Error()) {
			return e.remedy
		}
	}
	return ""
}

// heldError returns the error for a ledger that another process has open. The argument lastOwner names the process that opened
// the ledger last, or is empty.
func heldError(dir, lastOwner string) error {
	openedBy := ""
	if lastOwner != "" {
		openedBy = ", and was opened last by " + lastOwner
	}
	return fmt.Errorf("ledger %s is %w%s: stop that process, or give this node another directory", dir, ErrHeld, openedBy)
}

// corruptError returns the error for a ledger that cannot be read. If the cause is an error of the operating system, the result
// does not match ErrCorrupt. The argument name is database.name.
func corruptError(name string, err error) error {
	if dir, file := filepath.Split(name); isSpanName(file) { // the remedy concerns the whole ledger
		name, err = filepath.Clean(dir), fmt.Errorf("%s: %w", file, err)
	}
	if errors.Is(err, errNoSpace) {
		return fmt.Errorf("ledger %s: %w", name, err)
	}
	if errors.Is(err, badgerfiles.ErrDroppedTable) {
		return fmt.Errorf("ledger %s: %w: %s", name, err, droppedTableRemedy)
	}
	if errors.Is(err, badgerfiles.ErrUnfinished) {
		return fmt.Errorf("ledger %s: %w: %s", name, err, unfinishedRemedy)
	}
	if remedy := systemRemedy(err); remedy != "" {
		return fmt.Errorf("ledger %s: %w: this is no damage to the data: %s", name, err, remedy)
	}
	return fmt.Errorf("ledger %s is %w: %w: move the directory away (peer ledger reset) and start again with an empty one, which the node fills from its peers; if the node has no peers, put back a copy", name, ErrCorrupt, err)
}
