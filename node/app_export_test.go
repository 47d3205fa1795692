package node

import (
	"grapevine/api"
	"grapevine/ledger"
)

// Ledger returns the node's ledger.
func (n *Node) Ledger() *ledger.Ledger { return n.ledger }

// APIApp returns the application that the node passes to its API.
func (n *Node) APIApp() api.Application { return n.appForAPI() }
