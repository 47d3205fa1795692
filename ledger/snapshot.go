package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/chain"
)

// Snapshot returns what a peer needs to continue the chain after the block at a height, without the blocks up to that height. If the
// ledger does not have the block, the error matches ErrNotFound.
func (l *Ledger) Snapshot(height uint64) (*chain.Snapshot, error) {
	h, err := l.Header(height)
	if err != nil {
		return nil, err
	}
	seal, err := l.Seal(height)
	if err != nil {
		return nil, err
	}
	closing, err := l.closingBlocks(height)
	if err != nil {
		return nil, err
	}
	return l.State().Snapshot(chain.SealedHeader{SignedHeader: h, Seal: seal}, closing, l.HistoryNode)
}

// HistoryNode returns the hash of a node of the history: see block.HistoryNode. The error matches ErrNotFound if the ledger does not
// have the node.
func (l *Ledger) HistoryNode(level uint8, index uint64) (hash block.ID, err error) {
	key := nodeKey(level, index)
	value, err := l.db.get(key)
	switch {
	case errors.Is(err, ErrNotFound):
		return hash, fmt.Errorf("%s: %w", describeKey(key), ErrNotFound)
	case err == nil && len(value) != len(hash):
		err = l.db.corruptError("%s has %d bytes, want %d", describeKey(key), len(value), len(hash))
		l.db.readErrors.report(err)
	}
	if err != nil {
		return hash, err
	}
	return block.ID(value), nil
}

// closingBlocks returns all closing blocks up to a height, in ascending order.
func (l *Ledger) closingBlocks(tip uint64) ([]chain.Sealed, error) {
	var heights []uint64
	err := l.db.eachKey([]byte{prefixClosing}, func(key []byte) bool {
		if len(key) == headerKeySize {
			heights = append(heights, binary.BigEndian.Uint64(key[1:]))
		}
		return true
	})
	var closing []chain.Sealed
	for _, height := range heights {
		if err != nil || height > tip {
			break
		}
		var c chain.Sealed
		c, err = l.closingBlock(height)
		closing = append(closing, c)
	}
	return closing, err
}

// closingBlock returns the closing block at a height, from the newest span.
func (l *Ledger) closingBlock(height uint64) (c chain.Sealed, err error) {
	if height < l.db.spans.newest().first {
		return l.db.carriedBlock(height)
	}
	if c.Block, err = l.Block(height); err == nil {
		c.Seal, err = l.Seal(height)
	}
	return c, err
}

// carriedBlock returns a closing block that the newest span carries: see carriedWrites. If it does not carry a block of this height, the
// error matches ErrNotFound.
func (d *database) carriedBlock(height uint64) (c chain.Sealed, err error) {
	var raw []byte
	err = d.view(func(r reader) (err error) {
		for part := 0; err == nil; part++ {
			raw, err = d.appendValue(r, raw, carriedKey(height, part))
		}
		if len(raw) > 0 && errors.Is(err, ErrNotFound) { // after the last part
			return nil
		}
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return c, d.notFound(height)
	}
	if err != nil {
		return c, err
	}
	if c.Block, c.Seal, err = block.DecodeSealed(raw); err != nil {
		err = d.corruptError("the carried closing block at height %d: %w", height, err)
		d.readErrors.report(err)
	}
	return c, err
}

// withClosingBlocks returns a chain summary with all closing blocks of the state after it. A peer does not request closing blocks that its
// ledger has, so these are added from the ledger.
func (l *Ledger) withClosingBlocks(s *chain.Snapshot, after *chain.State) (*chain.Snapshot, error) {
	heights := after.ChangedAt()
	whole := &chain.Snapshot{Roots: s.Roots, Last: s.Last}
	for _, height := range heights[:max(len(heights)-len(s.Closing), 0)] {
		c, err := l.closingBlock(height)
		if err != nil {
			return nil, err
		}
		whole.Closing = append(whole.Closing, c)
	}
	whole.Closing = append(whole.Closing, s.Closing...)
	return whole, nil
}
