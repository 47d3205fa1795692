package mempool

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"grapevine/block"
)

// Select selects transactions for the block at a height. It is fair among the sources, which are the neighbours and this
// node's clients, and among the senders of each source. The transactions of a sender are selected in order of arrival,
// except that one of Owe overtakes those that find no room before it in time.
// The result includes the oldest transaction and those of Owe. After they have displaced others, the next block may
// omit the oldest, and also those of Owe if they have taken more than half of the block.
//
// The result has at most maxCount transactions, with a total size of at most preferredBytes. A single transaction may be
// larger, up to absoluteBytes, and is then the only one in the result. A configuration transaction is selected before
// all others, and alone, whatever its size. Select omits transactions that were received after the time by, since other
// peers may not have them yet. If by is the zero time, all transactions are considered.
//
// The gas limits of the result are within Config.CurrentMaxGas, except that a single transaction may exceed it.
//
// Select does not remove the transactions from the pool: Committed does so. If height does not follow the last block
// that the pool knows, Select returns nil, since it could otherwise select committed transactions. After each new
// block, the channel that Changed returns is closed.
func (p *Pool) Select(by time.Time, height uint64, maxCount, preferredBytes, absoluteBytes int) []*block.Tx {
	unsentBytes := 0
	if p.cfg.Unsent != nil {
		unsentBytes = p.cfg.Unsent()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if height != p.table.height+1 {
		return nil
	}

	// A change of the rules goes first, and has its block to itself.
	for _, e := range p.table.configs {
		if e.tx.Kind == block.KindConfig && e.isReceivedBy(by) && p.cfg.CheckConfig(e.tx) == nil {
			return []*block.Tx{e.tx}
		}
	}

	s := p.selectionAt(height)
	s.maxCount = maxCount
	s.preferredBytes = preferredBytes
	s.absoluteBytes = absoluteBytes
	s.by = by
	s.unsent = p.unsent(unsentBytes)

	// selectOwed fills a copy of s, and then makes room for the transactions of Owe.
	txs := p.selectOwed(s)
	if len(txs) > 0 || len(s.unsent) == 0 {
		return txs
	}

	// Only unsent transactions are left. One is selected all the same, since nothing would wake the orderer when the
	// link has sent them.
	s.unsent = nil
	s.maxCount = min(maxCount, 1)
	return s.fill(&p.table.ring)
}

// isReceivedBy reports whether the entry had arrived at a time. The zero time means no limit.
func (e *entry) isReceivedBy(t time.Time) bool { return t.IsZero() || !e.receivedAt.After(t) }

// OldestEligible returns the arrival of the oldest transaction that Select can select for the block at a height, or
// zero if there is none.
func (p *Pool) OldestEligible(height uint64) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if height != p.table.height+1 {
		return time.Time{}
	}
	s := p.selectionAt(height)
	if e := p.oldest(s.isEligible); e != nil {
		return e.receivedAt
	}
	return time.Time{}
}

// selectionAt returns an empty selection that is within the network's limits.
func (p *Pool) selectionAt(height uint64) selection {
	limits := p.cfg.CurrentLimits()
	return selection{
		height:        height,
		maxLifetime:   limits.MaxLifetime,
		maxTxBytes:    limits.MaxTxBytes,
		absoluteBytes: limits.MaxTxBytes,
		checkMarker:   p.cfg.CheckConfig,
		writers:       p.cfg.CurrentWriters(),
		early:         p.table.early,
		gas:           gasMeter{limit: p.cfg.CurrentMaxGas()},
	}
}

// selection is the state of one call of Select.
type selection struct {
	height         uint64          // height of the block
	maxLifetime    uint64          // the network's limit
	maxTxBytes     int             // the network's limit
	maxCount       int             // argument of Select
	preferredBytes int             // argument of Select
	absoluteBytes  int             // argument of Select
	by             time.Time       // argument of Select
	unsent         map[*entry]bool // see Config.Unsent
	checkMarker    func(*block.Tx) error
	writers        Writers
	early          map[block.ID]bool // see txTable.early
	txs            []*block.Tx
	owed           map[block.ID]bool // the first of txs: see selectOwed
	bytes          int               // total size of txs
	gas            gasMeter
}

// fill selects transactions by round-robin over the sources, and over the senders of each source. It stops when the
// selection is full, or when no remaining transaction fits. A source has as many turns as it has entries. Then its
// senders join those of the common source, since a single entry would otherwise lend a neighbour's turns to a sender's
// whole backlog.
func (s *selection) fill(ring *list.List) []*block.Tx {
	var sources []*sourceTurns
	common := &sourceTurns{isDone: true} // in case the ring has no common source
	for el := ring.Front(); el != nil; el = el.Next() {
		src := el.Value.(*source)
		turns := &sourceTurns{next: src.ring.Front(), left: src.entries}
		sources = append(sources, turns)
		if src.name == commonSource {
			common = turns
		}
	}

	// In each round, the sources that have used the least have one turn. Those without a fitting transaction are removed.
	for len(sources) > 0 && !s.full() {
		round := sources
		sources = sources[:0] // reuses the array of round: an element is written only after it was read
		least := slices.MinFunc(round, func(a, b *sourceTurns) int { return cmp.Compare(a.used, b.used) }).used
		for _, turns := range round {
			if turns.used > least {
				sources = append(sources, turns)
				continue
			}
			if s.full() || !turns.takeOne(s) {
				turns.isDone = true
				continue
			}

			turns.left--
			if turns.left > 0 || turns == common {
				sources = append(sources, turns)
				continue
			}

			// The source has used up its turns, and the common source takes over its senders. Each of them has had its
			// run, since no run is longer than the sender's entries there.
			common.requeued = append(common.requeued, turns.requeued...)
			if common.isDone {
				common.isDone = false
				common.used = max(common.used, turns.used)
				sources = append(sources, common)
			}
		}
	}
	return s.txs
}

// sourceTurns is the round-robin over the senders of a source during a selection.
type sourceTurns struct {
	next     *list.Element // element of source.ring: the next sender that had no turn yet; nil: all senders had a turn
	requeued []*entry      // for each sender that had a turn and has more transactions: the next one in sender.available
	running  *entry        // the next transaction of the sender whose run goes on: see sender.run
	run      int           // the turns that are left of that run
	left     int           // number of turns that the source still has
	used     float64       // the sum of selection.weight for its turns
	isDone   bool          // the source has left the round-robin
}

// takeOne selects one transaction of the source. It returns false if no transaction of the source fits.
func (t *sourceTurns) takeOne(s *selection) bool {
	for {
		from, ok := t.nextTurn()
		if !ok {
			return false
		}

		next, isTaken := s.takeNext(from)
		t.run--
		switch {
		case next == nil:
			// The sender has nothing more for this block.
		case t.run > 0:
			t.running = next
		default:
			t.requeued = append(t.requeued, next)
		}

		if isTaken {
			t.used += s.weight(from.tx)
			return true
		}
	}
}

// nextTurn returns the next transaction of the sender whose turn it is, or false if no sender is left.
func (t *sourceTurns) nextTurn() (e *entry, ok bool) {
	switch {
	case t.running != nil: // a sender continues its run
		e = t.running
		t.running = nil
	case t.next != nil: // a sender has its first turn, with what earlier blocks have left of its run
		snd := t.next.Value.(*sender)
		e = snd.available.first
		t.run = snd.run - snd.turns
		t.next = t.next.Next()
	case len(t.requeued) > 0: // all senders have had their runs, and now take single turns
		e = t.requeued[0]
		t.run = 1
		t.requeued = t.requeued[1:]
	default:
		return nil, false
	}
	return e, true
}

// full reports whether there is no room even for the smallest possible transaction.
func (s *selection) full() bool {
	return !s.fits(block.TxOverhead)
}

// takeNext selects the next valid transaction of a sender, beginning with e, which is in sender.available. It
// returns the entry after that transaction. It returns nil if the sender has no more transactions. It also returns nil
// if the transaction does not fit, since later transactions of the sender must not overtake it.
func (s *selection) takeNext(e *entry) (next *entry, isTaken bool) {
	e = s.firstValid(e)
	if e == nil {
		return nil, false
	}

	// An owed transaction is in the selection already, and only uses up the sender's turn.
	if !s.owed[e.tx.ID()] {
		if !s.isSettled(e) || !s.hasRoomFor(e.tx) {
			return nil, false
		}
		s.add(e.tx)
	}
	return e.sender.available.next(e), true
}

// firstValid returns the first entry with a valid transaction in a sender's list, beginning with e, or nil.
func (s *selection) firstValid(e *entry) *entry {
	for e != nil && !s.isValid(e.tx) {
		e = e.sender.available.next(e)
	}
	return e
}

// isSettled reports whether the other peers are likely to have a transaction.
func (s *selection) isSettled(e *entry) bool {
	return e.isReceivedBy(s.by) && !s.unsent[e]
}

func (s *selection) add(t *block.Tx) {
	s.txs = append(s.txs, t)
	s.bytes += t.Size()
	s.gas.add(t)
}

// hasRoomFor reports whether a transaction is within all limits of the selection.
func (s *selection) hasRoomFor(t *block.Tx) bool { return s.fits(t.Size()) && s.gas.fits(t) }

// isOverHalf reports whether the selection has used more than half of one of its limits.
func (s *selection) isOverHalf() bool {
	return 2*len(s.txs) > s.maxCount || 2*s.bytes > s.preferredBytes || s.gas.used > s.gas.limit/2
}

// isValid reports whether a block at this height may include t among others.
func (s *selection) isValid(t *block.Tx) bool {
	switch {
	case t.Kind == block.KindConfig:
		return false // it needs a block of its own
	case t.Kind == block.KindMarker && s.checkMarker(t) != nil:
		return false
	case t.Kind == block.KindPayload && !s.writers.MayWrite(t.Sender):
		return false
	}

	isInLifetime := t.Expiry >= s.height && t.Expiry-s.height <= s.maxLifetime
	return isInLifetime && t.Size() <= min(s.absoluteBytes, s.maxTxBytes)
}

// isEligible reports whether a block at this height may include t, if need be alone.
func (s *selection) isEligible(t *block.Tx) bool {
	if t.Kind == block.KindConfig {
		// The pool checks a change on arrival and after each block. With many writers, it would take too long to check
		// it again for each message of an orderer.
		return !s.early[t.ID()]
	}
	return s.isValid(t)
}

// fits reports whether the selection has room for a transaction of the given size. The first transaction may be larger
// than preferredBytes.
func (s *selection) fits(size int) bool {
	isFirst := len(s.txs) == 0
	return len(s.txs) < s.maxCount && (isFirst || s.bytes+size <= s.preferredBytes)
}

// DropCommitted removes those of the transactions that the ledger has, and reports whether there were any. The pool can
// have such transactions if the ledger has learned of their blocks only after they arrived.
func (p *Pool) DropCommitted(now time.Time, txs []*block.Tx) bool {
	var committed []*block.Tx
	for _, t := range txs {
		if found, err := p.cfg.TxCommitted(t); found && err == nil {
			committed = append(committed, t)
		}
	}

	if len(committed) > 0 {
		p.Committed(now, 0, committed) // the pool's height never falls
	}
	return len(committed) > 0
}
