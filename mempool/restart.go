package mempool

import (
	"context"
	"slices"
	"time"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

const (
	// retryAfter is the time until the first attempt to restart a failed journal. After each failed attempt the time
	// doubles, up to maxRetryAfter, since each attempt may write all pending transactions. Both values are guesses: a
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

// restartJournal restarts a failed journal. It writes all acknowledged transactions to a new segment, which supersedes all
// others, as replay does at a start. So it does not matter which data of the old segments a failed write or sync has lost. If
// the journal has not failed, restartJournal does nothing.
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
	number := j.lastNumber + 1
	entries := p.acknowledged()
	file, size, err := j.create(head{genesis: j.genesis, number: number, base: number}, slices.Values(entries))
	if err != nil {
		for _, path := range []string{j.path(number), j.path(number) + durable.Unfinished} {
			diskwatch.Remove(path) // frees the space, since the disk may be full
		}
		return err
	}
	j.file.Close() // ignore the error, since the new segment supersedes the file
	j.file = file
	old := p.switchTo(&segment{number: number, size: size}, entries)
	for _, s := range old {
		j.deleteFile(j.path(s.number))
	}
	j.log.Info("journal goes on in a new segment", "path", j.path(number), "transactions", len(entries))
	return nil
}

// acknowledged returns the entries that the journal must contain. These are the entries that Submit has acknowledged, and the
// entries in a synced batch, which Submit is about to acknowledge. The available entries come first, in order of arrival.
func (p *Pool) acknowledged() (entries []*entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := range p.recorded() {
		if e.local || e.batch.isSynced() {
			entries = append(entries, e)
		}
	}
	for _, e := range p.table.entries {
		if !e.isAvailable() && e.batch.isSynced() {
			entries = append(entries, e)
		}
	}
	return entries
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

// switchTo replaces all segments by a new one, which contains the given entries. It returns the old segments.
func (p *Pool) switchTo(s *segment, entries []*entry) (old []*segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range entries {
		if e.needsRecord() { // otherwise the entry was removed from the pool meanwhile
			e.segment = s
			s.live += int64(recordOverhead + e.tx.Size())
		}
	}
	j := p.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	old, j.segments, j.err = j.segments, []*segment{s}, nil
	return old
}
