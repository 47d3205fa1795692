package ledger

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
)

// Sizes that tests reduce.
var (
	// minSpanBytes is the minimum size of a span before the next one begins. Each span takes memory, and makes it slower to find an ID.
	minSpanBytes int64 = 256 << 20
	// sizeInterval is the number of blocks after which a span's size is measured again.
	sizeInterval uint64 = 64
)

// spansKept is the number of spans into which the kept part of the chain is divided, if they are larger than minSpanBytes.
const spansKept = 16

// beginSpanIfFull begins a new span for the next block if the newest span is full. A full span is large enough, and all transactions of the spans
// before it have expired. So only this span and the next one are searched for duplicate transactions. A ledger that keeps the whole chain
// needs no other span. The caller must hold commitLock.
func (l *Ledger) beginSpanIfFull() error {
	keep, state, newest := *l.keep.Load(), l.State(), l.db.spans.newest()
	next := state.Tip.Height + 1
	if keep == (Keep{}) || next < newest.first+state.Rules().Limits.MaxLifetime || next < l.measureAt {
		return nil
	}
	l.measureAt = next + sizeInterval
	_, size, err := l.db.storage.cuts(newest.first)
	if err != nil {
		return err
	}
	kept := keep.Bytes
	if kept == 0 {
		if kept, err = l.db.storage.bytes(); err != nil {
			return err
		}
	}
	// With a low limit, a span is pruned before it has minSpanBytes.
	if size < max(kept/spansKept, min(minSpanBytes, kept/4)) {
		return nil
	}
	s, err := l.Snapshot(state.Tip.Height)
	if err != nil {
		return err
	}
	if err := l.db.beginValueFile(); err != nil { // see directory.prunedFiles
		return err
	}
	return l.beginSpan(s, state)
}

// beginFileIfNewDay begins a new file for the bodies if the next block is the first of a day. Prune deletes whole files,
// and a quiet chain would take months to fill one. The caller must hold commitLock.
func (l *Ledger) beginFileIfNewDay(next *block.Block) error {
	if !beginsDay(l.Tip(), next) {
		return nil
	}
	return l.db.beginValueFile()
}

// beginsDay reports whether a block was made on a later day than its parent, in UTC. Days far in the future do not count,
// or a faulty orderer could make every block take a file.
func beginsDay(parent block.Tip, b *block.Block) bool {
	isLaterDay := b.TimeNano/int64(day) > parent.TimeNano/int64(day)
	return isLaterDay && time.Until(b.Time()) < day
}

// beginSpan begins a new span after the last block of a chain summary. The argument after is the state after this block. The caller must hold
// commitLock.
func (l *Ledger) beginSpan(s *chain.Snapshot, after *chain.State) error {
	return l.addSpan(after, spanWrites(s, after))
}

// addSpan adds a span with the given content, whose first block follows a state.
func (l *Ledger) addSpan(after *chain.State, content []write) error {
	if err := l.raiseFormat(); err != nil {
		return err
	}
	first := after.Tip.Height + 1
	created, err := l.db.storage.create(first, after.Rules().Limits, content)
	if err != nil {
		return err
	}
	next := &span{first: first, store: created, open: func() (store, error) { return l.db.storage.open(first, false) }}
	l.db.spans.replace(func(all []*span) []*span { return append(all[:len(all):len(all)], next) })
	return nil
}

// raiseFormat makes earlier software refuse the ledger. The caller must hold commitLock.
func (l *Ledger) raiseFormat() error {
	meta, err := l.db.get([]byte(keyMeta))
	if err != nil {
		return err
	}
	raised := metaValue(l.network(), spansVersion)
	if string(meta) == string(raised) {
		return nil
	}
	return l.db.spans.commit([]write{{[]byte(keyMeta), raised}})
}

// spanWrites returns the initial content of a span that begins after a chain summary's last block. After is the state after this block. With this
// content, a ledger needs no earlier span to restore its state, and to give summaries at later heights.
func spanWrites(s *chain.Snapshot, after *chain.State) []write {
	parent := after.Tip
	w := []write{
		{[]byte(keyMeta), metaValue(after.Rules().Network, spansVersion)},
		{[]byte(keyTip), tipValue(parent.Height, parent.ID)},
		{headerKey(parent.Height), s.Last.SignedHeader.Bytes()},
	}
	if s.Last.Seal != nil {
		w = append(w, write{sealKey(parent.Height), s.Last.Seal.Bytes()})
	}
	for _, n := range historyNodes(s.Roots, after) {
		w = append(w, write{nodeKey(n.Level, n.Index), n.Hash[:]})
	}
	for _, c := range s.Closing {
		w = append(w, write{closingKey(c.Height), nil})
		w = append(w, carriedWrites(c)...)
	}
	return w
}

// historyNodes returns the nodes from which the history can be restored both before and after the last block of a chain summary.
func historyNodes(roots []block.ID, after *chain.State) []block.HistoryNode {
	if after.HistorySize() == 0 {
		return nil
	}
	size := after.HistorySize() - 1 // without the last block
	var nodes []block.HistoryNode
	for level := uint8(63); len(nodes) < len(roots); level-- {
		if size>>level&1 == 1 {
			nodes = append(nodes, block.HistoryNode{Level: level, Index: size>>level - 1, Hash: roots[len(nodes)]})
		}
	}
	before, err := block.NewHistory(size, roots)
	if err != nil {
		panic(fmt.Sprintf("ledger: a verified chain summary has an invalid history: %v", err))
	}
	_, completed := before.Append(after.Tip.ID)
	return append(nodes, completed...)
}

// carriedWrites returns the writes by which a span carries a closing block that is not one of its own blocks. The parts are so small that
// Badger does not store them in its value log, from which bodies are deleted.
func carriedWrites(c chain.Sealed) []write {
	const partSize = valueThreshold - 1
	var w []write
	for rest := block.AppendSeal(c.Bytes(), c.Seal); len(rest) > 0; {
		n := min(partSize, len(rest))
		w = append(w, write{carriedKey(c.Height, len(w)), rest[:n:n]})
		rest = rest[n:]
	}
	return w
}

// MaySkipTo reports whether the ledger may continue at a height far above its tip, without the blocks between. It then loses the blocks that it
// has, and so may do that only if Keep would not keep them either. A ledger without blocks may always, and so may one that is joining:
// see SetJoining.
func (l *Ledger) MaySkipTo(height uint64, now time.Time) bool {
	tip, keep := l.Tip(), l.Keep()
	switch {
	case tip == l.start.Tip:
		return true
	case height <= tip.Height:
		return false
	case l.Base() > tip.Height: // it has only a chain summary
		return true
	case l.isJoining.Load():
		return height <= l.MaxSkip()
	case keep == (Keep{}), height > l.MaxSkip():
		return false
	case keep.Blocks > 0:
		return height-tip.Height >= keep.Blocks
	case keep.Age > 0:
		return now.Sub(time.Unix(0, tip.TimeNano)) > keep.Age
	}
	perBlock := l.DiskBytes() / int64(max(tip.Height+1-min(l.Base(), tip.Height), 1))
	return float64(perBlock)*float64(height-tip.Height) >= float64(keep.Bytes) // the missing blocks would have taken all the space
}

// SetJoining sets whether the ledger has begun at a chain summary and not caught up since. Its blocks are then of no use unless the next ones
// arrive, so MaySkipTo ignores Keep.
func (l *Ledger) SetJoining(is bool) { l.isJoining.Store(is) }

// MaxSkip returns the greatest height at which the ledger may continue without losing a block of Retain.
func (l *Ledger) MaxSkip() uint64 { return l.retained.Load() - 1 } // without Retain, the greatest number

// ErrKeepsBlocks is matched if Install has changed nothing because MaySkipTo does not allow it.
var ErrKeepsBlocks = errors.New("a chain summary needs an empty ledger")

// Install makes a ledger continue the chain after the last block of a chain summary, if MaySkipTo allows it. It deletes all earlier blocks. After is
// the state that chain.State.Join has returned for the summary. It must include the ledger's closing blocks, which the summary may omit.
func (l *Ledger) Install(s *chain.Snapshot, after *chain.State) error {
	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()
	switch tip := l.Tip(); {
	case l.db.isClosed():
		return ErrClosed
	case l.failed != nil:
		return fmt.Errorf("installing a chain summary: %w: %w", ErrFailed, l.failed)
	case !l.MaySkipTo(after.Tip.Height, time.Now()):
		return fmt.Errorf("ledger %s has blocks up to height %d, and keeps them: %w", l.db.name, tip.Height, ErrKeepsBlocks)
	case after.Tip.ID != s.Last.Header.ID() || after.Tip.Height <= tip.Height:
		return fmt.Errorf("installing a chain summary: its last block is %s, the state's is %s at height %d", s.Last.Header.ID(), after.Tip.ID, after.Tip.Height)
	case !after.Extends(l.State()):
		return fmt.Errorf("installing a chain summary: it lacks closing blocks that ledger %s has", l.db.name)
	}
	s, err := l.withClosingBlocks(s, after)
	if err != nil {
		return fmt.Errorf("installing a chain summary: %w", err)
	}
	l.db.unindexed.Store(nil)
	err = l.beginSpanAnew(s, after)
	if err == nil {
		l.db.base.Store(after.Tip.Height + 1)
		l.cache.clear()
		l.resetFilter(after)
		err = l.db.removeAllButNewest()
	}
	if err == nil {
		err = l.continuePrevious()
	}
	if err != nil {
		l.failed = err
		return fmt.Errorf("installing a chain summary: %w: %w", ErrFailed, err)
	}
	l.setState(after)
	return nil
}

// beginSpanAnew is like beginSpan, for a span whose first block does not follow the last one of the span before it. After a crash, the next start
// removes all spans before it.
func (l *Ledger) beginSpanAnew(s *chain.Snapshot, after *chain.State) error {
	content := spanWrites(s, after)
	content[0].value = append(content[0].value, beginsAnew)
	return l.addSpan(after, content)
}

// hasBegunAnew reports whether the newest span was created by beginSpanAnew, and the spans before it may not be removed yet.
func (d *database) hasBegunAnew() bool {
	meta, err := d.spans.newest().get([]byte(keyMeta))
	return err == nil && len(meta) > metaSize && meta[metaSize] == beginsAnew
}

// continuePrevious records that the spans before one of beginSpanAnew are removed. From now on, others can be added before it.
func (l *Ledger) continuePrevious() error {
	if !l.db.hasBegunAnew() {
		return nil
	}
	return l.db.spans.commit([]write{{[]byte(keyMeta), metaValue(l.network(), spansVersion)}})
}

// removeSpans deletes the oldest span as long as a condition holds for the list of spans.
func (d *database) removeSpans(while func(all []*span) bool) error {
	for all := d.spans.list(); while(all); all = d.spans.list() {
		d.spans.replace(func(all []*span) []*span { return all[1:] })
		if err := all[0].close(errPruned); err != nil {
			return err
		}
		if err := d.storage.remove(all[0].first); err != nil {
			return err
		}
	}
	return nil
}

// removeAllButNewest deletes all spans but the newest one.
func (d *database) removeAllButNewest() error {
	return d.removeSpans(func(all []*span) bool { return len(all) > 1 })
}

// checkPrevious checks that the newest span continues the span before it.
func (d *database) checkPrevious() error {
	all := d.spans.list()
	if len(all) == 1 {
		return nil
	}
	previous, newest := all[len(all)-2], all[len(all)-1]
	if d.hasBegunAnew() { // a crash has interrupted Install
		d.base.Store(max(d.base.Load(), newest.first))
		return d.removeAllButNewest()
	}
	parent := headerKey(newest.first - 1)
	want, err := newest.get(parent)
	if err != nil {
		return d.corruptError("%s: %w", describeKey(parent), err)
	}
	got, err := previous.get(parent)
	if errors.Is(err, errNoSpace) {
		return err
	}
	if errors.Is(err, errNoKey) {
		_, err := previous.get([]byte(keyTip))
		isEmpty := errors.Is(err, errNoKey)
		if isEmpty && len(all) == 2 { // a crash has interrupted Install
			d.base.Store(max(d.base.Load(), newest.first))
			return d.removeAllButNewest()
		}
	}
	if err != nil || !isSameHeader(got, want) {
		return d.corruptError("the span from height %d on does not end where the span from height %d on begins: %w", previous.first, newest.first, orMismatch(err))
	}
	return nil
}

// isSameHeader reports whether two encoded headers belong to one block. Their signatures may differ, since a producer can sign twice.
func isSameHeader(a, b []byte) bool {
	x, errX := block.DecodeSignedHeader(a)
	y, errY := block.DecodeSignedHeader(b)
	return errX == nil && errY == nil && x.ID() == y.ID()
}
