package ledger

import (
	"errors"
	"fmt"
	"slices"

	"grapevine/block"
)

// Place is the position of a transaction in the chain.
type Place struct {
	Height uint64
	Index  int // index of the transaction in the block, from 0
}

// Header returns the signed header at a height. Below Base, the ledger may have headers for some time, and those of closing blocks for
// ever.
func (l *Ledger) Header(height uint64) (block.SignedHeader, error) {
	if b := l.cache.get(height); b != nil {
		return b.SignedHeader, nil
	}
	h, err := viewOne(&l.db, height, l.db.readHeader)
	if height < l.Base() && errors.Is(err, ErrNotFound) {
		c, err := l.db.carriedBlock(height)
		if err != nil {
			return h, err
		}
		return c.SignedHeader, nil
	}
	return h, err
}

// Block returns the block at a height. Below Base, the ledger has only the closing blocks.
func (l *Ledger) Block(height uint64) (*block.Block, error) {
	if b := l.Recent(height); b != nil {
		return b, nil
	}
	var b *block.Block
	err := l.db.view(func(r reader) error {
		if height < l.Base() {
			return l.db.notFound(height)
		}
		h, err := l.db.readHeader(r, height)
		if err != nil {
			return err
		}
		b, err = l.db.readBlock(r, h)
		return err
	})
	if height < l.Base() && errors.Is(err, ErrNotFound) {
		c, err := l.db.carriedBlock(height)
		return c.Block, err
	}
	return b, err
}

// notFound returns the error for a height whose block the ledger does not have.
func (d *database) notFound(height uint64) error {
	return fmt.Errorf("height %d: %w, which holds %d to %d", height, ErrNotFound, d.base.Load(), d.state.Load().Tip.Height)
}

// unlessPruned returns the error of reading the block at a height. If the block was pruned during the read, the data that was read has no
// meaning, and the error matches ErrNotFound.
func (d *database) unlessPruned(height uint64, err error) error {
	if err != nil && height < d.base.Load() {
		return d.notFound(height)
	}
	return err
}

// Seal returns the seal of the block at a height, or nil if the block has none. Only blocks that several orderers must sign, and
// those by which administrators have replaced lost orderers, have a seal.
func (l *Ledger) Seal(height uint64) (*block.Seal, error) {
	if height == 0 || height > l.Tip().Height {
		return nil, fmt.Errorf("the seal at height %d: %w", height, ErrNotFound)
	}
	s, err := viewOne(&l.db, height, l.db.readSeal)
	if height < l.Base() && s == nil {
		if c, err := l.db.carriedBlock(height); !errors.Is(err, ErrNotFound) {
			return c.Seal, err
		}
	}
	return s, err
}

// readSeal reads the seal at a height. If it was pruned, also during the read, the error matches ErrNotFound.
func (d *database) readSeal(r reader, height uint64) (*block.Seal, error) {
	raw, err := d.appendValue(r, nil, sealKey(height))
	base := d.base.Load()
	hasHoles := base > d.spans.list()[0].first
	switch rules, _ := d.state.Load().RulesAt(height); {
	case errors.Is(err, ErrNotFound) && (height >= base || !rules.NeedsSeal()):
		return nil, nil
	case err != nil:
		return nil, d.unlessPruned(height, err)
	case height < base && hasHoles && len(raw) >= valueThreshold: // a large seal is deleted with the bodies
		return nil, d.notFound(height)
	}
	s, err := block.DecodeSeal(raw)
	if err != nil {
		return nil, d.unlessPruned(height, d.corruptError("%s: %w", describeKey(sealKey(height)), err))
	}
	return s, nil
}

// Recent returns the block at a height if it is in the cache of recent blocks. Otherwise it
// returns nil. It never reads from the disk.
func (l *Ledger) Recent(height uint64) *block.Block { return l.cache.get(height) }

// HeightOf returns the height of the block with the given ID.
func (l *Ledger) HeightOf(id block.ID) (uint64, error) {
	v, err := l.db.get(idKey(prefixBlockID, id))
	if errors.Is(err, ErrNotFound) {
		return 0, fmt.Errorf("block %s: %w", id, ErrNotFound)
	}
	if err != nil {
		return 0, err
	}
	height, err := decodeHeight(v)
	if err != nil {
		err = l.db.corruptError("the index entry of block %s: %w", id, err)
		l.db.readErrors.report(err)
		return 0, err
	}
	if height > l.Tip().Height {
		return 0, fmt.Errorf("block %s: %w", id, ErrNotFound)
	}
	return height, nil
}

// BlockID returns the block ID that begins with prefix. The error matches ErrNotFound if there
// is none, and ErrAmbiguous if there are several.
func (l *Ledger) BlockID(prefix []byte) (block.ID, error) {
	return l.db.completeID(prefixBlockID, prefix)
}

// TxID returns the transaction ID that begins with prefix. It returns the same errors as BlockID.
func (l *Ledger) TxID(prefix []byte) (block.ID, error) { return l.db.completeID(prefixTx, prefix) }

// completeID returns the ID that begins with prefix in the index of the given kind.
func (d *database) completeID(kind byte, prefix []byte) (id block.ID, err error) {
	matches := 0
	err = d.eachKey(append([]byte{kind}, prefix...), func(key []byte) bool {
		copy(id[:], key[1:])
		matches++
		return matches < 2
	})
	switch {
	case err != nil:
		return block.ID{}, err
	case matches == 0:
		return block.ID{}, fmt.Errorf("an ID that begins with %x: %w", prefix, ErrNotFound)
	case matches > 1:
		return block.ID{}, fmt.Errorf("%x: %w: give more digits", prefix, ErrAmbiguous)
	}
	return id, nil
}

// Range returns the blocks between two heights, both inclusive, but none above the tip. It stops
// before the total size exceeds maxBytes, but returns at least one block. If the ledger does not
// have the first block, the error matches ErrNotFound. If reading a later block fails, Range returns
// the blocks before it and the error.
func (l *Ledger) Range(from, to uint64, maxBytes int) ([]*block.Block, error) {
	var out []*block.Block
	size := 0
	// If the first block is above the tip, it is read nevertheless, for the error.
	for height := from; height == from || height <= min(to, l.Tip().Height); height++ {
		h, err := l.Header(height)
		if err != nil {
			return out, err
		}
		size += h.Size() + int(h.BodySize)
		if size > maxBytes && height > from {
			return out, nil
		}
		b, err := l.Block(height)
		if err != nil {
			return out, err
		}
		out = append(out, b)
	}
	return out, nil
}

// FindTx returns the place of a transaction.
func (l *Ledger) FindTx(id block.ID) (Place, error) {
	entry, err := viewOne(&l.db, idKey(prefixTx, id), l.db.readTxEntry)
	if errors.Is(err, ErrNotFound) {
		err = fmt.Errorf("transaction %s: %w", id, ErrNotFound)
	}
	return entry.Place, err
}

// HasTx reports whether the chain has a transaction. It is for callers who decide whether a transaction can still be committed: if the
// transaction expired long ago, it may return false. FindTx finds such transactions too, but takes longer.
func (l *Ledger) HasTx(id block.ID) (bool, error) {
	err := l.db.viewFrom(l.unexpired.Load(), func(r reader) error {
		_, err := l.db.readTxEntry(r, idKey(prefixTx, id))
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Committed reports whether the chain has a transaction, as HasTx does. If the transaction is recent and the chain does not have it, it
// usually answers without a read of the database.
func (l *Ledger) Committed(t *block.Tx) (bool, error) {
	if l.db.isClosed() {
		return false, ErrClosed
	}
	if !l.recentTxs.mayHave(t) {
		return false, nil
	}
	return l.HasTx(t.ID())
}

// Tx returns a transaction and its place. If its block was pruned, the error matches ErrNotFound. Tx reads only the parts of the body that
// contain the transaction.
func (l *Ledger) Tx(id block.ID) (*block.Tx, Place, error) {
	var t *block.Tx
	var entry txEntry
	err := l.db.view(func(r reader) (err error) {
		if entry, err = l.db.readTxEntry(r, idKey(prefixTx, id)); err != nil {
			return fmt.Errorf("transaction %s: %w", id, err)
		}
		if entry.Height >= l.Base() && entry.size > 0 { // entries of AddTxLists have no size
			t, err = l.readTx(r, id, entry)
		}
		return l.db.unlessPruned(entry.Height, err)
	})
	if err == nil && t == nil || entry.Height > 0 && errors.Is(err, ErrNotFound) { // only a closing block can still be there
		var b *block.Block
		if b, err = l.Block(entry.Height); err == nil {
			t = b.Txs[entry.Index]
		} else {
			err = fmt.Errorf("transaction %s at %w", id, err)
		}
	}
	if err != nil {
		return nil, Place{}, err
	}
	return t, entry.Place, nil
}

// readTx reads the transaction at the place in an index entry. It reads only the parts of the body
// that contain the transaction.
func (l *Ledger) readTx(r reader, id block.ID, entry txEntry) (*block.Tx, error) {
	if b := l.cache.get(entry.Height); b != nil && entry.Index < len(b.Txs) {
		return b.Txs[entry.Index], nil
	}
	raw := make([]byte, 0, entry.size)
	for part := entry.offset / partSize; len(raw) < entry.size; part++ {
		from := max(entry.offset-part*partSize, 0) // where the transaction begins or continues in this part
		err := l.db.readPart(r, entry.Height, part, func(v []byte) error {
			if from >= len(v) {
				return fmt.Errorf("transaction %s ends after the end of this part", id)
			}
			missing := entry.size - len(raw)
			raw = append(raw, v[from:min(len(v), from+missing)]...)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	t, err := block.DecodeTx(raw)
	if err == nil && t.ID() != id {
		err = fmt.Errorf("this place has transaction %s", t.ID())
	}
	if err != nil {
		return nil, l.db.corruptError("transaction %s at offset %d of the body at height %d: %w", id, entry.offset, entry.Height, err)
	}
	return t, nil
}

// readHeader reads the header at a height. For heights above the tip the error matches ErrNotFound,
// even if the next block is already being written.
func (d *database) readHeader(r reader, height uint64) (block.SignedHeader, error) {
	if height == 0 || height > d.state.Load().Tip.Height {
		return block.SignedHeader{}, d.notFound(height)
	}
	h, err := d.readStoredHeader(r, height)
	return h, d.unlessPruned(height, err)
}

// readStoredHeader reads the header at a height that the ledger must have.
func (d *database) readStoredHeader(r reader, height uint64) (block.SignedHeader, error) {
	v, err := d.appendValue(r, nil, headerKey(height))
	if errors.Is(err, ErrNotFound) {
		return block.SignedHeader{}, d.corruptError("the header at height %d is missing", height)
	}
	if err != nil {
		return block.SignedHeader{}, err
	}
	h, err := block.DecodeSignedHeader(v)
	if err == nil && h.Height != height {
		err = fmt.Errorf("the header has height %d", h.Height)
	}
	if err != nil {
		return block.SignedHeader{}, d.corruptError("the header at height %d: %w", height, err)
	}
	return h, nil
}

// readBody returns the encoded body that belongs to a header. It overwrites buf, if that has room for the body.
func (d *database) readBody(r reader, h block.SignedHeader, buf []byte) ([]byte, error) {
	body := slices.Grow(buf[:0], int(h.BodySize))
	for i := range partCount(int(h.BodySize)) {
		err := d.readPart(r, h.Height, i, func(v []byte) error {
			body = append(body, v...)
			return nil
		})
		if err != nil {
			return nil, d.unlessPruned(h.Height, err)
		}
	}
	if h.Height < d.base.Load() { // a hole may have been punched after Badger verified the checksum, and before the copy was complete
		return nil, d.notFound(h.Height)
	}
	return body, nil
}

// readBlock reads the body that belongs to a header, and returns the block.
func (d *database) readBlock(r reader, h block.SignedHeader) (*block.Block, error) {
	body, err := d.readBody(r, h, nil)
	if err != nil {
		return nil, err
	}
	txs, err := block.DecodeBody(&h.Header, body)
	if err != nil {
		return nil, d.corruptError("the body at height %d: %w", h.Height, err)
	}
	return block.New(h, txs), nil
}

// readPart calls use with a part of the body at a height. The part is valid only until use returns.
func (d *database) readPart(r reader, height uint64, part int, use func([]byte) error) error {
	err := d.value(r, bodyKey(height, part), use)
	if errors.Is(err, ErrNotFound) {
		return d.corruptError("part %d of the body at height %d is missing", part, height)
	}
	return err
}

// readTxEntry reads a transaction's entry in the index. The argument key is the key of the entry. If the transaction is in a
// block above the tip, the error is ErrNotFound.
func (d *database) readTxEntry(r reader, key []byte) (txEntry, error) {
	var buf [entrySize]byte
	v, err := d.appendValue(r, buf[:0], key)
	// Also if needsOldTxs is false by now: r may have begun before Backfill.Finish added the span with the block.
	if errors.Is(err, ErrNotFound) && d.unindexed.Load() != nil {
		v, err = d.appendValue(r, buf[:0], idKey(prefixOldTx, block.ID(key[1:])))
	}
	if err != nil {
		return txEntry{}, err
	}
	entry, err := decodeEntry(v)
	if err != nil {
		return txEntry{}, d.corruptError("the index entry of transaction %x: %w", key[1:], err)
	}
	if entry.Height > d.state.Load().Tip.Height {
		return txEntry{}, ErrNotFound
	}
	return entry, nil
}
