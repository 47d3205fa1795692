package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"grapevine/p2p"
)

// maxDrain is how long a stopping node waits for blocks with the transactions that it has acknowledged. That is enough for a
// block, even if the orderer delays it. It is also enough to send the last batch, in case no block comes.
const maxDrain = 600 * time.Millisecond

// leave prepares the node's stop, so that the network does not depend on its return.
func (n *Node) leave(ctx context.Context) {
	var handingOver sync.WaitGroup
	defer handingOver.Wait()
	handingOver.Go(func() { n.handOver(ctx) })
	draining, cancel := context.WithTimeout(ctx, maxDrain)
	defer cancel()
	n.driver.Drain(draining)
}

// maxHandOver is how long a stopping node waits until another orderer leads. This takes a round trip, or an election if the
// other orderers do not answer.
const maxHandOver = 2 * time.Second

// handOver lets another orderer lead before this node stops.
func (n *Node) handOver(ctx context.Context) {
	if c, ok := n.consensus.(interface{ HandOver(context.Context) }); ok && n.reachesMostOrderers() {
		ctx, cancel := context.WithTimeout(ctx, maxHandOver)
		defer cancel()
		c.HandOver(ctx)
	}
}

// reachesMostOrderers reports whether this node and its neighbours are enough orderers to elect a leader. They are not when a whole
// network is being stopped.
func (v *view) reachesMostOrderers() bool {
	orderers, neighbours, reached := v.rules().Orderers, v.host.Neighbours(), 0
	for _, key := range orderers {
		if key == v.key || slices.Contains(neighbours, p2p.PeerIDFromKey(key)) {
			reached++
		}
	}
	return 2*reached > len(orderers)
}
