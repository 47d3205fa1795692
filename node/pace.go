package node

import (
	"grapevine/internal/app/execution"
	"grapevine/internal/ordering/cutting"
)

// pace is the view by which this node's orderer paces its blocks: that of the other peers, and of its own application.
type pace struct {
	cutting.Peers
	app *execution.Runner // nil: none
}

// Network implements cutting.Peers.
func (p pace) Network() cutting.Network {
	view := p.Peers.Network()
	if p.app != nil {
		view.Execution = p.app.BlockCost()
	}
	return view
}
