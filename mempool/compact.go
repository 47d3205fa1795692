package mempool

import (
	"errors"
	"io/fs"
	"iter"
	"slices"

	"grapevine/internal/files/diskwatch"
)

// compactJournal deletes segments of the journal that are no longer needed. It is called after transactions were removed
// from the pool. The argument freed has the number of bytes in each segment that are no longer live.
func (p *Pool) compactJournal(freed map[*segment]int64) {
	if p.journal == nil {
		return
	}

	p.journal.release(freed)
	if s := p.journal.sparsest(); s != nil {
		p.relocate(s)
	}

	// On a nearly full disk, blocks and new records need the space that committed transactions have had in the journal.
	for {
		s, waste := p.journal.mostWasteful()
		if s == nil || waste <= p.cfg.DiskRoom() {
			return
		}

		p.journal.endSegment(s)
		p.relocate(s)
		p.journal.release(nil)
		if p.journal.has(s) {
			return // a write has failed, or one of its transactions is being acknowledged
		}
	}
}

// endSegment begins a new segment if s is the last one.
func (j *journal) endSegment(s *segment) {
	j.ioLock.Lock()
	defer j.ioLock.Unlock()

	if last, _ := j.last(); s != last || j.failed() != nil {
		return
	}
	if err := j.rotate(); err != nil {
		j.fail(err)
	}
}

// release subtracts freed bytes from the live bytes of the segments. It deletes the files of segments that have no live bytes
// left, except for the last segment.
func (j *journal) release(freed map[*segment]int64) {
	for _, s := range j.dropUnused(freed) {
		j.deleteFile(j.path(s.number))
	}
}

// deleteFile deletes a segment that is not needed. It only logs an error, since the next start deletes such files.
func (j *journal) deleteFile(path string) {
	if err := j.steps.Do("delete segment", func() error { return diskwatch.Remove(path) }); err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.log.Warn("journal segment not deleted, the next start does", "path", path, "err", err)
	}
}

// dropUnused subtracts freed bytes from the live bytes of the segments. It removes the segments without live bytes from the
// list, except for the last segment, and returns them.
func (j *journal) dropUnused(freed map[*segment]int64) []*segment {
	j.mu.Lock()
	defer j.mu.Unlock()
	for s, n := range freed {
		s.live -= n
	}
	var unused []*segment
	for _, s := range j.segments[:max(len(j.segments)-1, 0)] {
		if s.live == 0 {
			unused = append(unused, s)
		}
	}
	j.segments = slices.DeleteFunc(j.segments, func(s *segment) bool { return slices.Contains(unused, s) })
	return unused
}

// sparsest returns the segment that compaction should relocate, or nil if that is not necessary. Compaction is necessary if the
// journal is larger than twice its live bytes plus four segments. Then the smallest fraction of live bytes is less than half, so that
// relocating the live records frees more bytes than it writes.
func (j *journal) sparsest() *segment {
	j.mu.Lock()
	defer j.mu.Unlock()
	var size, live int64
	var best *segment
	for i, s := range j.segments {
		size += s.size
		live += s.live
		isLast := i == len(j.segments)-1
		if !isLast && j.canRelocate(s) && (best == nil || s.liveFraction() < best.liveFraction()) {
			best = s
		}
	}
	if size <= 2*live+4*j.segmentBytes {
		return nil
	}
	return best
}

// maxWritesPerFreed is how many bytes compaction may write for each byte that it frees on a nearly full disk.
const maxWritesPerFreed = 16

// mostWasteful returns the segment with the most bytes that are no longer live, or nil if none is worth relocating. It also returns
// how many such bytes the journal has.
func (j *journal) mostWasteful() (best *segment, waste int64) {
	j.mu.Lock()
	defer j.mu.Unlock()

	var most int64
	for _, s := range j.segments {
		unused := s.size - headSize - s.live
		waste += unused
		isWorthIt := s.live <= maxWritesPerFreed*unused
		if unused > most && isWorthIt && j.canRelocate(s) {
			best, most = s, unused
		}
	}
	return best, waste
}

// canRelocate reports whether a segment's live records are few enough to be in memory and on the disk twice. Those of a segment that
// a start could not split may be the whole backlog. The caller must hold mu.
func (j *journal) canRelocate(s *segment) bool { return s.live <= 2*j.segmentBytes }

// liveFraction returns the fraction of the segment's bytes that are live. The caller must hold journal.mu.
func (s *segment) liveFraction() float64 { return float64(s.live) / float64(s.size) }

// relocate writes a segment's live transactions to the last segment, so that the old segment can be deleted. Otherwise a
// single transaction with a distant expiry height would keep a whole segment.
func (p *Pool) relocate(s *segment) {
	entries, t := p.rejournal(s)
	if t.batch == nil {
		return // the segment has no available transactions
	}
	p.journal.commit(t)
	if t.batch.err != nil {
		return // keep the old segment
	}
	p.journal.release(p.finishRelocation(entries, s, t.batch.segment))
}

func (j *journal) has(s *segment) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Contains(j.segments, s)
}

// rejournal adds a segment's available transactions to the journal's next batch. They keep their order, since several may
// have the same time, by which a replay sorts.
func (p *Pool) rejournal(s *segment) ([]*entry, ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var entries []*entry
	for e := range p.recorded() {
		if e.segment == s {
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		return nil, ticket{}
	}
	return entries, p.journal.join(entries)
}

// recorded returns the entries that are set aside, and then the available ones in order of arrival. The caller must hold mu.
func (p *Pool) recorded() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, e := range p.aside.entries {
			if !yield(e) {
				return
			}
		}
		p.table.allAvailable()(yield)
	}
}

// finishRelocation assigns relocated entries to their new segment, and returns the freed bytes of all segments.
func (p *Pool) finishRelocation(entries []*entry, from, to *segment) map[*segment]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range entries {
		if !e.needsRecord() || e.segment != from || to.isReplaced {
			p.addFreed(to, e) // the new record is not live
			continue
		}
		e.segment = to
		p.addFreed(from, e)
	}
	return p.takeFreed()
}

// addFreed counts the bytes of an entry's record as freed. The caller must hold mu.
func (p *Pool) addFreed(s *segment, e *entry) {
	p.freed[s] += recordSize(e.tx)
}

// takeFreed returns and resets the freed bytes. The caller must hold mu.
func (p *Pool) takeFreed() map[*segment]int64 {
	freed := p.freed
	p.freed = make(map[*segment]int64)
	return freed
}
