package raft

import (
	"bytes"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

const (
	// maxLag is how many blocks the ledger may be behind the leader's while this orderer looks for proposed blocks. An orderer
	// that is further behind first gets the sealed blocks, as any peer does.
	maxLag = 2
	// maxEmptyEntries is how many entries without a block the log takes in half an election time-out. Each election adds one, so
	// that the limit only keeps a faulty orderer from filling the memory.
	maxEmptyEntries = 64
)

// screen compares an append with the log, the ledger and the lock, and cuts off the entries that this orderer cannot take yet. It
// returns the unsealed blocks that the append adds to the log, or false if the library must not see the append.
func (c *Core) screen(now time.Time, m *raftpb.Message) (unsealed []*block.SignedHeader, ok bool) {
	known, agrees := c.log.overlap(m)
	if !agrees || claimOf(m) == c.gate.disputed {
		c.gate.disputed = claimOf(m)
		c.doubt(now, dropLog, "the leader of term %d has other entries than this orderer", m.GetTerm())
		return nil, false
	}
	if term, err := c.log.Term(m.GetIndex()); err != nil || term != m.GetLogTerm() || m.GetIndex() < c.log.hard.GetCommit() {
		m.Entries = nil // the library takes none of them, and tells the leader where to continue
		return nil, true
	}
	if known == len(m.Entries) {
		return nil, true
	}
	index := m.GetIndex() + uint64(known)
	term, _ := c.log.Term(index)
	tip, closed := c.log.tipAt(index)
	var lastSealed *block.SignedHeader
	for i := known; i < len(m.Entries); i++ {
		e := fromRaft(m.Entries[i])
		h := e.Header
		if e.Term < max(term, 1) || (h == nil && e.Term == term) { // an entry without a block begins a term
			return nil, false
		}
		if !c.hasRoomFor(h, tip) {
			m.Entries = m.Entries[:i]
			break
		}
		if term = e.Term; h == nil {
			c.gate.emptyEntries++
			continue
		}
		if !c.mayFollow(now, h, tip, closed) {
			return nil, false
		}
		if tip, closed = h.Tip(), h.Closing; h.Height > c.sealed.Height {
			unsealed = append(unsealed, h)
		} else {
			lastSealed = h
		}
	}
	return unsealed, len(m.Entries) > known && (lastSealed == nil || !contradictsLedger(c.sealed, &lastSealed.Header))
}

// hasRoomFor reports whether the log can take an entry now. H is the entry's block or nil, and tip is the last block before it.
func (c *Core) hasRoomFor(h *block.SignedHeader, tip block.Tip) bool {
	switch {
	case h == nil:
		return c.gate.emptyEntries < maxEmptyEntries
	case skips(&h.Header, tip):
		return h.Height <= c.sealed.Height+1
	}
	return h.Height <= c.sealed.Height+c.cfg.MaxUnsealed+maxLag
}

// mayFollow reports whether a block may be the next one in a log that ends with tip.
func (c *Core) mayFollow(now time.Time, h *block.SignedHeader, tip block.Tip, closed bool) bool {
	switch {
	case closed, !skips(&h.Header, tip) && h.CheckParent(tip) != nil:
		c.doubt(now, dropLog, "the leader's block %s does not follow block %s", h.ID().Short(), tip.ID.Short())
		return false
	case h.Height <= c.sealed.Height:
		return true
	case h.Height == c.lock.Height && h.ID() != c.lock.ID && !c.cfg.off.has(signOneBranch):
		c.doubt(now, proposeLock, "the leader has block %s at height %d, where this orderer has signed block %s", h.ID().Short(), h.Height, c.lock.ID.Short())
		return false
	}
	return !contradictsLedger(c.sealed, &h.Header)
}

// skips reports whether blocks are missing between the last one of a log and the next: see chain.parent.
func skips(h *block.Header, tip block.Tip) bool { return h.Height > tip.Height+1 }

// contradictsLedger reports whether the ledger has another block in place of h, or of its parent. No block of this set below the
// ledger's tip is a closing block.
func contradictsLedger(sealed block.Tip, h *block.Header) bool {
	if h.Height == sealed.Height+1 {
		return h.Parent != sealed.ID
	}
	return sealedOther(sealed, h.Height, h.ID()) || (h.Closing && h.Height < sealed.Height)
}

// sealedOther reports whether the ledger ends with another block at a height. Blocks below the ledger's tip are not compared, and never
// signed. An orderer that has pruned them cannot compare them, and the others have to follow it if it leads.
func sealedOther(sealed block.Tip, height uint64, id block.ID) bool {
	return height == sealed.Height && id != sealed.ID
}

// contradicts reports whether a leader's entry of a term cannot be at an index, since another one is committed there.
func (l *raftLog) contradicts(index, term uint64) bool {
	if index < l.base.Index {
		return term > l.base.Term
	}
	own, err := l.Term(index)
	return err == nil && own != term && index <= l.hard.GetCommit()
}

// baseOmits reports whether the log's snapshot covers an entry's index, but ends below the entry's block. Then one of the two is forged.
// Without this check, the orderer would acknowledge the entry, and never sign its block.
func (l *raftLog) baseOmits(e *raftpb.Entry) bool {
	if e.GetIndex() > l.base.Index {
		return false
	}
	h := fromRaft(e).Header
	return h != nil && h.Height > l.base.Tip.Height
}

// overlap returns how many of the first entries of an append the log has. It returns false if the append contradicts a
// committed entry, or has another entry with the same index and term. Without a faulty orderer neither happens.
func (l *raftLog) overlap(m *raftpb.Message) (known int, agrees bool) {
	if l.contradicts(m.GetIndex(), m.GetLogTerm()) {
		return 0, false
	}
	if m.GetIndex() > l.last() {
		return 0, true
	}
	for _, e := range m.GetEntries() {
		index := e.GetIndex()
		if l.contradicts(index, e.GetTerm()) || l.baseOmits(e) {
			return known, false
		}
		if index > l.base.Index {
			if index > l.last() || l.entry(index).GetTerm() != e.GetTerm() {
				break
			}
			if !bytes.Equal(l.entry(index).GetData(), e.GetData()) {
				return known, false
			}
		}
		known++
	}
	return known, true
}
