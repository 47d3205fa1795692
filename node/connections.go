package node

import (
	"context"

	"grapevine/api/apipb"
	"grapevine/block"
)

// TestConnections asks up to 64 members to try whether they reach each other, as orderers have to. It returns a result
// for each pair, which takes up to 16 s if members do not answer.
func (n *Node) TestConnections(ctx context.Context, peers []block.PublicKey) ([]*apipb.PeerPair, error) {
	pairs, err := n.host.TestConnections(ctx, peers)
	if err != nil {
		return nil, err
	}

	views := make([]*apipb.PeerPair, len(pairs))
	for i, p := range pairs {
		views[i] = &apipb.PeerPair{First: string(p.First), Second: string(p.Second), State: p.State, Reason: p.Reason}
	}
	return views, nil
}
