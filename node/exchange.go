package node

import (
	"grapevine/internal/app/exchange"
	"grapevine/p2p"
)

// openExchange lets a node ask for signed outcomes and snapshots. Later steps give it the means to answer such requests.
func openExchange(n *Node) error {
	n.exchange = exchange.New(p2p.StateRequests(n.host), n.cfg.Genesis.ID(), n.log)
	return nil
}
