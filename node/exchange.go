package node

import (
	"grapevine/internal/app/exchange"
	"grapevine/internal/p2p/request"
)

// openExchange lets a node ask for signed outcomes and snapshots. Later steps give it the means to answer such requests.
func openExchange(n *Node) error {
	n.exchange = exchange.New(request.NetworkOf(n.host), n.cfg.Genesis.ID(), n.log)
	return nil
}
