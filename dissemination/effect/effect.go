// Package effect defines the actions that the protocol cores request from their driver, as values. The driver of a node
// carries out these effects with bytes, signatures and a disk. The simulator carries them out with sizes and simulated
// links.
//
// This package is for contributors, and for programs that assemble a node from its parts; most embedders need only package node.
package effect

import (
	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Effect is an action that a core requests from its driver.
//
//sumtype:decl
type Effect interface{ effect() }

// Send sends a message to peers. The message only names its transactions and shards, and the driver adds their bytes.
// The driver calls Dropped for each peer whose queue is full.
type Send struct {
	To  []wire.PeerID
	Msg message.Message
}

// Serve answers a peer's Fetch with the transactions at the indexes, or with the full transaction IDs if there are no
// indexes. The driver sends the answer by message.Answer.
type Serve struct {
	To        wire.PeerID
	RequestID uint32
	Block     block.ID
	Indexes   []uint32
	Stored    bool // the block is in the ledger
}

// Assemble assembles a block from its transactions, none of which is missing, and checks the block. The driver answers
// with BodyVerified if the block is valid, with BodyMismatched if the transactions do not match the header, and with
// Rejected if the transactions match the header, but the block is invalid.
type Assemble struct{ Block block.ID }

// Rebuild rebuilds the ID list or the body of a coded block from its shards, of which enough have arrived. The driver
// answers with IDListDecoded for a valid ID list, with Rejected for an invalid one, and for a body as for Assemble.
type Rebuild struct {
	Block block.ID
	Part  message.Part
}

// Recheck verifies shards that arrived before their block was known. The driver passes valid shards to Receive again.
type Recheck struct {
	From wire.PeerID
	Msg  *message.Shards
}

// VerifyFullIDs checks a block's full transaction IDs against its header. The driver answers with FullIDsVerified or
// FullIDsForged.
type VerifyFullIDs struct {
	Block     block.ID
	RequestID uint32 // ID of the Fetch to which the full IDs are the answer
	From      wire.PeerID
	IDs       []block.ID
}

// Append appends a block that is valid by itself to the chain. Blocks are appended in order of height. The driver answers
// with Accepted and later with Durable, or with Refused.
type Append struct {
	Block  block.ID
	Height uint64
}

// Forget removes a block from the blocks in progress, and frees its memory.
type Forget struct{ Block block.ID }

// Discard drops the received part of the answer to a GetRange, and makes the driver ignore the rest. The core discards
// an answer if the peer has disconnected, or if the answer is invalid or too late.
type Discard struct {
	Peer      wire.PeerID
	RequestID uint32
}

// Observed reports arrivals of blocks at other peers, and of transactions in pools.
type Observed struct {
	Arrivals []arrival.Reported
	Pooled   []arrival.Pooled
}

// WatchPool replaces the set of transactions that the driver watches for in the pool. The driver calls Pooled for each
// of these transactions that is in the pool, or enters it later.
type WatchPool struct{ Txs []block.ID }

// Charge lowers the score of a neighbour that has sent unrequested messages.
type Charge struct {
	Peer wire.PeerID
	Why  string
}

func (Observed) effect()      {}
func (WatchPool) effect()     {}
func (Charge) effect()        {}
func (Send) effect()          {}
func (Serve) effect()         {}
func (Assemble) effect()      {}
func (Rebuild) effect()       {}
func (Recheck) effect()       {}
func (VerifyFullIDs) effect() {}
func (Append) effect()        {}
func (Forget) effect()        {}
func (Discard) effect()       {}

// List collects effects in order.
type List struct{ list []Effect }

// Add appends an effect.
func (l *List) Add(x Effect) { l.list = append(l.list, x) }

// Send appends an effect that sends a message to one peer.
func (l *List) Send(to wire.PeerID, m message.Message) {
	l.Add(Send{To: []wire.PeerID{to}, Msg: m})
}

// Drain returns the effects since the last call.
func (l *List) Drain() []Effect {
	out := l.list
	l.list = nil
	return out
}
