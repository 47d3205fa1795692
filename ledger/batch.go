package ledger

import (
	"grapevine/block"
	"grapevine/chain"
)

// CommitAll checks and commits consecutive blocks that have passed the stateless validation. It syncs many blocks at once, and so is much
// faster than Commit for small blocks. After a crash the ledger ends with any of them. The errors are those of Prepare and Commit. If a block
// is invalid, the ledger has the blocks before it.
func (l *Ledger) CommitAll(blocks []*chain.Checked) error {
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()
	for len(blocks) > 0 {
		if err := l.checkWritable(blocks[0].Block); err != nil {
			return err
		}
		n, err := l.commitBatch(blocks)
		if err != nil {
			return err
		}
		blocks = blocks[n:]
	}
	return nil
}

// batch is a sequence of blocks that a store commits at once.
type batch struct {
	blocks      []*block.Block
	writes      []write
	count, size int64
	txs         map[block.ID]uint64 // heights of the transactions, which are not in the index yet
}

// add adds the writes of a block. If they do not fit into the batch, add returns false. The largest valid block always fits into an empty
// batch.
func (b *batch) add(writes []write, l block.Limits) bool {
	const overhead = 12 // see largestBatch
	count, size := int64(len(writes)), int64(0)
	for _, w := range writes {
		size += int64(len(w.key)+min(len(w.value), valueThreshold)) + overhead
	}
	maxCount, maxSize := largestBatch(l)
	if len(b.writes) > 0 && (b.count+count > maxCount || b.size+size > maxSize) {
		return false
	}
	b.writes, b.count, b.size = append(b.writes, writes...), b.count+count, b.size+size
	return true
}

// commitBatch commits as many of the given blocks as fit into one batch, and returns their number. A batch ends after a closing block, which
// may change the limits, and with a day, since its bodies share a file. The caller must hold commitLock.
func (l *Ledger) commitBatch(blocks []*chain.Checked) (int, error) {
	if err := l.beginSpanIfFull(); err != nil {
		return 0, l.fail(blocks[0].Block, err)
	}
	before := l.State()
	state, b := before, batch{txs: map[block.ID]uint64{}}
	for _, c := range blocks {
		next, err := l.apply(state, c, b.txs)
		if err == nil {
			err = state.CheckFinal(c)
		}
		if err != nil && len(b.blocks) > 0 { // the valid blocks before this one come first
			break
		}
		if err != nil {
			return 0, err
		}
		// A day's first block is committed alone. It has to come first in its file, and Badger writes a batch in any order.
		isFirstOfDay := beginsDay(state.Tip, c.Block)
		if isFirstOfDay && len(b.blocks) > 0 {
			break
		}
		if !b.add(blockWrites(c.Block, c.Seal, next), before.Rules().Limits) {
			break
		}
		for _, t := range c.Block.Txs {
			b.txs[t.ID()] = c.Block.Height
		}
		state, b.blocks = next, append(b.blocks, c.Block)
		if isFirstOfDay || state.Rules() != before.Rules() {
			break
		}
	}

	if err := l.beginFileIfNewDay(b.blocks[0]); err != nil {
		return 0, l.fail(b.blocks[0], err)
	}
	if err := l.db.spans.commit(b.writes); err != nil {
		return 0, l.fail(b.blocks[len(b.blocks)-1], err)
	}
	return len(b.blocks), l.committed(before, state, b.blocks...)
}
