package ledger

import (
	"errors"
	"fmt"
	"slices"

	"grapevine/block"
)

// A peer needs the IDs of all unexpired transactions, or it would commit one of them again. If it begins at a chain summary with fewer than
// max_lifetime blocks above it, it must get these IDs from other peers, which may all have deleted the blocks. So a ledger keeps the
// TxList of each block that it prunes, until the block's transactions have expired.

// TxList is a block without its transactions' content. Its encoding is the signed header, followed by the IDs.
type TxList struct {
	Header block.SignedHeader
	IDs    []block.ID
}

const idSize = len(block.ID{})

// appendTo appends the list's encoding.
func (t *TxList) appendTo(b []byte) []byte {
	b = append(slices.Grow(b, t.Header.Size()+len(t.IDs)*idSize), t.Header.Bytes()...)
	for _, id := range t.IDs {
		b = append(b, id[:]...)
	}
	return b
}

// DecodeTxList decodes all of raw, and checks that the header commits to the IDs. It does not verify the header: see AddTxLists.
func DecodeTxList(raw []byte) (*TxList, error) {
	h, rest, err := block.DecodeSignedHeaderPrefix(raw)
	if err != nil {
		return nil, err
	}
	if len(rest) != int(h.TxCount)*idSize {
		return nil, fmt.Errorf("the block at height %d has %d transactions, and their IDs have %d bytes", h.Height, h.TxCount, len(rest))
	}
	t := &TxList{Header: h, IDs: make([]block.ID, 0, h.TxCount)}
	for id := range slices.Chunk(rest, idSize) {
		t.IDs = append(t.IDs, block.ID(id))
	}
	if block.TxRoot(t.IDs) != h.TxRoot {
		return nil, fmt.Errorf("the transaction IDs at height %d are not those that the header commits to", h.Height)
	}
	return t, nil
}

const (
	// listFileBytes is the size at which a file of lists ends. A request for lists reads a whole file.
	listFileBytes = 1 << 20
	// listSlack is the number of blocks for which lists are kept after they have expired, for peers that are a little behind.
	listSlack = 256
)

// TxLists returns the encoded lists of consecutive blocks between two heights, both inclusive. It stops when it has read maxBytes, or
// at the first list that the ledger does not have.
func (l *Ledger) TxLists(from, to uint64, maxBytes int) (encoded [][]byte, err error) {
	if from < l.Base() {
		return l.db.storedLists(from, to, maxBytes)
	}
	blocks, err := l.Range(from, to, maxBytes)
	for _, b := range blocks {
		encoded = append(encoded, (&TxList{b.SignedHeader, b.TxIDs()}).appendTo(nil))
	}
	if errors.Is(err, ErrNotFound) {
		err = nil
	}
	return encoded, err
}

// storedLists is TxLists for heights below Base.
func (d *database) storedLists(from, to uint64, maxBytes int) (encoded [][]byte, err error) {
	files, err := d.storage.lists().all()
	size := 0
	for _, f := range files {
		if from < f.first || from > f.last || from > to {
			continue
		}
		rest, err := d.storage.lists().read(f)
		if err != nil {
			return encoded, err
		}
		for height := f.first; len(rest) > 0 && from <= to; height++ {
			h, ids, err := block.DecodeSignedHeaderPrefix(rest)
			if err != nil || h.Height != height || len(ids) < int(h.TxCount)*idSize {
				return encoded, d.corruptError("the transaction IDs at height %d: %w", height, orMismatch(err))
			}
			raw := rest[:h.Size()+int(h.TxCount)*idSize]
			if rest = rest[len(raw):]; height < from {
				continue
			}
			if size += len(raw); size > maxBytes && len(encoded) > 0 {
				return encoded, nil
			}
			encoded = append(encoded, raw)
			from++
		}
	}
	return encoded, err
}

// listWriter stores lists of consecutive blocks, in files of about listFileBytes.
type listWriter struct {
	db      *database
	file    listFile
	content []byte
}

func (w *listWriter) add(t *TxList) error {
	if len(w.content) == 0 {
		w.file.first = t.Header.Height
	}
	if w.file.last, w.content = t.Header.Height, t.appendTo(w.content); len(w.content) < listFileBytes {
		return nil
	}
	return w.flush()
}

func (w *listWriter) flush() error {
	content := w.content
	if w.content = nil; len(content) == 0 {
		return nil
	}
	if err := w.db.checkSpare(len(content)); err != nil {
		return err
	}
	return w.db.storage.lists().write(w.file, content)
}

// checkSpare returns an error if a file of a size would take disk space that the next commit needs.
func (d *database) checkSpare(size int) error {
	newest := d.spans.newest()
	newest.mu.RLock()
	defer newest.mu.RUnlock()
	if s, onDisk := newest.store.(*badgerStore); onDisk {
		return s.checkFree(commitSpace(d.state.Load().Rules().Limits) + uint64(size))
	}
	return nil
}

// firstListed returns the lowest height whose list the ledger keeps.
func (l *Ledger) firstListed() uint64 { return max(l.unexpired.Load(), listSlack) - listSlack }

// keepLists stores the lists of the blocks below a height, whose bodies are about to be deleted. The caller must hold pruneLock.
func (l *Ledger) keepLists(base uint64) error {
	w := listWriter{db: &l.db}
	for height := max(l.Base(), l.firstListed()); height < base; height++ {
		b, err := l.Block(height)
		if err == nil {
			err = w.add(&TxList{b.SignedHeader, b.TxIDs()})
		}
		if err != nil {
			return err
		}
	}
	return w.flush()
}

// removeLists deletes the lists that have expired, and those whose blocks the ledger has. The caller must hold pruneLock.
func (l *Ledger) removeLists() error {
	files, err := l.db.storage.lists().all()
	for _, f := range files {
		if f.last < l.firstListed() || f.first >= l.Base() {
			err = errors.Join(err, l.db.storage.lists().remove(f))
		}
	}
	return err
}
