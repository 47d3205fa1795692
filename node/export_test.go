package node

import (
	"context"

	"grapevine/api"
	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/ordering"
	"grapevine/p2p/wire"
)

// Ledger returns the node's ledger.
func (n *Node) Ledger() *ledger.Ledger { return n.ledger }

// APIApp returns the application that the node passes to its API.
func (n *Node) APIApp() api.Application { return n.appForAPI() }

// These methods let a test play a faulty peer, which sends well-formed messages over its ordinary connections, and look at honest ones.

func (n *Node) SendMessage(to wire.PeerID, m message.Message) bool {
	return n.host.Send(to, m.Lane(), message.Encode(m))
}

func (n *Node) SpreadBlock(b *block.Block) error { return n.driver.Spread(context.Background(), b) }

func (n *Node) SealAt(height uint64) (*block.Seal, error) { return n.ledger.Seal(height) }

func (n *Node) HaltedBy() error { return n.driver.Halted() }

func (n *Node) ReplicaStatus() ordering.ReplicaStatus {
	return n.consensus.(*ordering.Replica).Status()
}

// APIStatus returns the status that the node passes to its API.
func (n *Node) APIStatus() api.Status { return n.status() }
