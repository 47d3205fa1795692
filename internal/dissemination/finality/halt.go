package finality

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// StoreInterval is the interval between attempts to store evidence while the disk fails. It is short compared with the time that an
// operator needs to free space (a guess).
const StoreInterval = 10 * time.Second

// halt is the state of a peer that appends no more blocks. Committed blocks stay in the ledger, and are still served.
type halt struct {
	reason    error // nil: the peer has not halted
	height    uint64
	isLeftOut bool                // the administrators' chain has other blocks than this peer's
	evidence  []byte              // encoded; nil: none
	faulty    *block.SignedHeader // by the key that has halted the peer alone; nil: there is no such key
	repeatAt  time.Time           // when the evidence is sent again; zero: not scheduled yet
	isAhead   bool                // the only reason is stored evidence about a height that the ledger had not reached at the start

	storeErr error     // of the last attempt to store the evidence
	storeAt  time.Time // of the next attempt; zero: none
}

// Halted returns the reason why this peer appends no more blocks, or nil.
func (c *Core) Halted() error { return c.halt.reason }

// MayAppend reports whether this peer may append a block at a height. A peer that has lost its ledger appends the blocks below its stored
// evidence. They have the rules by which it verifies the administrators' block that has ended the halt.
func (c *Core) MayAppend(height uint64) bool {
	isBelowEvidence := c.halt.isAhead && height < c.halt.height
	return c.halt.reason == nil || isBelowEvidence
}

// Evidence returns the encoded evidence that has halted this peer, or nil.
func (c *Core) Evidence() []byte { return c.halt.evidence }

// StoreErr returns the error of the last attempt to store the evidence, or nil.
func (c *Core) StoreErr() error { return c.halt.storeErr }

func (c *Core) haltAt(height uint64, reason error) {
	c.halt.isAhead = false
	if c.halt.reason == nil {
		c.halt.height, c.halt.reason = height, fmt.Errorf("halted at height %d: %w; %s", height, reason, trustAdvice)
		c.emit(Halted{height, reason})
	}
}

// leaveOut halts this peer because the chain that the administrators or the operator have chosen has another block at a height. Only the
// operator can give up this peer's own blocks, since they are final too.
func (c *Core) leaveOut(height uint64, right block.ID) {
	if c.halt.isLeftOut {
		return
	}
	tip := c.state().Tip
	c.halt.isLeftOut, c.halt.isAhead = true, false
	if trust := c.decisions.Trust; trust.Height > tip.Height { // the operator has decided already; nothing links the other block to that choice yet
		c.halt.reason = fmt.Errorf("the chain goes on without this peer's last block, %s at height %d, and --trust %d:%s cannot replace it, since it names a later height: stop the peer, move ledger/ away with peer ledger reset, and start it with the same --trust", tip.ID, tip.Height, trust.Height, trust.ID)
		c.emit(OffTrustedBranch{trust, tip})
		return
	}
	c.halt.reason = fmt.Errorf("the administrators have replaced lost orderers, and the chain goes on without this peer's blocks from height %d to %d, the last of which is %s: if the administrators confirm that, follow their chain with peer start --trust %d:%s", height, tip.Height, tip.ID, height, right)
	c.emit(LeftOut{block.Tip{Height: height, ID: right}, tip})
}

// Stored is the answer to Store. Without the file the peer would not be halted after a restart, and could follow the orderer's other chain.
func (c *Core) Stored(now time.Time, err error) {
	switch {
	case err != nil:
		c.halt.storeAt = now.Add(StoreInterval)
		c.emit(StoreFailed{err, c.halt.storeErr == nil})
	case c.halt.storeErr != nil:
		c.emit(StoreSucceeded{})
	}
	c.halt.storeErr = err
}

// send sends a proof, if there is one that fits into a message.
func (c *Core) send(to wire.PeerID, proof []byte) {
	if fits(proof) {
		c.emit(Send{to, proof})
	}
}

func fits(proof []byte) bool { return len(proof) > 0 && len(proof) <= message.MaxProof }
