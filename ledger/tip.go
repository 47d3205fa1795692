package ledger

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/chain"
)

// loadTip reads the tip, and checks that the last block is complete and consistent with the
// indexes. It checks only this block, since a crash can damage only the latest writes.
func (l *Ledger) loadTip() error {
	tip, err := l.readTip()
	if err != nil {
		return err
	}
	if tip == l.start.Tip {
		return nil
	}
	l.db.state.Store(l.start.WithTip(tip)) // allows to read the last block
	var h block.SignedHeader
	var b *block.Block // nil: the newest span has no blocks yet, and the tip is the parent of its first block
	if tip.Height < l.db.spans.newest().first {
		h, err = l.Header(tip.Height)
	} else if b, err = l.Block(tip.Height); err == nil {
		h = b.SignedHeader
	}
	if err != nil {
		return err
	}
	if id := h.ID(); id != tip.ID {
		return l.db.corruptError("the tip is block %s at height %d, but the header at this height belongs to block %s", tip.ID, tip.Height, id)
	}
	state, err := l.stateAt(h.Tip())
	if err != nil {
		return err
	}
	l.db.state.Store(state)
	if b == nil {
		return nil
	}
	rules, _ := state.RulesAt(tip.Height)
	if err := b.Check(rules.Network, rules.Limits); err != nil {
		return l.db.corruptError("the tip: %w", err)
	}
	return l.checkIndexes(b)
}

// stateAt returns the state of the chain at its tip.
func (l *Ledger) stateAt(tip block.Tip) (*chain.State, error) {
	closing, err := l.closingBlocks(tip.Height)
	if err != nil {
		return nil, err
	}
	blocks := make([]*block.Block, len(closing))
	for i, c := range closing {
		blocks[i] = c.Block
	}
	return l.start.Restore(tip, blocks, func(level uint8, index uint64) (block.ID, error) {
		hash, err := l.HistoryNode(level, index)
		if errors.Is(err, ErrNotFound) {
			err = l.db.corruptError("%w", err)
		}
		return hash, err
	})
}

// readTip returns the tip without its time, which the database does not contain. If there is no tip
// record, it checks that there are no blocks, and returns the tip before the first block.
func (l *Ledger) readTip() (block.Tip, error) {
	v, err := l.db.get([]byte(keyTip))
	if errors.Is(err, ErrNotFound) {
		hasBlocks := false
		if err := l.db.eachKey([]byte{prefixHeader}, func([]byte) bool { hasBlocks = true; return false }); err != nil {
			return block.Tip{}, l.db.corruptError("looking for blocks: %w", err)
		}
		if hasBlocks {
			return block.Tip{}, l.db.corruptError("it has blocks but no tip")
		}
		return l.start.Tip, nil
	}
	if err != nil {
		return block.Tip{}, err
	}
	height, id, err := decodeTip(v)
	if err != nil {
		return block.Tip{}, l.db.corruptError("%w", err)
	}
	lowest := l.db.spans.newest().first
	if lowest > l.start.Tip.Height+1 { // the span has the parent of its first block
		lowest--
	}
	if height < lowest || height > block.MaxHeight {
		return block.Tip{}, l.db.corruptError("the tip record says height %d", height)
	}
	return block.Tip{Height: height, ID: id}, nil
}

// checkIndexes checks the entries of a block and of its transactions in the indexes.
func (l *Ledger) checkIndexes(b *block.Block) error {
	height, err := l.HeightOf(b.ID())
	if err != nil || height != b.Height {
		return l.db.corruptError("the index has block %s at height %d, the block is at %d: %w", b.ID(), height, b.Height, orMismatch(err))
	}
	return l.db.view(func(r reader) error {
		offset := 0
		for i, t := range b.Txs {
			want := txEntry{Place: Place{Height: b.Height, Index: i}, offset: offset, size: t.Size()}
			got, err := l.db.readTxEntry(r, idKey(prefixTx, t.ID()))
			if err != nil || got != want {
				return l.db.corruptError("the index has transaction %s at %v, the transaction is at %v: %w", t.ID(), got, want, orMismatch(err))
			}
			offset += t.Size()
		}
		return nil
	})
}

// orMismatch returns the reason why a comparison has failed. If err is nil, the reason is a difference. Otherwise it is err,
// which is the error of reading the index.
func orMismatch(err error) error {
	if err == nil {
		return errors.New("the two differ")
	}
	return fmt.Errorf("reading the index: %w", err)
}
