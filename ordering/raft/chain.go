package raft

import (
	"time"

	etcd "go.etcd.io/raft/v3"

	"grapevine/block"
)

// chain contains the blocks that Raft has committed since the log's base.
type chain struct {
	term   uint64      // of the last committed entry
	start  block.Tip   // the parent of the first block
	blocks []committed // consecutive heights, the first is start.Height + 1
}

// committed is a block that Raft has committed.
type committed struct {
	tip     block.Tip
	entry   uint64 // index of the block's entry
	term    uint64 // of the entry
	closing bool
}

func newChain(base Base) chain { return chain{term: base.Term, start: base.Tip} }

func (c *chain) tip() block.Tip {
	if n := len(c.blocks); n > 0 {
		return c.blocks[n-1].tip
	}
	return c.start
}

// closed reports whether the last block ends the set.
func (c *chain) closed() bool {
	n := len(c.blocks)
	return n > 0 && c.blocks[n-1].closing
}

// at returns the block at a height, if it is in the chain.
func (c *chain) at(height uint64) (Lock, bool) {
	first := c.start.Height
	switch {
	case height == first:
		return Lock{height, c.start.ID}, true
	case height < first || height-first > uint64(len(c.blocks)):
		return Lock{}, false
	}
	return Lock{height, c.blocks[height-first-1].tip.ID}, true
}

// apply adds the committed entries of a Ready to the chain.
func (c *Core) apply(rd *etcd.Ready) {
	if !etcd.IsEmptySnap(rd.Snapshot) {
		c.chain = newChain(baseOf(rd.Snapshot))
	}
	for _, raw := range rd.CommittedEntries {
		e := fromRaft(raw)
		c.lead.committed(&e)
		c.chain.term, c.repairs.until = e.Term, time.Time{}
		if e.Header == nil {
			continue
		}
		if skips(&e.Header.Header, c.chain.tip()) && !c.chain.closed() {
			// The ledger had the parent when the block entered the log, and the driver has compared their times.
			c.chain = chain{term: e.Term, start: block.Tip{Height: e.Header.Height - 1, ID: e.Header.Parent}}
		}
		if err := e.Header.CheckParent(c.chain.tip()); err != nil || c.chain.closed() {
			c.repairs.schedule(dropLog, "Raft has committed block %s, which does not follow block %s", e.Header.ID().Short(), c.chain.tip().ID.Short())
			return
		}
		c.chain.blocks = append(c.chain.blocks, committed{e.Header.Tip(), e.Index, e.Term, e.Header.Closing})
		if e.Header.Height > c.sealed.Height {
			c.repairs.signed[e.Header.ID()] = *e.Header
		}
		c.compareWithLedger(c.sealed)
	}
}

// parent returns the parent of the next block that a leader may propose, if its whole log is committed. This is the last block in the
// log. But if all orderers have lost their logs, the log ends below the ledger, and the next block follows the ledger's tip.
func (c *chain) parent(sealed block.Tip) block.Tip {
	tip := c.tip()
	if tip.Height < sealed.Height && !c.closed() {
		return sealed
	}
	return tip
}

// compareWithLedger repairs the log if Raft has committed another block at the height of a sealed block.
func (c *Core) compareWithLedger(sealed block.Tip) {
	if b, ok := c.chain.at(sealed.Height); ok && b.ID != sealed.ID {
		c.repairs.schedule(dropLog, "Raft has committed block %s at height %d, where block %s is sealed", b.ID.Short(), sealed.Height, sealed.ID.Short())
	}
}

// Appended tells the core that the ledger has appended a sealed block. The driver calls it for each block in order of
// height, however the block was received. The seal is that of this block, if the driver has it, or nil.
func (c *Core) Appended(now time.Time, h *block.Header, seal *block.Seal) {
	defer c.finish(now)
	c.sealed, c.producer = h.Tip(), h.Producer
	c.checkMemory(h, seal)
	if h.Height >= c.lock.Height { // if this orderer has signed another block at this height, that one can never be sealed
		c.lock = Lock{h.Height, c.sealed.ID}
	}
	c.votes.forget(h.Height)
	c.gate.forget(h.Height)
	c.repairs.forget(h.Height)
	c.idle.noteBlock(now, c.cfg.MaxIdle)
	if c.node == nil {
		return
	}
	c.compareWithLedger(c.sealed)
	c.compact()
	c.BodyChecked(now, h, true) // if the driver was still looking for the block
	c.flush(now)
}

// compact deletes the first half of the entries with sealed blocks, if there are enough of them. The entries stay on the disk
// until the next Persist.
func (c *Core) compact() {
	if c.write != nil || c.sealed.Height < c.chain.start.Height {
		return
	}
	sealed := min(len(c.chain.blocks), int(c.sealed.Height-c.chain.start.Height))
	if sealed < 2*c.cfg.KeepEntries {
		return
	}
	last := c.chain.blocks[sealed-c.cfg.KeepEntries-1]
	if last.entry > c.node.BasicStatus().Applied || last.entry > c.log.last() {
		return
	}
	// Nobody checks entries below the ledger's tip, and followers refuse a snapshot that is later than their ledger.
	last.tip.TimeNano = min(last.tip.TimeNano, c.sealed.TimeNano)
	c.chain.start = last.tip
	c.chain.blocks = append([]committed(nil), c.chain.blocks[sealed-c.cfg.KeepEntries:]...)
	c.log.compact(Base{Index: last.entry, Term: last.term, Tip: last.tip})
}
