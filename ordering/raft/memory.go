package raft

import (
	"time"

	"grapevine/block"
)

// memory is what an orderer remembers of its signatures in the current set. If others have a signature of its key that it does
// not remember, its home is an old copy, or another process has its key.
type memory struct {
	height    uint64 // of the last block that it may have signed before the process started
	first     uint64 // height of the first block that this process has signed; 0: none
	questions int    // how often it has asked enough others
	checked   bool   // the others have had time to answer the last question
	// reminders are, by the index of the sender, blocks with a signature of this key that are not sealed yet. The signature
	// does not prove the height.
	reminders []Lock
}

// maxQuestions is how often an orderer asks the others for its last signature after a start, since messages may be lost.
const maxQuestions = 5

// forgotten reports whether this orderer does not remember to have signed a block at a height.
func (m *memory) forgotten(height uint64) bool {
	return height > m.height && (m.first == 0 || height < m.first)
}

// ask asks the others for the last signature of this orderer that they have. Each call is half an election time-out after the one
// before. Questions count only while enough orderers to seal a block can hear them.
func (c *Core) ask(now time.Time) {
	if c.memory.questions == maxQuestions {
		c.memory.checked = true
		return
	}
	if c.alive(now) >= c.set.Threshold {
		c.memory.questions++
	}
	c.sendSignature(signature{Lock: Lock{Height: c.memory.height}, resend: true}, c.others()...)
}

// MemoryChecked reports whether the check for a rollback of this orderer's state is done. After a start, the orderer asks the others
// several times for signatures of its own that it does not remember.
func (c *Core) MemoryChecked() bool { return c.memory.checked }

// answer answers an orderer that misses signatures, with the last one of this orderer, and with a later one of its own.
func (c *Core) answer(from int, asked uint64) {
	key := c.set.Orderers[from]
	if own := c.votes.latest[c.self]; own.Height >= max(1, asked) {
		c.sendSignature(signature{Lock: own.Lock, signature: own.signature}, key)
	}
	if theirs := c.votes.latest[from]; theirs.Height > asked {
		c.sendSignature(signature{Lock: theirs.Lock, signature: theirs.signature, reminder: true}, key)
	}
}

// remind handles a signature of this orderer's key that another orderer has.
func (c *Core) remind(from int, s signature) {
	if !c.memory.forgotten(s.Height) || !c.cfg.Verify(c.cfg.Self, s.ID, s.signature) {
		return
	}
	if s.Height > c.sealed.Height {
		c.memory.reminders[from] = s.Lock
	} else if c.cfg.SealedBlock(s.Height) == s.ID {
		c.recognizeOldCopy(s.Height)
	}
}

// checkMemory looks for a signature of this orderer's key in a sealed block.
func (c *Core) checkMemory(h *block.Header, seal *block.Seal) {
	if c.self < 0 {
		return
	}
	signed := seal != nil && seal.Kind == block.SealByOrderers && seal.Signers>>c.self&1 == 1
	for _, b := range c.memory.reminders {
		signed = signed || b == Lock{h.Height, h.ID()}
	}
	if signed && c.memory.forgotten(h.Height) {
		c.recognizeOldCopy(h.Height)
	}
}

// recognizeOldCopy halts the orderer because of a signature that it does not remember.
func (c *Core) recognizeOldCopy(height uint64) {
	if !c.cfg.off.has(recognizeOldCopies) && !c.life.pending {
		c.halt("others have a signature of block %d by its key, which it does not remember: its home is an old copy, or another process has its key", height)
	}
}
