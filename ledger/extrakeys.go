package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"

	"grapevine/block"
)

// checkExtraKeys returns an error if there is a key that belongs to no block. It runs after the
// verifier has found all keys of all blocks.
func (v *verifier) checkExtraKeys() error {
	all := v.ledger.db.spans.list()
	for i, s := range all {
		last := v.report.Tip.Height
		if i+1 < len(all) {
			last = all[i+1].first - 1
		}
		k := spanKeys{verifier: v, span: s, lowest: s.first, last: last}
		if s.first > v.ledger.start.Tip.Height+1 { // the span has the header of the parent of its first block
			k.lowest--
		}
		if err := k.check(); err != nil {
			return err
		}
	}
	return nil
}

// spanKeys checks the keys of a span.
type spanKeys struct {
	*verifier
	span   *span
	lowest uint64 // height of the span's first header
	last   uint64 // height of its last block
}

// check counts the entries of the transaction index. If there are as many as transactions in the span's headers, there is no extra entry.
func (k *spanKeys) check() error {
	want, err := k.checkHeaders()
	if err != nil {
		return err
	}
	var fault error // for the first key that belongs to no block
	var txs uint64
	err = k.span.eachKey(nil, func(key []byte) bool {
		if len(key) == idKeySize && key[0] == prefixTx {
			txs++
			return true
		}
		fault = k.checkExtraKey(key)
		return fault == nil
	})
	if err != nil {
		return &Fault{0, "keys", "a readable list", err.Error()}
	}
	if fault != nil || txs == want {
		return fault
	}
	if txs < want { // of pruned blocks, the entries were not checked before
		return &Fault{0, "transaction index", fmt.Sprintf("%d entries for heights %d to %d", want, k.span.first, k.last), fmt.Sprint(txs)}
	}
	// The index has too many entries: find the first extra one.
	err = k.span.eachKey([]byte{prefixTx}, func(key []byte) bool {
		fault = k.checkExtraTx(key)
		return fault == nil
	})
	return errors.Join(fault, err)
}

// checkHeaders checks that the span's headers follow each other, and returns the number of their transactions. The headers of pruned blocks
// were not checked before.
func (k *spanKeys) checkHeaders() (txs uint64, err error) {
	raw, err := k.span.get(headerKey(k.lowest))
	if k.last < k.lowest { // the ledger has no blocks yet
		return 0, nil
	}
	if err != nil {
		return 0, &Fault{k.lowest, "header", "a readable value", err.Error()}
	}
	h, err := block.DecodeSignedHeader(raw)
	if err != nil {
		return 0, &Fault{k.lowest, "header", "a signed header", err.Error()}
	}
	if k.lowest == k.span.first {
		txs = uint64(h.TxCount)
	}
	for height := k.lowest + 1; height <= k.last; height++ {
		next, err := k.readHeader(height)
		if err != nil {
			return 0, err
		}
		if id := h.ID(); next.Parent != id {
			return 0, &Fault{height, "header's parent", id.String(), next.Parent.String()}
		}
		h = *next
		txs += uint64(h.TxCount)
	}
	return txs, nil
}

// checkExtraKey returns an error if a key belongs to no block. It does not handle keys of the transaction index.
func (k *spanKeys) checkExtraKey(key []byte) error {
	fault := func(expected string) error {
		return &Fault{0, "keys", expected, describeKey(key)}
	}
	switch {
	case string(key) == keyMeta || string(key) == keyTip:
		return nil
	case key[0] == prefixOldTx && (len(key) == 1 || len(key) == idKeySize): // of blocks that the ledger need not have
		return nil
	case key[0] == prefixHeader && len(key) == headerKeySize:
		if height := binary.BigEndian.Uint64(key[1:]); height < k.lowest || height > k.last {
			return fault(fmt.Sprintf("headers at heights %d to %d", k.lowest, k.last))
		}
	case key[0] == prefixBody && len(key) == bodyKeySize:
		height, part := decodeBodyKey(key)
		h, err := k.checkedHeader(height)
		if err != nil {
			return fault(fmt.Sprintf("bodies at heights %d to %d", k.span.first, k.last))
		}
		if n := partCount(int(h.BodySize)); part >= n {
			return fault(fmt.Sprintf("%d parts of the body at height %d", n, height))
		}
	case key[0] == prefixBlockID && len(key) == idKeySize:
		raw, err := k.span.get(key)
		if err != nil {
			return err
		}
		height, err := decodeHeight(raw)
		if err != nil {
			return fault("an index entry with a height")
		}
		if h, err := k.checkedHeader(height); err != nil || h.ID() != block.ID(key[1:]) {
			return fault(fmt.Sprintf("the ID of the block at height %d", height))
		}
	case key[0] == prefixSeal && len(key) == headerKeySize:
		if height := binary.BigEndian.Uint64(key[1:]); height < k.lowest || height > k.last {
			return fault(fmt.Sprintf("seals at heights %d to %d", k.lowest, k.last))
		}
	default:
		return k.checkStateKey(key, fault)
	}
	return nil
}

// checkStateKey is like checkExtraKey, for the keys from which the state of the chain is restored.
func (k *spanKeys) checkStateKey(key []byte, fault func(expected string) error) error {
	historySize := k.report.State.HistorySize()
	switch {
	case key[0] == prefixClosing && len(key) == headerKeySize:
		if _, isClosing := k.closing[binary.BigEndian.Uint64(key[1:])]; !isClosing {
			return fault("index entries of closing blocks only")
		}
	case key[0] == prefixCarried && len(key) == bodyKeySize:
		height, part := decodeBodyKey(key)
		id, isClosing := k.closing[height]
		if !isClosing {
			return fault("carried closing blocks only")
		}
		if k.span != k.ledger.db.spans.newest() || part > 0 { // the others are not read any more
			return nil
		}
		if c, err := k.ledger.db.carriedBlock(height); err != nil || c.ID() != id {
			return &Fault{height, "carried closing block", id.String(), orError(err, "another one")}
		}
	case key[0] == prefixHistory && len(key) == nodeKeySize && historySize > 0:
		if level, index := key[1], binary.BigEndian.Uint64(key[2:]); index >= historySize>>level {
			return fault(fmt.Sprintf("the history of %d blocks", historySize))
		}
	default:
		return fault("keys of a ledger only")
	}
	return nil
}

// checkedHeader returns the header of a block in the span. The header was already checked.
func (k *spanKeys) checkedHeader(height uint64) (block.SignedHeader, error) {
	if height < k.span.first || height > k.last {
		return block.SignedHeader{}, fmt.Errorf("there is no height %d", height)
	}
	raw, err := k.value(height, "header", headerKey(height))
	if err != nil {
		return block.SignedHeader{}, err
	}
	return block.DecodeSignedHeader(raw)
}

// checkExtraTx returns an error if the chain does not have a transaction at the place in its index entry.
func (k *spanKeys) checkExtraTx(key []byte) error {
	what := fmt.Sprintf("index entry of transaction %x", key[1:])
	raw, err := k.value(0, what, key)
	if err != nil {
		return err
	}
	entry, err := decodeEntry(raw)
	if err != nil {
		return &Fault{0, what, "a place", err.Error()}
	}
	h, err := k.checkedHeader(entry.Height)
	if err != nil {
		return &Fault{entry.Height, what, "a height of the chain", err.Error()}
	}
	if entry.Height < k.ledger.Base() {
		if entry.Index >= int(h.TxCount) {
			return &Fault{entry.Height, what, fmt.Sprintf("%d transactions", h.TxCount), fmt.Sprintf("an entry at %v", entry)}
		}
		return nil // only the body could tell which entry is the extra one
	}
	b, err := k.ledger.db.readBlock(k.read, h)
	if err != nil {
		return err
	}
	if entry.Index >= len(b.Txs) || b.Txs[entry.Index].ID() != block.ID(key[1:]) {
		return &Fault{entry.Height, what, "the transaction at this place", fmt.Sprintf("another or none at %v", entry)}
	}
	return nil
}
