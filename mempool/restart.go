package mempool

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"
)

const (
	// retryAfter is the time until the first attempt to restart a failed journal. After each failed attempt the time
	// doubles, up to maxRetryAfter, since each attempt may write a whole segment. Both values are guesses: a
	// full disk usually stays full for minutes.
	retryAfter    = 5 * time.Second
	maxRetryAfter = time.Minute
)

// RetryJournal restarts the journal after each failure, as soon as the disk accepts writes again. It runs until ctx is done,
// and returns the cause of the cancellation. If it does not run, a failed journal stays failed.
func (p *Pool) RetryJournal(ctx context.Context) error {
	wait := retryAfter
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(wait):
		}
		if err := p.restartJournal(); err != nil {
			wait = min(2*wait, maxRetryAfter)
			p.journal.log.Warn("journal cannot be restarted yet", "dir", p.journal.dir, "err", err, "again_in", wait)
		} else {
			wait = retryAfter
		}
	}
}

// restartJournal restarts a failed journal. It replaces the last segment by one that has only its acknowledged transactions, and then
// begins a new one. So it does not matter which data a failed write or sync has lost. All earlier segments were synced before, and
// stay. If the journal has not failed, restartJournal does nothing.
func (p *Pool) restartJournal() error {
	j := p.journal
	if j == nil || j.failed() == nil {
		return nil
	}
	j.ioLock.Lock()
	defer j.ioLock.Unlock()
	if j.file == nil {
		return nil // the journal is closed
	}

	lost := j.lostSegments()
	entries := p.acknowledgedIn(lost)
	records := make([]record, len(entries))
	for i, e := range entries {
		records[i] = record{tx: e.tx, at: time.Unix(0, e.recordedAt)}
	}

	file, replacement, err := j.create(lost[len(lost)-1].number, records)
	if err != nil {
		return err
	}
	file.Close() // it is synced
	p.replaceSegments(lost, replacement, entries)

	// A failed rotation may have left a later segment, and only the last one may end in a torn write.
	if err := j.rotate(); err != nil {
		return err
	}

	j.mu.Lock()
	j.err = nil
	j.mu.Unlock()
	j.log.Info("journal goes on in a new segment", "path", j.path(j.lastNumber), "transactions", len(entries))
	return nil
}

// lostSegments returns the segments whose files somebody has deleted, and the last one.
func (j *journal) lostSegments() []*segment {
	j.mu.Lock()
	all := slices.Clone(j.segments)
	j.mu.Unlock()

	last := all[len(all)-1]
	return slices.DeleteFunc(all, func(s *segment) bool {
		_, err := os.Stat(j.path(s.number))
		return s != last && !errors.Is(err, fs.ErrNotExist)
	})
}

// acknowledgedIn returns the entries whose records some segments must keep. These are the entries that Submit has acknowledged, and the
// entries in a synced batch, which Submit is about to acknowledge. The available entries come first, in order of arrival.
func (p *Pool) acknowledgedIn(segments []*segment) (entries []*entry) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, s := range segments {
		s.isReplaced = true
	}
	for e := range p.recorded() {
		if slices.Contains(segments, e.syncedSegment()) {
			entries = append(entries, e)
		}
	}
	for _, e := range p.table.entries {
		if !e.isAvailable() && slices.Contains(segments, e.syncedSegment()) {
			entries = append(entries, e)
		}
	}
	return entries
}

// syncedSegment returns the segment in which an entry's record is durable, or nil.
func (e *entry) syncedSegment() *segment {
	if e.segment == nil && e.batch.isSynced() {
		return e.batch.segment
	}
	return e.segment
}

// isSynced reports whether a batch was synced successfully.
func (b *batch) isSynced() bool {
	if b == nil {
		return false
	}
	select {
	case <-b.done:
		return b.err == nil
	default:
		return false
	}
}

// replaceSegments replaces some segments by a new last one, which contains the given entries.
func (p *Pool) replaceSegments(old []*segment, s *segment, entries []*entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range entries {
		if e.needsRecord() { // otherwise the entry was removed from the pool meanwhile
			e.segment = s
			s.live += recordSize(e.tx)
		}
	}

	j := p.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	kept := slices.DeleteFunc(j.segments, func(s *segment) bool { return slices.Contains(old, s) })
	j.segments = append(kept, s)
}
