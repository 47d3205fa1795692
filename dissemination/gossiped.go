package dissemination

import (
	"sync"
	"time"

	"grapevine/block"
)

const (
	// gossipedFor is the least time for which a gossiped transaction is remembered. By then every peer is assumed to have it.
	gossipedFor = 200 * time.Millisecond
	// maxGossiped bounds the transactions of that time. It is several times what a peer can verify.
	maxGossiped = 1 << 16
)

// gossipedTxs remembers which recent transactions an orderer got by GossipSub. Unlike those that their peer has sent to all others, they reach
// some pools several hops later, so that a block has to bring them.
type gossipedTxs struct {
	mu                sync.Mutex
	current, previous map[block.ID]bool // guarded by mu
	since             time.Time         // guarded by mu; when current was begun
}

// add records the transactions that isNew selects.
func (g *gossipedTxs) add(now time.Time, txs []*block.Tx, isNew func(block.ID) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.since) >= gossipedFor {
		g.current, g.previous, g.since = map[block.ID]bool{}, g.current, now
	}
	for _, t := range txs {
		if len(g.current) < maxGossiped && isNew(t.ID()) {
			g.current[t.ID()] = true
		}
	}
}

func (g *gossipedTxs) has(id block.ID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.current[id] || g.previous[id]
}
