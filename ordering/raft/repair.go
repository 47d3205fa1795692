package raft

import (
	"fmt"
	"maps"
	"slices"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"grapevine/block"
)

// A faulty orderer can act as a leader without an election, and so give the others logs that contradict each other. Raft never
// recovers from that. But only the lock keeps the chain from forking, so that an orderer can replace its log. It does so in a
// new term, because a leader never sends again what was confirmed to it.

// remedy is how an orderer replaces its log.
type remedy uint8

const (
	// dropLog empties the log. The next leader fills it.
	dropLog remedy = iota + 1
	// proposeLock leaves only the unsealed blocks that this orderer has signed, as entries of the new term. So it wins the next
	// election, and the others sign these blocks too.
	proposeLock
	// cutLog deletes the last entries, which can never be committed since the ledger has other blocks.
	cutLog
)

// repairs is the state of the repairs of the log.
type repairs struct {
	due     remedy // zero: none
	unsaved bool   // the log has been replaced, and is not being written yet
	last    string // the reason for the last repair
	// doubt is the last contradiction between a leader and this orderer. The contradictions began at since, and no entry has been
	// committed afterwards.
	doubt        string
	since, until time.Time
	// signed has the unsealed blocks that this orderer may have signed, by ID. The log may lose them.
	signed map[block.ID]block.SignedHeader
	// waiting is the index of the leader's first unsealed block at the last call of reviewLog.
	waiting uint64
	// unclogAt is the earliest time at which isClogged may be true again.
	unclogAt time.Time
}

// doubt notes that a leader contradicts this orderer. Either may have been misled. A single message changes nothing, but an
// orderer that cannot follow for an election time-out repairs its log.
func (c *Core) doubt(now time.Time, how remedy, format string, args ...any) {
	r := &c.repairs
	if !now.Before(r.until) {
		r.since = now
	}
	r.doubt, r.until = fmt.Sprintf(format, args...), now.Add(2*c.cfg.ElectionTimeout)
	if now.Sub(r.since) >= c.cfg.ElectionTimeout && (how != proposeLock || c.canSealLock(now)) {
		c.repairs.schedule(how, "%s", r.doubt)
	}
}

// schedule has the next flush replace the log.
func (r *repairs) schedule(how remedy, format string, args ...any) {
	if r.due == 0 {
		r.due, r.last = how, fmt.Sprintf(format, args...)
	}
}

// replaceLog carries out the repair that is due, and starts the library again. Nothing that the library had in hand is sent.
func (c *Core) replaceLog(now time.Time) {
	s := State{Term: max(c.log.hard.GetTerm(), c.timer.role.term) + 1, Base: Base{Tip: c.set.Start}}
	switch c.repairs.due {
	case proposeLock:
		for i, h := range c.repairs.signedBlocks(c.sealed, c.lock) {
			s.Entries = append(s.Entries, Entry{Index: uint64(i) + 1, Term: s.Term, Header: &h})
		}
	case cutLog:
		s.Base, s.Commit, s.Entries = c.log.base, c.log.hard.GetCommit(), c.log.decoded(c.log.lastCompatible(c.sealed))
	}
	c.repairs.due, c.repairs.unsaved, c.repairs.until = 0, true, time.Time{}
	if c.write != nil {
		c.write.void, c.write.freeze = true, false
	}
	c.log, c.chain = newRaftLog(c.log.voters, &s), newChain(s.Base)
	c.gate.held, c.lead = nil, leadership{}
	c.startRaft(now)
}

// persistLog begins the write of a log that has been replaced.
func (c *Core) persistLog() {
	c.repairs.unsaved, c.write = false, &write{lock: c.lock}
	p := c.persist(c.write)
	p.Update.Entries = c.log.decoded(c.log.last())
	c.add(p)
}

// canSealLock reports whether proposeLock may lead to a seal.
func (c *Core) canSealLock(now time.Time) bool {
	return c.repairs.signedBlocks(c.sealed, c.lock) != nil && !c.lockIsBlocked(now)
}

// signedBlocks returns the blocks from the ledger up to the lock. It returns nil if there are none, or if one is unknown.
func (r *repairs) signedBlocks(sealed block.Tip, lock Lock) (blocks []block.SignedHeader) {
	id := lock.ID
	for height := lock.Height; height > sealed.Height; height-- {
		h, ok := r.signed[id]
		if !ok {
			return nil
		}
		blocks, id = append(blocks, h), h.Parent
	}
	if id != sealed.ID {
		return nil
	}
	slices.Reverse(blocks)
	return blocks
}

// forget deletes the blocks up to a height.
func (r *repairs) forget(height uint64) {
	maps.DeleteFunc(r.signed, func(_ block.ID, h block.SignedHeader) bool { return h.Height <= height })
}

// lastCompatible returns the index of the last entry before the blocks that contradict the ledger.
func (l *raftLog) lastCompatible(sealed block.Tip) uint64 {
	last := l.last()
	for index := last; index > l.base.Index; index-- {
		switch h := fromRaft(l.entry(index)).Header; {
		case h == nil || h.Height > sealed.Height+1:
		case contradictsLedger(sealed, &h.Header):
			last = index - 1
		default:
			return last
		}
	}
	return last
}

// reviewLog looks for faults that keep a leader from making progress, and that no message would show.
func (c *Core) reviewLog(now time.Time) {
	switch {
	case !c.lead.leads():
	case c.log.lastCompatible(c.sealed) < c.log.last():
		c.repairs.due = cutLog // this also happens to a leader that is cut off, and needs no report
	case c.isClogged(now):
		c.repairs.unclogAt = now.Add(unclogInterval)
		c.repairs.schedule(dropLog, "the log has more than %d entries without a block, and the others cannot catch up with it", maxBacklog)
	case c.lead.ready && c.lead.proposed.IsZero() && c.lockIsAhead() && c.canSealLock(now):
		c.repairs.schedule(proposeLock, "the log lacks block %s, which this orderer has signed", c.lock.ID.Short())
	default:
		c.repeatUnsealed()
	}
}

const (
	// maxBacklog is the number of entries without a block that a follower takes in eight election time-outs. It is much more than the
	// followers copy before a clogged leader empties its log.
	maxBacklog = 16 * maxEmptyEntries
	// unclogInterval is how often an orderer empties a clogged log, so that the orderers do not refill and empty their logs in turns.
	unclogInterval = 10 * time.Minute
)

// isClogged reports whether this leader has waited for a commit or a seal for a while, and has so many entries without a block that this may
// be the reason. The others would need as long to take them as a faulty orderer has needed to send them.
func (c *Core) isClogged(now time.Time) bool {
	waits := !c.lead.ready || !c.lead.proposed.IsZero() || c.chain.tip().Height > c.sealed.Height
	if !waits || now.Sub(c.lead.since) < c.cfg.ElectionTimeout || now.Before(c.repairs.unclogAt) {
		return false
	}
	empty, copied := 0, uint64(0)
	if c.lead.ready { // the faulty orderer may have confirmed the entries
		copied = c.lowestMatch(now)
	}
	for _, e := range c.log.entries {
		if len(e.GetData()) == 0 && e.GetIndex() > copied {
			empty++
		}
	}
	return empty > maxBacklog
}

// lowestMatch returns the index of the last entry that all running orderers have confirmed to this leader.
func (c *Core) lowestMatch(now time.Time) uint64 {
	lowest := c.log.last()
	for i := range c.set.Orderers {
		if c.hears(now, i) {
			lowest = min(lowest, c.match(raftID(i)))
		}
	}
	return lowest
}

// lockIsAhead reports whether this orderer has signed an unsealed block above the committed ones.
func (c *Core) lockIsAhead() bool {
	return c.lock.Height > max(c.chain.tip().Height, c.sealed.Height) && !c.cfg.off.has(signOneBranch)
}

// firstUnsealed returns the index of the first entry with an unsealed block, or zero.
func (l *raftLog) firstUnsealed(sealed block.Tip) (first uint64) {
	for index := l.last(); index > l.base.Index; index-- {
		if h := fromRaft(l.entry(index)).Header; h != nil {
			if h.Height <= sealed.Height {
				break
			}
			first = index
		}
	}
	return first
}

// repeat sends an entry again. Raft assumes that entries with the same index and term are equal. A follower to which a faulty
// orderer has given another one notices it only in this way.
func (c *Core) repeat(to, index uint64) {
	logTerm, _ := c.log.Term(index - 1)
	c.sendRaft(&raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: new(to), Term: new(c.lead.term), LogTerm: new(logTerm), Index: new(index - 1),
		Entries: []*raftpb.Entry{c.log.entry(index)},
	})
}

// repeatInherited repeats the unsealed block of an earlier leader, if an append of a new leader would commit it without sending it.
func (c *Core) repeatInherited(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgApp || m.GetTerm() != c.lead.term || c.lead.ready {
		return
	}
	if index := c.log.firstUnsealed(c.sealed); index != 0 && index <= m.GetIndex() {
		c.repeat(m.GetTo(), index)
	}
}

// repeatUnsealed repeats a block that does not get its seal, to the orderers that have confirmed it.
func (c *Core) repeatUnsealed() {
	index, before := c.log.firstUnsealed(c.sealed), c.repairs.waiting
	if c.repairs.waiting = index; index == 0 || index != before {
		return
	}
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if fromRaftID(id) != c.self && p.Match >= index {
			c.repeat(id, index)
		}
	})
}
