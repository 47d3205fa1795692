package mempool

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/dissemination/txorder"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/machine/memory"
)

// Open opens a pool. All transactions in the journal that are neither committed nor expired are available again.
func Open(cfg Config) (*Pool, error) { return open(cfg, nil) }

func open(cfg Config, steps durable.Steps) (*Pool, error) {
	budget := newBudget(cfg)
	cfg = cfg.withDefaults()
	p := &Pool{
		cfg:     cfg,
		table:   newTxTable(cfg, budget),
		waiting: txorder.New[Batch](budget.assured.Txs, budget.assured.Bytes),
		recent:  newIDSet(maxRecent),
		wanted:  newIDSet(cfg.MaxWanted),
		writers: writerWatch{dropped: newIDSet(maxDropped)},
		freed:   make(map[*segment]int64),
	}
	if cfg.Journal == "" {
		return p, nil
	}
	p.journal = &journal{
		dir: cfg.Journal, genesis: cfg.Genesis, segmentBytes: int64(cfg.SegmentBytes),
		seed: 1 + seed(rand.Uint32N(math.MaxUint32)), // any number but 0, which means that there is no seed
		log:  cfg.Logger, steps: steps, next: newBatch(),
	}
	p.disk = diskGuard{journal: p.journal, room: cfg.DiskRoom, warning: rate.Sometimes{Interval: time.Minute}}
	if err := p.replay(); err != nil {
		return nil, fmt.Errorf("journal %s: %w", cfg.Journal, err)
	}
	return p, nil
}

// Close closes the journal. Submit refuses all transactions afterwards; the other methods continue to work.
func (p *Pool) Close() error {
	if p.journal == nil {
		return nil
	}
	if err := p.journal.close(); err != nil {
		return fmt.Errorf("closing journal %s: %w", p.cfg.Journal, err)
	}
	return nil
}

// replay adds the pending transactions in the journal to the new pool, and begins a new segment. The records stay where they are, so
// a start needs no disk space in proportion to the backlog. The pool's limits do not apply, since the transactions were already
// acknowledged.
func (p *Pool) replay() error {
	j := p.journal
	if err := j.steps.MkdirAll(j.dir, 0o700); err != nil { // also syncs the parent directories, since the journal must be durable
		return err
	}
	found, err := j.scanDir()
	if err != nil {
		return err
	}
	pending, err := j.readPending(&found, p.isPending, p.cfg.memory())
	if err != nil {
		return err
	}

	// Nothing is deleted or added before all that was read is durable.
	if err := j.syncLastBatch(&found); err != nil {
		return err
	}
	for _, path := range found.obsolete {
		j.deleteFile(path)
	}
	j.segments, j.lastNumber = found.segments, found.next-1
	j.splitLargeSegments(pending, p.cfg.DiskRoom())

	// Restore the order of arrival: compaction may have moved records to later segments.
	slices.SortStableFunc(pending, func(a, b storedRecord) int { return a.at.Compare(b.at) })
	for _, r := range pending {
		p.addReplayed(r)
		p.limits.replayedUntil = r.at
	}
	p.logDropped(p.dropOverLimit(), p.table.height)

	if err := j.rotate(); err != nil {
		return err
	}
	j.release(p.takeFreed())

	if found.Transactions > 0 {
		j.log.Info("journal replayed", "dir", j.dir, "transactions", found.Transactions, "still_pending", len(p.table.available))
	}
	return nil
}

// readPending returns the records of the pending transactions, in the journal's order. Only these stay in memory.
func (j *journal) readPending(found *scan, isPending func(*block.Tx) (bool, error), limit memory.Limit) (pending []storedRecord, err error) {
	var size memory.Pool
	err = j.read(found, func(r storedRecord) error {
		if is, err := isPending(r.tx); !is {
			return err
		}
		pending = append(pending, r)

		// The warning comes at once, since the kernel may end the process before the end of the journal.
		fitted := limit.Holds(size)
		size = size.With(r.tx.Size())
		if fitted && !limit.Holds(size) {
			j.log.Warn("the journal's pending transactions may not fit into the memory limit", "limit", limit.String(),
				"remedy", "if the peer is killed, raise the limit until they are committed")
		}
		return nil
	})
	return pending, err
}

// syncLastBatch makes the last segment durable as it was read, and removes a torn write from its end. Only its last batch can have
// missed its sync. That batch is written again, since after a failed sync the kernel may keep the lost pages in its cache as clean.
func (j *journal) syncLastBatch(found *scan) error {
	if len(found.segments) == 0 {
		return nil
	}
	last := found.segments[len(found.segments)-1]

	rewrite := func(file *os.File) error {
		return j.steps.Do("rewrite", func() error {
			batch := io.NewSectionReader(file, found.lastBatch, last.size-found.lastBatch)
			_, err := io.Copy(io.NewOffsetWriter(file, found.lastBatch), batch)
			return err
		})
	}
	if err := j.truncate(last, last.size, rewrite); err != nil {
		return err
	}
	return j.steps.SyncDir(j.dir)
}

// truncate durably shortens a segment that is not open, and calls edit before the sync.
func (j *journal) truncate(s *segment, size int64, edit func(*os.File) error) error {
	path := j.path(s.number)
	defer diskwatch.Begin(path)()
	file, err := diskwatch.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close() // the sync reports the errors of all writes

	err = j.steps.Do("truncate", func() error { return file.Truncate(size) })
	if err == nil {
		err = edit(file)
	}
	if err == nil {
		err = j.steps.Do("sync truncated", file.Sync)
	}
	if err != nil {
		return fmt.Errorf("syncing %s: %w", path, withoutPath(err))
	}

	s.size = size
	return nil
}

// isPending reports whether a replayed transaction is neither committed nor expired.
func (p *Pool) isPending(t *block.Tx) (bool, error) {
	if p.table.hasExpired(t) {
		return false, nil
	}
	committed, err := p.cfg.TxCommitted(t)
	if err != nil {
		return false, fmt.Errorf("looking up transaction %s in the ledger: %w", t.ID().Short(), err)
	}
	return !committed, nil
}

// addReplayed makes a replayed transaction available, unless it is a duplicate.
func (p *Pool) addReplayed(r storedRecord) {
	if p.table.entries[r.tx.ID()] != nil {
		return
	}

	e := p.table.add(r.tx, r.at, "")
	e.local = true
	e.segment = r.segment
	r.segment.live += recordSize(r.tx)
	p.local.Pending += r.tx.Size()
	p.table.makeAvailable(e)
}
