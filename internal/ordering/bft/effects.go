package bft

import "grapevine/block"

// Effect is an action that the core requests from its driver.
//
//sumtype:decl
type Effect interface{ effect() }

// Send sends a message to other orderers. It may be lost.
type Send struct {
	To  []block.PublicKey
	Msg *Message
}

// Persist stores the State with the block that State.Body names, and syncs both. The answer is Persisted. There is no other Persist
// before the answer.
type Persist struct{ State State }

// Seal reports that a block is final. The driver appends it to the ledger, and sends the seal to all peers.
type Seal struct {
	Height uint64
	ID     block.ID
	Seal   *block.Seal
}

// PartialSeal sends this orderer's signature of a decided block to the peers that do not order, so that they can assemble the seal. It may be lost.
type PartialSeal Seal

// Spread makes a block that the driver holds available to the other peers again, if dissemination has dropped it.
type Spread struct{ ID block.ID }

// HandOver sends the pending batch to another orderer, whose next blocks must include it. It may be lost.
type HandOver struct{ To block.PublicKey }

// ShareTxs gives the other orderers the waiting transactions that they lack.
type ShareTxs struct{}

// Penalize penalizes an orderer for a message that no correct one sends.
type Penalize struct {
	Orderer block.PublicKey
	Why     string
}

func (Send) effect()         {}
func (Persist) effect()      {}
func (Seal) effect()         {}
func (PartialSeal) effect()  {}
func (Spread) effect()       {}
func (HandOver) effect()     {}
func (ShareTxs) effect()     {}
func (Penalize) effect()     {}
func (Equivocation) effect() {}
func (RoundChanged) effect() {}

// Effects returns the effects since the last call, in order.
func (c *Core) Effects() []Effect {
	out := c.effects
	c.effects = nil
	return out
}

func (c *Core) emit(e Effect) { c.effects = append(c.effects, e) }
