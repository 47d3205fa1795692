package ledger

import (
	"errors"
	"fmt"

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
	var h block.SignedHeader
	err := l.view(func(r reader) (err error) {
		h, err = l.readHeader(r, height)
		return err
	})
	if height < l.Base() && errors.Is(err, ErrNotFound) {
		c, err := l.carriedBlock(height)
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
	err := l.view(func(r reader) error {
		if height < l.Base() {
			return l.notFound(height)
		}
		h, err := l.readHeader(r, height)
		if err != nil {
			return err
		}
		b, err = l.readBlock(r, h)
		return err
	})
	if height < l.Base() && errors.Is(err, ErrNotFound) {
		c, err := l.carriedBlock(height)
		return c.Block, err
	}
	return b, err
}

// notFound returns the error for a height whose block the ledger does not have.
func (l *Ledger) notFound(height uint64) error {
	return fmt.Errorf("height %d: %w, which holds %d to %d", height, ErrNotFound, l.Base(), l.Tip().Height)
}

// unlessPruned returns the error of reading the block at a height. If the block was pruned during the read, the data that was read has no
// meaning, and the error matches ErrNotFound.
func (l *Ledger) unlessPruned(height uint64, err error) error {
	if err != nil && height < l.Base() {
		return l.notFound(height)
	}
	return err
}

// Seal returns the seal of the block at a height, or nil if the block has none. Only blocks that several orderers must sign, and
// those by which administrators have replaced lost orderers, have a seal.
func (l *Ledger) Seal(height uint64) (*block.Seal, error) {
	if height == 0 || height > l.Tip().Height {
		return nil, fmt.Errorf("the seal at height %d: %w", height, ErrNotFound)
	}
	var s *block.Seal
	err := l.view(func(r reader) (err error) {
		s, err = l.readSeal(r, height)
		return err
	})
	if height < l.Base() && s == nil {
		if c, err := l.carriedBlock(height); !errors.Is(err, ErrNotFound) {
			return c.Seal, err
		}
	}
	return s, err
}

// readSeal reads the seal at a height. If it was pruned, also during the read, the error matches ErrNotFound.
func (l *Ledger) readSeal(r reader, height uint64) (*block.Seal, error) {
	raw, err := l.appendValue(r, nil, sealKey(height))
	base := l.Base()
	hasHoles := base > l.db.list()[0].first
	switch rules, _ := l.State().RulesAt(height); {
	case errors.Is(err, ErrNotFound) && (height >= base || !rules.NeedsSeal()):
		return nil, nil
	case err != nil:
		return nil, l.unlessPruned(height, err)
	case height < base && hasHoles && len(raw) >= valueThreshold: // a large seal is deleted with the bodies
		return nil, l.notFound(height)
	}
	s, err := block.DecodeSeal(raw)
	if err != nil {
		return nil, l.unlessPruned(height, l.corruptError("%s: %w", describeKey(sealKey(height)), err))
	}
	return s, nil
}

// Recent returns the block at a height if it is in the cache of recent blocks. Otherwise it
// returns nil. It never reads from the disk.
func (l *Ledger) Recent(height uint64) *block.Block { return l.cache.get(height) }

// HeightOf returns the height of the block with the given ID.
func (l *Ledger) HeightOf(id block.ID) (uint64, error) {
	v, err := l.get(idKey(prefixBlockID, id))
	if errors.Is(err, ErrNotFound) {
		return 0, fmt.Errorf("block %s: %w", id, ErrNotFound)
	}
	if err != nil {
		return 0, err
	}
	height, err := decodeHeight(v)
	if err != nil {
		err = l.corruptError("the index entry of block %s: %w", id, err)
		l.readErrors.report(err)
		return 0, err
	}
	if height > l.Tip().Height {
		return 0, fmt.Errorf("block %s: %w", id, ErrNotFound)
	}
	return height, nil
}

// BlockID returns the block ID that begins with prefix. The error matches ErrNotFound if there
// is none, and ErrAmbiguous if there are several.
func (l *Ledger) BlockID(prefix []byte) (block.ID, error) { return l.completeID(prefixBlockID, prefix) }

// TxID returns the transaction ID that begins with prefix. It returns the same errors as BlockID.
func (l *Ledger) TxID(prefix []byte) (block.ID, error) { return l.completeID(prefixTx, prefix) }

// completeID returns the ID that begins with prefix in the index of the given kind.
func (l *Ledger) completeID(kind byte, prefix []byte) (id block.ID, err error) {
	matches := 0
	err = l.eachKey(append([]byte{kind}, prefix...), func(key []byte) bool {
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
	var entry txEntry
	err := l.view(func(r reader) (err error) {
		entry, err = l.readTxEntry(r, idKey(prefixTx, id))
		return err
	})
	if errors.Is(err, ErrNotFound) {
		err = fmt.Errorf("transaction %s: %w", id, ErrNotFound)
	}
	return entry.Place, err
}

// HasTx reports whether the chain has a transaction. It is for callers who decide whether a transaction can still be committed: if the
// transaction expired long ago, it may return false. FindTx finds such transactions too, but takes longer.
func (l *Ledger) HasTx(id block.ID) (bool, error) {
	err := l.viewFrom(l.unexpired.Load(), func(r reader) error {
		_, err := l.readTxEntry(r, idKey(prefixTx, id))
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
	if l.isClosed() {
		return false, ErrClosed
	}
	if !l.recentTxs.mayHave(t.ID(), earliestHeight(t, l.lifetime.Load())) {
		return false, nil
	}
	return l.HasTx(t.ID())
}

// Tx returns a transaction and its place. If its block was pruned, the error matches ErrNotFound. Tx reads only the parts of the body that
// contain the transaction.
func (l *Ledger) Tx(id block.ID) (*block.Tx, Place, error) {
	var t *block.Tx
	var entry txEntry
	err := l.view(func(r reader) (err error) {
		if entry, err = l.readTxEntry(r, idKey(prefixTx, id)); err != nil {
			return fmt.Errorf("transaction %s: %w", id, err)
		}
		if entry.Height >= l.Base() && entry.size > 0 { // entries of AddTxLists have no size
			t, err = l.readTx(r, id, entry)
		}
		return l.unlessPruned(entry.Height, err)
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
		err := l.readPart(r, entry.Height, part, func(v []byte) error {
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
		return nil, l.corruptError("transaction %s at offset %d of the body at height %d: %w", id, entry.offset, entry.Height, err)
	}
	return t, nil
}

// view runs fn on a snapshot of the database, unless the ledger is closed.
func (l *Ledger) view(fn func(reader) error) error { return l.viewFrom(0, fn) }

// viewFrom is like view, but reads only spans with blocks at or above a height.
func (l *Ledger) viewFrom(height uint64, fn func(reader) error) error {
	return l.whileOpen(func() error { return l.db.view(height, fn) })
}

// whileOpen runs a read, for which Close waits, and logs its error.
func (l *Ledger) whileOpen(read func() error) error {
	l.closeLock.RLock()
	defer l.closeLock.RUnlock()
	if l.closed {
		return ErrClosed
	}
	err := read()
	l.readErrors.report(err)
	return err
}

// get returns a copy of one value.
func (l *Ledger) get(key []byte) ([]byte, error) {
	var v []byte
	err := l.view(func(r reader) (err error) {
		v, err = l.appendValue(r, nil, key)
		return err
	})
	return v, err
}

// value calls use with the value of a key. The value is valid only until use returns. If the key
// does not exist, the error is ErrNotFound without a description, which the caller has to add.
func (l *Ledger) value(r reader, key []byte, use func([]byte) error) error {
	err := r(key, use)
	if errors.Is(err, errNoKey) {
		return ErrNotFound
	}
	if err != nil {
		return l.corruptError("reading %s: %w", describeKey(key), err)
	}
	return nil
}

// appendValue appends the value of a key to buf.
func (l *Ledger) appendValue(r reader, buf, key []byte) ([]byte, error) {
	err := l.value(r, key, func(v []byte) error {
		buf = append(buf, v...)
		return nil
	})
	return buf, err
}

// readHeader reads the header at a height. For heights above the tip the error matches ErrNotFound,
// even if the next block is already being written.
func (l *Ledger) readHeader(r reader, height uint64) (block.SignedHeader, error) {
	if height == 0 || height > l.Tip().Height {
		return block.SignedHeader{}, l.notFound(height)
	}
	h, err := l.readStoredHeader(r, height)
	return h, l.unlessPruned(height, err)
}

// readStoredHeader reads the header at a height that the ledger must have.
func (l *Ledger) readStoredHeader(r reader, height uint64) (block.SignedHeader, error) {
	v, err := l.appendValue(r, nil, headerKey(height))
	if errors.Is(err, ErrNotFound) {
		return block.SignedHeader{}, l.corruptError("the header at height %d is missing", height)
	}
	if err != nil {
		return block.SignedHeader{}, err
	}
	h, err := block.DecodeSignedHeader(v)
	if err == nil && h.Height != height {
		err = fmt.Errorf("the header has height %d", h.Height)
	}
	if err != nil {
		return block.SignedHeader{}, l.corruptError("the header at height %d: %w", height, err)
	}
	return h, nil
}

// readBlock reads the body that belongs to a header, and returns the block.
func (l *Ledger) readBlock(r reader, h block.SignedHeader) (*block.Block, error) {
	body := make([]byte, 0, h.BodySize)
	for i := range partCount(int(h.BodySize)) {
		err := l.readPart(r, h.Height, i, func(v []byte) error {
			body = append(body, v...)
			return nil
		})
		if err != nil {
			return nil, l.unlessPruned(h.Height, err)
		}
	}
	if h.Height < l.Base() { // a hole may have been punched after Badger verified the checksum, and before the copy was complete
		return nil, l.notFound(h.Height)
	}
	txs, err := block.DecodeBody(&h.Header, body)
	if err != nil {
		return nil, l.corruptError("the body at height %d: %w", h.Height, err)
	}
	return block.New(h, txs), nil
}

// readPart calls use with a part of the body at a height. The part is valid only until use returns.
func (l *Ledger) readPart(r reader, height uint64, part int, use func([]byte) error) error {
	err := l.value(r, bodyKey(height, part), use)
	if errors.Is(err, ErrNotFound) {
		return l.corruptError("part %d of the body at height %d is missing", part, height)
	}
	return err
}

// readTxEntry reads a transaction's entry in the index. The argument key is the key of the entry. If the transaction is in a
// block above the tip, the error is ErrNotFound.
func (l *Ledger) readTxEntry(r reader, key []byte) (txEntry, error) {
	var buf [entrySize]byte
	v, err := l.appendValue(r, buf[:0], key)
	// Also if needsOldTxs is false by now: r may have begun before Backfill.Finish added the span with the block.
	if errors.Is(err, ErrNotFound) && l.unindexed.Load() != nil {
		v, err = l.appendValue(r, buf[:0], idKey(prefixOldTx, block.ID(key[1:])))
	}
	if err != nil {
		return txEntry{}, err
	}
	entry, err := decodeEntry(v)
	if err != nil {
		return txEntry{}, l.corruptError("the index entry of transaction %x: %w", key[1:], err)
	}
	if entry.Height > l.Tip().Height {
		return txEntry{}, ErrNotFound
	}
	return entry, nil
}

// eachKey calls fn for each key with the given prefix, in ascending order, until fn returns false.
func (l *Ledger) eachKey(prefix []byte, fn func(key []byte) bool) error {
	return l.whileOpen(func() error { return l.db.eachKey(prefix, fn) })
}

func (l *Ledger) corruptError(format string, args ...any) error {
	return corruptError(l.name, fmt.Errorf(format, args...))
}
