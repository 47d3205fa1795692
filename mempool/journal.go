package mempool

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

// journal is a write-ahead log of transactions. It is a directory of segment files. Writes use group commit: callers join
// the next batch while the previous batch is being synced. The first caller that joins a batch is its leader, which then
// writes and syncs the batch for all of them.
type journal struct {
	dir          string
	genesis      block.ID
	seed         seed  // seed of the checksums in new segments
	segmentBytes int64 // size at which a new segment is begun
	log          *slog.Logger
	steps        durable.Steps // for fault injection by tests

	ioLock     sync.Mutex // held during writes to the disk
	file       *os.File   // guarded by ioLock; the last segment's file; nil: the journal is closed
	lastNumber uint64     // guarded by ioLock; highest number of any segment, even of an unfinished one

	mu       sync.Mutex // never held during I/O; acquired after Pool.mu and after ioLock
	next     *batch     // guarded by mu; the batch that callers can join
	segments []*segment // guarded by mu; oldest first; new records are appended to the last one
	err      error      // guarded by mu; error of the first failure; restartJournal resets it
	joined   int64      // guarded by mu; total size of all batches so far
	flushed  int64      // guarded by mu; total size of those that are written, or have failed
}

// segment is a file of the journal.
type segment struct {
	number uint64
	size   int64 // guarded by journal.mu; size of the file
	live   int64 // guarded by journal.mu; live bytes: the size of the records whose transactions are still in the pool

	isReplaced bool // guarded by Pool.mu; restartJournal keeps only the records that were assigned to the segment before
}

// batch has records that one sync makes durable together.
type batch struct {
	buf       []byte        // the encoded records; guarded by journal.mu until the leader writes the batch
	last      int           // offset of the last record in buf; guarded in the same way
	hasLeader bool          // the first caller has joined; guarded by journal.mu
	done      chan struct{} // closed when segment and err are final

	segment *segment // the segment that contains the batch
	err     error    // the reason why the batch was not written; nil: it was written and synced
}

// ticket identifies the batch that a caller has joined. The zero value means that the caller has not joined a batch.
type ticket struct {
	batch    *batch
	isLeader bool // the caller is the leader of the batch
}

func newBatch() *batch { return &batch{done: make(chan struct{})} }

func (j *journal) path(number uint64) string {
	return filepath.Join(j.dir, fmt.Sprintf("%016d.journal", number))
}

// join adds entries to the next batch, without I/O. The caller must then call commit.
func (j *journal) join(entries []*entry) ticket {
	j.mu.Lock()
	defer j.mu.Unlock()
	b := j.next
	size := 0
	for _, e := range entries {
		size += recordOverhead + e.tx.Size()
	}
	j.joined += int64(size)
	b.buf = slices.Grow(b.buf, size)
	for _, e := range entries {
		b.last = len(b.buf)
		b.buf = j.seed.appendRecord(b.buf, e.tx, time.Unix(0, e.recordedAt))
	}
	isLeader := !b.hasLeader
	b.hasLeader = true
	return ticket{batch: b, isLeader: isLeader}
}

// commit waits until the ticket's batch is synced or has failed. If the caller is the leader, commit writes the batch.
func (j *journal) commit(t ticket) {
	if t.isLeader {
		j.flush(t.batch)
	}
	<-t.batch.done
}

// flush writes and syncs a batch. First it creates the next batch, which callers join from now on. After a failure, the
// journal writes nothing more to the segment: after a failed sync the kernel may mark lost pages as clean, so that a later
// sync would succeed although data is lost. See Pool.restartJournal.
func (j *journal) flush(b *batch) {
	j.ioLock.Lock()
	defer j.ioLock.Unlock()
	j.mu.Lock()
	j.next = newBatch()
	b.err = j.err
	size := int64(len(b.buf))
	j.mu.Unlock()

	if b.err == nil {
		b.segment, b.err = j.write(b)
	}
	if b.err != nil {
		b.err = j.fail(b.err)
	}

	j.mu.Lock()
	j.flushed += size
	j.mu.Unlock()
	close(b.done)
}

// fail stores an error, unless there was one before. It returns the stored error.
func (j *journal) fail(err error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.err == nil { // otherwise the journal has failed before, or is closed
		j.err = fmt.Errorf("%w: %w; nothing is acknowledged until a new segment can be written, which the node retries", ErrJournal, err)
		j.log.Error("journal failed", "dir", j.dir, "err", err)
	}
	return j.err
}

// failed returns the error of the first failure, or nil if the journal works.
func (j *journal) failed() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.err
}

// write appends a batch to the last segment, and syncs it. If the last segment is full, write begins a new one. The caller
// must hold ioLock.
func (j *journal) write(b *batch) (*segment, error) {
	s, size := j.last()
	if size >= j.segmentBytes {
		if err := j.rotate(); err != nil {
			return nil, err
		}
		s, _ = j.last()
	}
	// Count the records as live before they are written, so that the segment is not deleted
	// before Submit has returned the verdicts.
	j.mu.Lock()
	s.size += int64(len(b.buf))
	s.live += int64(len(b.buf))
	j.mu.Unlock()
	j.seed.endBatch(b.buf, b.last)
	defer diskwatch.Begin(j.dir)()
	if err := j.steps.Do("append", func() error { _, err := j.file.Write(b.buf); return err }); err != nil {
		return nil, fmt.Errorf("appending to %s: %w", j.path(s.number), withoutPath(err))
	}
	if err := j.steps.Do("sync appended", j.file.Sync); err != nil {
		return nil, fmt.Errorf("syncing %s: %w", j.path(s.number), withoutPath(err))
	}
	if err := diskwatch.CheckOpen(j.file, j.path(s.number)); err != nil {
		return nil, err
	}
	b.buf = nil
	return s, nil
}

// withoutPath removes the path from a file's error, since a segment's file was renamed after it was opened.
func withoutPath(err error) error {
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) {
		return pathErr.Err
	}
	return err
}

// last returns the last segment and its size.
func (j *journal) last() (*segment, int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.segments[len(j.segments)-1]
	return s, s.size
}

// nextNumber returns the number for a new segment. It is not used again even after an error, since the file may have its final name
// already. The caller must hold ioLock.
func (j *journal) nextNumber() uint64 {
	j.lastNumber++
	return j.lastNumber
}

// rotate begins a new segment. The caller must hold ioLock.
func (j *journal) rotate() error {
	file, s, err := j.create(j.nextNumber(), nil)
	if err != nil {
		return err
	}

	if j.file != nil {
		j.file.Close() // it is synced, or has been replaced
	}
	j.file = file

	j.mu.Lock()
	defer j.mu.Unlock()
	j.segments = append(j.segments, s)
	return nil
}

// create creates or replaces a segment's file. Each record is a batch of its own. The content is synced before the file is renamed to
// its final name. So the head of a segment cannot be a torn write, and neither can a damaged record before a valid one.
func (j *journal) create(number uint64, records []record) (*os.File, *segment, error) {
	s := &segment{number: number}
	fill := func(to io.Writer) error {
		w := bufio.NewWriterSize(to, 1<<20)
		buf := head{genesis: j.genesis, number: number, seed: j.seed}.bytes()
		w.Write(buf) // Flush returns the errors of all writes
		s.size = int64(len(buf))
		for _, r := range records {
			buf = j.seed.appendRecord(buf[:0], r.tx, r.at)
			j.seed.endBatch(buf, 0)
			w.Write(buf)
			s.size += int64(len(buf))
		}
		return w.Flush()
	}

	file, err := j.steps.OpenFilled(j.path(number), fill, 0o666)
	if err != nil {
		return nil, nil, fmt.Errorf("creating %s: %w", j.path(number), err)
	}
	return file, s, nil
}

// close waits for the current write, and closes the journal. Later writes fail.
func (j *journal) close() error {
	j.ioLock.Lock()
	defer j.ioLock.Unlock()
	if j.file == nil {
		return nil
	}
	j.mu.Lock()
	if j.err == nil {
		j.err = fmt.Errorf("%w: it is closed", ErrJournal) // later writes return this error
	}
	j.mu.Unlock()
	file := j.file
	j.file = nil
	return file.Close()
}
