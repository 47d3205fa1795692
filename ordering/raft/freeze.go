package raft

import (
	"time"

	"grapevine/block"
)

// Freeze ends this orderer's part in the current set for good. The driver calls it at the signed request of the administrators,
// who want to replace orderers that are lost. The answer is Frozen.
//
// If more than n - threshold orderers of n are frozen, the set can seal nothing more, whether the others are lost or not. One of
// the frozen orderers has signed the last sealed block, and the furthest log of them contains it.
func (c *Core) Freeze(now time.Time) {
	defer c.finish(now)
	if c.frozen || c.cfg.off.has(signNothingWhenFrozen) {
		c.reportFrozen()
		return
	}
	c.freezing = c.KnowsLock()
	c.flush(now)
}

// KnowsLock reports whether this orderer knows the last block that it has signed in its set, as it must to be frozen. That is not
// so if its state is lost, or may be an old copy.
func (c *Core) KnowsLock() bool {
	return c.self >= 0 && (c.halted == "" || c.life.knowsLock || c.frozen)
}

// persistFrozen begins the write after which this orderer is frozen.
func (c *Core) persistFrozen() {
	c.write = &write{lock: c.lock, freeze: true}
	p := c.persist(c.write)
	p.Update.Frozen = true
	c.add(p)
}

// freeze continues after that write.
func (c *Core) freeze() {
	c.node, c.freezing, c.frozen = nil, false, true
	c.reportFrozen()
}

func (c *Core) reportFrozen() {
	f := Frozen{Lock: c.lock}
	if c.halted == "" {
		f.Index = c.log.last()
		f.Term, _ = c.log.Term(f.Index)
		for _, e := range c.log.decoded(f.Index) {
			if e.Header != nil && e.Header.Height > c.sealed.Height {
				f.Blocks = append(f.Blocks, *e.Header)
			}
		}
	}
	if len(f.Blocks) == 0 {
		f.Blocks = c.repairs.signedBlocks(c.sealed, c.lock)
	}
	c.add(f)
}

// Frozen reports that this orderer signs nothing more in its set. The driver signs the content, and sends it with the blocks to
// the administrators. Their closing block follows the last block of the furthest log: that with the Lock of the most orderers,
// then with the highest Lock, the greatest Term, and the greatest Index. It must also follow every sealed block that a
// reachable peer has.
type Frozen struct {
	Lock   Lock                 // the last block that this orderer has signed
	Term   uint64               // of the last entry in the log
	Index  uint64               // of the last entry in the log
	Blocks []block.SignedHeader // the unsealed blocks in the log
}

func (Frozen) effect() {}
