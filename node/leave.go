package node

import (
	"context"
	"sync"
	"time"
)

// maxDrain is how long a stopping node waits for blocks with the transactions that it has acknowledged. That is enough for a
// block of the default time-out. If none comes, other peers have got the transactions meanwhile.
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
