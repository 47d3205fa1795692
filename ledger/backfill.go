package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
)

// A ledger that has begun at a chain summary gets its older blocks span by span, from the newest to the oldest one. Within a span, the blocks are
// committed in ascending order, as in every ledger. While a span is being backfilled, it is a ledger of its own, which begins at a summary
// too. It becomes a part of the chain when its last block is the parent of the chain's first one.

// Backfill is a span that is being backfilled. It is not safe for concurrent use.
type Backfill struct {
	ledger *Ledger // gets the span
	part   *Ledger // has the span's blocks so far
	first  uint64
	last   block.Tip // the parent of the ledger's first block
}

// backfillSlack divides Keep.Bytes: so much of the space is left for new blocks, so that Prune does not delete at once what was backfilled.
const backfillSlack = 16

// FirstHeight returns the height of the chain's first block. It is 1, unless Config.Start says otherwise.
func (l *Ledger) FirstHeight() uint64 { return l.start.Tip.Height + 1 }

// BackfillFrom returns the height at which the next span to backfill begins. It returns zero if the ledger has all blocks that Keep allows.
// Peers have blocks from the height available on.
func (l *Ledger) BackfillFrom(available uint64, now time.Time) (first uint64, err error) {
	base, start, tip := l.Base(), l.FirstHeight(), l.Tip()
	lowest := max(available, start)
	isPartlyPruned := base != l.db.spans.list()[0].first // the other blocks of this span cannot come back
	if isPartlyPruned || lowest >= base || tip.Height < base {
		return 0, nil
	}
	size, err := l.db.storage.bytes()
	if err != nil {
		return 0, err
	}
	blocks := tip.Height - base + 1
	perBlock := max(size/int64(blocks), 1)
	keep := l.Keep()
	switch {
	case keep.Bytes > 0:
		room := keep.Bytes - keep.Bytes/backfillSlack - size
		lowest = max(lowest, base-min(base, uint64(max(room, 0)/perBlock)))
	case keep.Blocks > 0:
		lowest = max(lowest, tip.Height+1-min(tip.Height+1, keep.Blocks))
	case keep.Age > 0:
		missing, err := l.blocksOfAge(keep.Age, now)
		if err != nil {
			return 0, err
		}
		lowest = max(lowest, base-min(base, missing))
	}
	retained := l.retained.Load()
	isRetained := retained > 0 && retained < base
	if isRetained {
		lowest = min(lowest, max(retained, available, start))
	}
	if lowest >= base {
		return 0, nil
	}
	missing := base - lowest
	perSpan := uint64(max(int64(blocks+missing)*perBlock/spansKept, minSpanBytes) / perBlock)
	isWorthASpan := missing >= min(perSpan, blocks/spansKept) || lowest == start || isRetained
	switch {
	case !isWorthASpan:
		return 0, nil
	case missing < 2*perSpan:
		return lowest, nil
	}
	return base - perSpan, nil
}

// blocksOfAge estimates how many blocks below Base are younger than an age. It assumes the rate of the blocks that the ledger has.
func (l *Ledger) blocksOfAge(age time.Duration, now time.Time) (uint64, error) {
	oldest, err := l.Header(l.Base())
	if err != nil {
		return 0, err
	}
	tip := l.Tip()
	has := time.Duration(tip.TimeNano - oldest.TimeNano)
	missing := age - now.Sub(time.Unix(0, oldest.TimeNano))
	if missing <= 0 || has <= 0 {
		return 0, nil
	}
	return uint64(missing.Seconds() / has.Seconds() * float64(tip.Height-oldest.Height+1)), nil
}

// RulesBelow returns the state of the chain after the last closing block below a height. State.Join accepts a chain summary at this height without
// the closing blocks below it.
func (l *Ledger) RulesBelow(height uint64) (*chain.State, error) {
	closing, err := l.closingBlocks(height - 1)
	state := l.start
	for _, c := range closing {
		if err == nil {
			state, err = state.Skip(c)
		}
	}
	return state, err
}

// StartBackfill creates a span for the old blocks that follow a chain summary. The argument after is the state that
// chain.State.Join has returned for the summary. The summary may omit the first closing blocks, which the ledger has. If both
// arguments are nil, the span begins with the chain's first block.
func (l *Ledger) StartBackfill(s *chain.Snapshot, after *chain.State) (*Backfill, error) {
	first := l.FirstHeight()
	content := []write{{[]byte(keyMeta), metaValue(l.network(), spansVersion)}}
	if s != nil {
		whole, err := l.withClosingBlocks(s, after)
		if err != nil {
			return nil, err
		}
		first, content = after.Tip.Height+1, spanWrites(whole, after)
	}
	if err := l.db.storage.startBackfill(first, l.State().Rules().Limits, content); err != nil {
		return nil, err
	}
	return l.ResumeBackfill()
}

// ResumeBackfill returns the span that is being backfilled, or nil if there is none. If the span does not fit to the ledger any more, or is
// damaged, ResumeBackfill deletes it.
func (l *Ledger) ResumeBackfill() (*Backfill, error) {
	s, first, err := l.db.storage.backfilled()
	if s == nil || err != nil {
		return nil, err
	}
	b := &Backfill{ledger: l, first: first}
	if b.last, err = l.db.parentOfBase(); err != nil {
		return nil, err
	}
	if first > b.last.Height {
		return nil, l.db.storage.removeBackfilled()
	}
	b.part = newLedger(l.start, l.equivalentFile, fmt.Sprintf("%s, the span from height %d on", l.db.name, first), s)
	if err = b.part.db.openSpans(); err == nil {
		err = b.part.load()
	}
	if err != nil {
		if b.part.db.spans != nil {
			err = errors.Join(err, b.part.Close())
		}
		if errors.Is(err, ErrCorrupt) {
			return nil, l.db.storage.removeBackfilled()
		}
		return nil, err
	}
	if b.lacksClosingBlocks() {
		return nil, b.Discard()
	}
	return b, nil
}

// lacksClosingBlocks reports whether the span has fewer closing blocks below its tip than the ledger. Earlier software has created such
// spans, which have the wrong rules.
func (b *Backfill) lacksClosingBlocks() bool {
	want, _ := slices.BinarySearch(b.ledger.State().ChangedAt(), b.Tip()+1)
	return len(b.part.State().ChangedAt()) < want
}

// parentOfBase returns the parent of the ledger's first block.
func (d *database) parentOfBase() (block.Tip, error) {
	oldest := d.spans.list()[0]
	raw, err := oldest.get(headerKey(oldest.first - 1))
	if err != nil {
		return block.Tip{}, d.corruptError("the header at height %d: %w", oldest.first-1, err)
	}
	h, err := block.DecodeSignedHeader(raw)
	if err != nil {
		return block.Tip{}, d.corruptError("the header at height %d: %w", oldest.first-1, err)
	}
	return h.Tip(), nil
}

// First returns the height of the span's first block.
func (b *Backfill) First() uint64 { return b.first }

// Last returns the height of the span's last block.
func (b *Backfill) Last() uint64 { return b.last.Height }

// Tip returns the height of the last block so far. Before the first one, it is the height below the span.
func (b *Backfill) Tip() uint64 { return b.part.Tip().Height }

// minFreeForOld is the minimum free disk space for committing old blocks, so that they never take the space of new ones (a guess).
const minFreeForOld = 1 << 30

// Commit commits the next blocks of the span. They have passed the stateless validation.
func (b *Backfill) Commit(blocks []*chain.Checked) error {
	if s, onDisk := b.part.db.spans.newest().store.(*badgerStore); onDisk {
		if err := s.checkFree(minFreeForOld); err != nil {
			return fmt.Errorf("old blocks: %w", err)
		}
	}
	return b.part.CommitAll(blocks)
}

// ErrOtherChain is matched if the blocks of a span are valid, but the last one is not the parent of the ledger's first block.
var ErrOtherChain = errors.New("these blocks are validly signed, but belong to a fork of this chain")

// Finish adds the complete span to the ledger. The error matches ErrOtherChain if the span belongs to another chain. Then the span is deleted.
func (b *Backfill) Finish() error {
	l := b.ledger
	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	if l.db.isClosed() {
		return ErrClosed
	}
	tip := b.part.Tip()
	err := b.part.db.beginValueFile() // see directory.prunedFiles
	if err := errors.Join(err, b.part.Close()); err != nil {
		return err
	}
	if tip.ID != b.last.ID {
		err := fmt.Errorf("the block at height %d is %s, and the parent of the next one is %s: %w", tip.Height, tip.ID, b.last.ID, ErrOtherChain)
		return errors.Join(err, l.db.storage.removeBackfilled())
	}
	if isPruned := l.Base() != b.last.Height+1; isPruned { // the span would leave a gap
		return l.db.storage.removeBackfilled()
	}
	if err := l.db.storage.adoptBackfilled(b.first); err != nil {
		return fmt.Errorf("adding the span from height %d on to ledger %s: %w", b.first, l.db.name, err)
	}
	first := b.first
	added := &span{first: first, open: func() (store, error) { return l.db.storage.open(first, false) }}
	l.db.spans.replace(func(all []*span) []*span { return append([]*span{added}, all...) })
	l.db.base.Store(first)
	return l.removeLists()
}

// Discard deletes the span.
func (b *Backfill) Discard() error {
	return errors.Join(b.part.Close(), b.ledger.db.storage.removeBackfilled())
}

// Close closes the span's files. ResumeBackfill continues.
func (b *Backfill) Close() error { return b.part.Close() }
