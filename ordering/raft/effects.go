package raft

import "grapevine/block"

// Effect is something that the core wants done.
//
//sumtype:decl
type Effect interface{ effect() }

// Send sends a message to other orderers. It may be lost.
type Send struct {
	To  []block.PublicKey
	Msg *Message
}

// Persist stores changes of the State, and the bodies of the blocks in Entries that the ledger does not have. The answer is
// Persisted, after everything has been synced. There is no other Persist before the answer.
type Persist struct {
	// Update has all fields of the State, but only new entries.
	Update State
	// Last is the index of the last entry. Stored entries with greater indexes are deleted.
	Last uint64
}

// CheckBody asks for the block with this header. The driver fetches the block from the leader if no other peer sends it, and
// checks it on top of its parent, which may be unsealed. But a parent that no log has, since all orderers have lost their logs, must be
// in the ledger first. The answer is BodyChecked. Until then the block is not in this orderer's log. The driver can give up when the
// ledger has appended a block at the same height. After a start, the core also asks for the unsigned blocks in its log, and signs none of
// them before the answer.
type CheckBody struct {
	Header block.SignedHeader
	Leader block.PublicKey
}

// Draft asks for a block on top of Parent. The answer is Propose, as soon as there are enough transactions. A Draft
// replaces the one before.
type Draft struct{ Parent block.Tip }

// Seal reports that a block and all blocks below it are final. The driver appends these blocks to the ledger, and sends the seal
// to all peers. The answer is Appended, for each block.
//
// The seal of a closing block has all signatures that have arrived, and is reported again with each further one. The driver
// ignores it while it has not enough signatures that count: see Renew.
type Seal struct {
	Height uint64
	ID     block.ID
	Seal   *block.Seal
}

// Renew asks for a closing block that gives this orderer a new life in an otherwise unchanged set. The driver signs a request,
// and the leader's driver drafts the block. This orderer's signature does not count in the seal of that block. Renew is repeated
// until Begin with a set that names the life.
type Renew struct{ Life uint64 }

// Charge charges a peer for a message that no honest orderer sends.
type Charge struct {
	Peer block.PublicKey
	Why  string
}

func (Send) effect()      {}
func (Persist) effect()   {}
func (CheckBody) effect() {}
func (Draft) effect()     {}
func (Seal) effect()      {}
func (Renew) effect()     {}
func (Charge) effect()    {}
