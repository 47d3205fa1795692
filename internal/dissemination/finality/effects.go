package finality

import (
	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Effect is an action that the core requests from its driver.
//
//sumtype:decl
type Effect interface{ effect() }

// Final passes a seal to the dissemination protocol, which relays it, and appends the block as soon as it is complete. The height is
// proven.
type Final struct {
	From wire.PeerID // empty: this peer's orderer has made the seal
	Seal *message.Seal
}

// Partial passes a new partial seal to the dissemination protocol, which may relay it. The height is proven.
type Partial Final

// Missing tells the dissemination protocol that a neighbour has the seal of an unknown block. The height is the neighbour's claim.
type Missing struct {
	From wire.PeerID
	Seal *message.Seal
}

// Ahead tells the dissemination protocol that a neighbour has the seal of a block far above the tip. The height is proven.
type Ahead struct {
	From   wire.PeerID
	Height uint64
}

// Evict gives up an unsealed block that has lost, or is not expected to win.
type Evict struct{ Block block.ID }

// Send sends a message.Evidence.
type Send struct {
	To    wire.PeerID // empty: all neighbours
	Proof []byte
}

// Repeat sends this peer's evidence again, or an inquiry, to the neighbours whose software can refute it. Others may penalize it.
type Repeat struct {
	Proof   []byte // the evidence if it fits into a message, and otherwise Inquiry
	Inquiry []byte // for neighbours that only missing blocks may admit
}

// Refuse reports that a proposed block is invalid. That is no evidence, since a quorum has not signed the block.
type Refuse struct {
	Header *block.SignedHeader
	Reason error
}

// Store writes evidence to the disk. The driver answers with Stored.
type Store struct{ Proof []byte }

// StoreFailed reports that the evidence is not on the disk. The core repeats the write every StoreInterval.
type StoreFailed struct {
	Err   error
	First bool // the attempt before, if there was one, has not failed
}

// StoreSucceeded reports that the evidence is on the disk after a StoreFailed.
type StoreSucceeded struct{}

// Halted reports that the peer appends no more blocks, because the orderers broke the rules at a height.
type Halted struct {
	Height uint64
	Reason error
}

// LeftOut reports that the peer appends no more blocks, because the administrators' chain has another block than this peer's.
type LeftOut struct {
	Right block.Tip // height and ID of the administrators' block
	Tip   block.Tip // this peer's last block
}

// OffTrustedBranch is LeftOut for a peer whose operator trusts a block above its tip.
type OffTrustedBranch struct {
	Trust block.Tip
	Tip   block.Tip // this peer's last block
}

// Resumed reports that a closing block of the administrators, or a block of the next orderers, has ended the halt. The driver forgets all
// blocks above the tip.
type Resumed struct {
	Closing *block.Header
	Halt    error // why the peer had halted
}

// Superseded reports that keys which can no longer finalize a block have broken the rules at a height. The peer does not halt.
type Superseded struct {
	Height uint64
	Reason error
}

func (Final) effect()            {}
func (Partial) effect()          {}
func (Missing) effect()          {}
func (Ahead) effect()            {}
func (Evict) effect()            {}
func (Send) effect()             {}
func (Repeat) effect()           {}
func (Refuse) effect()           {}
func (Store) effect()            {}
func (StoreFailed) effect()      {}
func (StoreSucceeded) effect()   {}
func (Halted) effect()           {}
func (LeftOut) effect()          {}
func (OffTrustedBranch) effect() {}
func (Resumed) effect()          {}
func (Superseded) effect()       {}
