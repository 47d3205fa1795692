package raft

import (
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"grapevine/block"
)

// leadership is what an orderer knows as the leader.
type leadership struct {
	term      uint64      // 0: it is not the leader
	since     time.Time   // when it was elected, or last proposed a block
	ready     bool        // an entry of this term is committed, and with it all earlier ones
	proposed  block.ID    // the proposed block that is not committed yet; zero: none
	asked     block.ID    // the parent of the last Draft effect of this term; zero: none
	snapshots []time.Time // by index: when a snapshot was last sent; zero: none is under way
	// amnesia is how often orderers have refused an append after an entry that they had confirmed.
	amnesia int
}

func (l *leadership) leads() bool { return l.term != 0 }

func (l *leadership) begin(now time.Time, term uint64, orderers int) {
	*l = leadership{term: term, since: now, snapshots: make([]time.Time, orderers)}
}

// committed takes note of a committed entry.
func (l *leadership) committed(e *Entry) {
	l.ready = l.ready || (l.leads() && e.Term == l.term)
	if e.Header != nil && e.Header.ID() == l.proposed {
		l.proposed = block.ID{}
	}
}

// Leads reports whether this orderer is the leader, as far as it knows.
func (c *Core) Leads() bool { return c.node != nil && c.lead.leads() }

// mayPropose reports whether this orderer leads, and its whole log is committed and has room for another block.
func (c *Core) mayPropose() bool {
	isLeading := c.node != nil && c.lead.leads() && c.mayLead() && !c.timer.handOver
	if !isLeading || c.repairs.due != 0 || c.lockIsAhead() {
		return false
	}
	committed := c.lead.ready && c.lead.proposed.IsZero()
	awaitsCommit := !committed && !c.cfg.off.has(proposeWhenCommitted)
	hasEnded := c.chain.closed() && !c.cfg.off.has(endAtClosingBlock)
	if awaitsCommit || hasEnded {
		return false
	}
	parent := c.chain.parent(c.sealed)
	return parent.Height >= c.sealed.Height && parent.Height-c.sealed.Height < c.cfg.MaxUnsealed
}

// askForDraft adds a Draft effect if this orderer may propose a block, and has not asked for that one yet.
func (c *Core) askForDraft() {
	if !c.mayPropose() {
		return
	}
	if parent := c.chain.parent(c.sealed); c.lead.asked != parent.ID {
		c.lead.asked = parent.ID
		c.add(Draft{Parent: parent})
	}
}

// Propose proposes a block, which answers the last Draft. The driver has signed the header and done all checks. The result
// is false if this orderer may not propose the block any more. Otherwise the driver sends the block to all peers.
func (c *Core) Propose(now time.Time, h block.SignedHeader) bool {
	defer c.finish(now)
	if !c.mayPropose() || h.CheckParent(c.chain.parent(c.sealed)) != nil || c.node.Propose(h.Bytes()) != nil {
		c.lead.asked = block.ID{} // the leader asks again if it may propose later
		return false
	}
	c.lead.proposed, c.lead.since = h.ID(), now
	c.flush(now)
	return true
}

// HandOver prepares a planned stop. A leader proposes nothing more, and hands over to the orderer whose log is the most
// complete. The orderer does not stand for election again in this process, which can end when Status shows another leader.
func (c *Core) HandOver(now time.Time) {
	defer c.finish(now)
	c.leaving = true
	c.continueHandOver(now)
	c.flush(now)
}

// A leader hands over because of an old copy after maxAmnesia refusals, as single messages may arrive late. It does so once in
// amnesiaInterval, so that a liar cannot keep the orderers busy with elections.
const (
	maxAmnesia      = 5
	amnesiaInterval = time.Minute
)

// continueHandOver chooses the next leader. The library gives up after an election time-out.
//
// A leader also hands over if an orderer has lost entries that it had confirmed, since its home is an old copy. The library
// does not send these entries again. A new leader does, as it does not know what was confirmed.
func (c *Core) continueHandOver(now time.Time) {
	if c.node == nil || !c.lead.leads() || c.node.BasicStatus().LeadTransferee != 0 {
		return
	}
	oldCopy := c.lead.amnesia >= maxAmnesia && now.Sub(c.handedOverAt) >= amnesiaInterval
	if c.mayLead() && !oldCopy {
		return
	}
	best, match := uint64(0), uint64(0)
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if fromRaftID(id) != c.self && p.RecentActive && p.Match > match {
			best, match = id, p.Match
		}
	})
	if best != 0 {
		c.handedOverAt = now
		c.node.TransferLeader(best)
	}
}

// retrySnapshots has the library send snapshots again that may have been lost. It would wait for their answers for ever.
func (c *Core) retrySnapshots(now time.Time) {
	for i, sent := range c.lead.snapshots {
		if !sent.IsZero() && now.Sub(sent) >= c.cfg.ElectionTimeout {
			c.lead.snapshots[i] = time.Time{}
			c.node.ReportSnapshot(raftID(i), etcd.SnapshotFailure)
		}
	}
}
