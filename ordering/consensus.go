package ordering

import (
	"context"

	"grapevine/block"
)

// Consensus is one of several orderers, whatever its protocol. Replica is the built-in one. Another implementation is made from a
// ReplicaConfig too, of which it uses what it needs: see node.Config.NewConsensus.
//
// It spreads a proposed block with Blocks.Spread, and gets those of other orderers from Blocks.Proposed or ReplicaConfig.Fetch. When
// the block is decided, it collects the signatures that the rules require, and passes them to Blocks.Seal. Two sealed blocks at one
// height halt the network, so an orderer must store what it signs before it sends the signature.
//
// With c as its ReplicaConfig, an implementation takes these steps:
//
//   - It exchanges messages with c.Send and its own Receive method. A message has up to 32 KiB, and may be lost.
//   - It makes a block with c.Pool.Select, c.State().Draft and c.Key.SignHeader.
//   - It sends the block with Blocks.Spread, and does so again if the block is decided after several later proposals.
//   - It gets another orderer's block with c.Fetch, and checks the block with c.Check when the ledger has its parent. That check is
//     complete, by the rules of the block's height. A block that c.Fetch returns may still be invalid, so none may be signed without it.
//   - It signs the decided block by calling c.Key.Sign with block.DomainSeal, the network's ID and the block's ID.
//   - It makes the block final at all peers by passing enough signatures to Blocks.Seal. c.Advanced signals when the ledger has the block.
//
// A node also calls these methods of Replica if the implementation has them: Ready, HandOver, StepDown, Freeze, Status, Throughput and Close.
// Without Freeze, the orderers cannot answer the command "peer chain recover".
type Consensus interface {
	// Run orders transactions until ctx is done, and then returns the cause. Another error ends the node. Run is called once, at every
	// node. It must sign nothing unless the rules name its key among several orderers.
	Run(ctx context.Context, blocks Blocks) error
	// Receive handles a message that another orderer has passed to ReplicaConfig.Send, and may keep msg. It is called from several
	// goroutines, and must not block. An error lowers the sender's score, and means that no honest orderer sends such a message.
	Receive(from block.PublicKey, msg []byte) error
}

var _ Consensus = (*Replica)(nil)
