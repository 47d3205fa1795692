package node

import (
	"context"
	"errors"

	"grapevine/block"
)

// StepDown makes this node hand over its role as the leader of BFT, and returns the key of the new leader. The node
// remains an orderer. See ordering.Replica.StepDown.
func (n *Node) StepDown(ctx context.Context) (leader block.PublicKey, err error) {
	c, ok := n.consensus.(interface {
		StepDown(context.Context) (block.PublicKey, error)
	})
	if !ok {
		return leader, errors.New("this peer's ordering has no leader that could step down")
	}
	return c.StepDown(ctx)
}
