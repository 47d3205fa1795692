package node

import (
	"context"
	"fmt"

	"grapevine/api"
	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/ordering"
	"grapevine/p2p/wire"
)

// TestView returns the node's tip and live members.
func (n *Node) TestView() (testkit.View, error) {
	view := testkit.View{Self: string(n.ID()), Tip: fmt.Sprint(n.Tip().Height, " ", n.Tip().ID)}
	for _, m := range n.host.Members() {
		if m.State == "alive" {
			view.Members = append(view.Members, string(m.Peer))
		}
	}
	return view, nil
}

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

// NoteOverload does what the API does when a submission has waited long for the processor.
func (n *Node) NoteOverload() { n.overload.note() }

// APIStatus returns the status that the node passes to its API.
func (n *Node) APIStatus() api.Status { return n.status() }
