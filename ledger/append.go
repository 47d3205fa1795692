package ledger

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/chain"
)

// Prepared is a valid next block that is not committed yet.
type Prepared struct {
	checked *chain.Checked
	before  *chain.State // the state against which Prepare has checked the block
	after   *chain.State // the state after the block; nil: the ledger already has the block
}

// Prepare checks a block against the chain. The block has already passed the stateless validation. If the block does not
// follow the tip, the error matches ErrGap or ErrFork. If the block violates a rule that depends on the chain, the error
// matches ErrInvalid. A block that the ledger already has is no error.
func (l *Ledger) Prepare(c *chain.Checked) (p *Prepared, err error) {
	p = &Prepared{checked: c, before: l.State()}
	b := c.Block

	hasHeader := b.Height >= l.db.spans.list()[0].first && b.Height <= p.before.Tip.Height
	if hasHeader {
		return p, l.checkSameBlock(b)
	}

	p.after, err = l.apply(p.before, c, nil)
	return p, err
}

// apply returns the state after a block, given the state before it. Uncommitted has the heights of transactions in
// blocks below it that are not in the index yet.
func (l *Ledger) apply(before *chain.State, c *chain.Checked, uncommitted map[block.ID]uint64) (after *chain.State, err error) {
	// A transaction must not be committed twice. The filter in memory rules that out for most of them.
	needsIndex := map[block.ID]bool{}
	for _, t := range c.Block.Txs {
		if l.recentTxs.mayHave(t) {
			needsIndex[t.ID()] = true
		}
	}

	err = l.db.viewFrom(before.UnexpiredFrom(), func(r reader) (err error) {
		key := make([]byte, idKeySize) // used for all transactions, to save allocations
		key[0] = prefixTx

		committedAt := func(id block.ID) (height uint64, err error) {
			if height := uncommitted[id]; height > 0 {
				return height, nil
			}
			if !needsIndex[id] {
				return 0, nil
			}

			copy(key[1:], id[:])
			entry, err := l.db.readTxEntry(r, key)
			if errors.Is(err, ErrNotFound) {
				return 0, nil
			}
			return entry.Height, err
		}

		after, err = before.Apply(c, committedAt)
		return err
	})
	return after, err
}

// checkSameBlock returns an error that matches ErrFork if the ledger has another block at the height of b.
func (l *Ledger) checkSameBlock(b *block.Block) error {
	h, err := l.Header(b.Height)
	if err != nil {
		return err
	}
	if id := h.ID(); id != b.ID() {
		return fmt.Errorf("block %s at height %d: %w: the ledger holds %s at this height",
			b.ID().Short(), b.Height, ErrFork, id.Short())
	}
	return nil
}

// Commit writes a prepared block and makes it the tip. When Commit returns, the block is durable.
//
// If the error matches none of ErrGap, ErrFork and ErrInvalid, the disk has failed. The
// ledger then refuses all blocks with ErrFailed until it is opened again.
func (l *Ledger) Commit(p *Prepared) error {
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()
	return l.commit(p)
}

// commit is like Commit. The caller must hold commitLock.
func (l *Ledger) commit(p *Prepared) (err error) {
	if err := l.checkWritable(p.checked.Block); err != nil {
		return err
	}

	if p.before != l.State() { // another block has been committed since Prepare
		p, err = l.Prepare(p.checked)
		if err != nil {
			return err
		}
	}
	if p.after == nil {
		return nil // the ledger already has the block
	}

	// Prepare does not require the seal, since orderers also use it to check proposals.
	if err := p.before.CheckFinal(p.checked); err != nil {
		return err
	}

	// The block is valid, so any error from here on is a failure of the storage.
	b := p.checked.Block.Compact()
	if err := l.beginSpanIfFull(); err != nil {
		return l.fail(b, err)
	}
	if err := l.beginFileIfNewDay(b); err != nil {
		return l.fail(b, err)
	}
	if err := l.db.spans.commit(blockWrites(b, p.checked.Seal, p.after)); err != nil {
		return l.fail(b, err)
	}

	return l.committed(p.before, p.after, b)
}

// releaseEvery is the size of the bodies after which releaseBodies releases their memory. It is small beside the rest
// of a node's memory, and large enough that the reads cost nothing.
const releaseEvery = 8 << 20

// releaseBodies releases the memory of the last bodies from time to time, after the commit of b. Badger has written
// them to mapped files, whose pages would stay in this process's memory. The caller must hold commitLock.
func (l *Ledger) releaseBodies(b *block.Block) {
	l.unreleased.bytes += int(b.BodySize)
	if l.unreleased.from == 0 {
		l.unreleased.from = b.Height
	}
	if l.unreleased.bytes < releaseEvery {
		return
	}

	// The store releases the pages of a value after reading it. An error would only mean that memory is not released.
	discard := func([]byte) error { return nil }
	l.db.view(func(read reader) error {
		for height := l.unreleased.from; height <= b.Height; height++ {
			for part := 0; ; part++ {
				if err := read(bodyKey(height, part), discard); err != nil {
					break // the body has no more parts
				}
			}
		}
		return nil
	})
	l.unreleased = unreleasedBodies{}
}

// unreleasedBodies describes the last committed bodies, whose memory is not released yet.
type unreleasedBodies struct {
	from  uint64 // height of the first one
	bytes int    // total size
}

// fail records that a commit has failed, so that the ledger accepts no more blocks. The caller must hold commitLock.
func (l *Ledger) fail(b *block.Block, err error) error {
	l.failed = fmt.Errorf("committing height %d: %w", b.Height, err)
	return fmt.Errorf("%w: %w", ErrFailed, l.failed)
}

// committed follows the commit of some blocks. It sets the state, and reopens the database if the limits have changed,
// or if compaction may begin. The caller must hold commitLock.
func (l *Ledger) committed(before, after *chain.State, blocks ...*block.Block) (err error) {
	for _, b := range blocks {
		l.cache.add(b)
		l.recentTxs.add(b.Txs)
	}
	l.setState(after)

	mustReopen := after.Rules() != before.Rules() || l.db.awaitsCompaction()
	if mustReopen {
		if cause := l.db.resize(); cause != nil {
			// The blocks are durable nevertheless: the last one is the tip after the next start.
			l.failed = cause
			err = fmt.Errorf("%w: %w", ErrFailed, cause)
		}
	}

	for _, b := range blocks {
		l.releaseBodies(b)
		l.warmUpIfLoaded(&b.Header)
	}
	return err
}

// checkWritable returns an error if the ledger is closed, or if a commit has failed.
func (l *Ledger) checkWritable(b *block.Block) error {
	if l.db.isClosed() {
		return ErrClosed
	}
	if l.failed != nil {
		return fmt.Errorf("block %s at height %d: %w: %w", b.ID().Short(), b.Height, ErrFailed, l.failed)
	}
	return nil
}

// Check returns an error if the block cannot follow the tip, by the rules of its height. The block may lack its seal.
// The caller must have verified the signatures of the header and the transactions, which do not depend on the rules.
// The closing block of a recovery passes, although it is valid only with a seal of the administrators.
func (l *Ledger) Check(b *block.Block) error {
	if _, err := l.prepareTrusted(b); err != nil {
		return err
	}

	// prepareTrusted has checked the block against the chain. What remains is the stateless validation.
	r, _ := l.State().RulesAt(b.Height) // the rules are settled, since the ledger has the parent
	var err error
	if r.IsRecovery(&b.Header) && b.Params == r.Number { // prepareTrusted has checked its change
		err = b.Check(r.Network, r.Limits)
	} else {
		_, err = r.Check(b, chain.Verified{Header: true, Tx: func(*block.Tx) bool { return true }})
	}
	if err != nil {
		return fmt.Errorf("block %s at height %d: %w: %w", b.ID().Short(), b.Height, ErrInvalid, err)
	}
	return nil
}

// Append prepares and commits a block. The caller must have done the stateless validation, signatures included. If
// several orderers must sign the block, Append refuses it: use Prepare and Commit.
func (l *Ledger) Append(b *block.Block) error {
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()

	if err := l.checkWritable(b); err != nil {
		return err
	}
	p, err := l.prepareTrusted(b)
	if err != nil {
		return err
	}
	return l.commit(p)
}

// prepareTrusted prepares a block for which the caller has done the stateless validation.
func (l *Ledger) prepareTrusted(b *block.Block) (*Prepared, error) {
	r, _ := l.State().RulesAt(b.Height)
	c, err := r.CheckTrusted(b)
	if err != nil {
		return nil, err
	}
	return l.Prepare(c)
}

// blockWrites returns all writes that store a block and its seal, which may be nil. Next is the state after the block.
func blockWrites(b *block.Block, seal *block.Seal, next *chain.State) []write {
	id, nodes := b.ID(), next.HistoryNodes()
	const fixedWrites = 5 // the header, the block ID, the tip, the seal, and the entry of a closing block
	w := make([]write, 0, fixedWrites+partCount(int(b.BodySize))+len(b.Txs)+len(nodes))

	w = append(w,
		write{headerKey(b.Height), b.SignedHeader.Bytes()},
		write{idKey(prefixBlockID, id), heightValue(b.Height)},
		write{[]byte(keyTip), tipValue(b.Height, id)},
	)
	if seal != nil {
		w = append(w, write{sealKey(b.Height), seal.Bytes()})
	}
	if b.Closing {
		w = append(w, write{closingKey(b.Height), nil})
	}
	for _, n := range nodes {
		w = append(w, write{nodeKey(n.Level, n.Index), n.Hash[:]})
	}

	w = appendBody(w, b.Height, b.Body())
	return appendIndex(w, b)
}

// appendBody appends the writes of a body's parts.
func appendBody(w []write, height uint64, body []byte) []write {
	for part := 0; len(body) > 0; part++ {
		n := min(partSize, len(body))
		w = append(w, write{bodyKey(height, part), body[:n:n]})
		body = body[n:]
	}
	return w
}

// appendIndex appends the writes of the transaction index. All keys and values are in one allocation, since there may be
// 10,000 of them.
func appendIndex(w []write, b *block.Block) []write {
	const entryBytes = idKeySize + entrySize
	buf := make([]byte, 0, entryBytes*len(b.Txs))

	offset := 0 // of the transaction in the body
	for i, t := range b.Txs {
		id := t.ID()
		entry := txEntry{Place: Place{Height: b.Height, Index: i}, offset: offset, size: t.Size()}
		buf = append(buf, prefixTx)
		buf = append(buf, id[:]...)
		buf = entry.appendTo(buf)

		last := buf[i*entryBytes:] // the key and the value of this transaction
		w = append(w, write{key: last[:idKeySize:idKeySize], value: last[idKeySize:]})
		offset += t.Size()
	}
	return w
}
