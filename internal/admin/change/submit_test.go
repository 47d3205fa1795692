package change

import (
	"context"
	"testing"

	"grapevine/api/apipb"
	"grapevine/chain"
)

// renewedNode has a change in block 5, and an orderer's renewal in block 6.
type renewedNode struct {
	Node
	committed *File
}

func (n renewedNode) Rules(context.Context, uint64, uint64) (*apipb.GetRulesResponse, error) {
	renewal := &apipb.RulesChange{Height: 6, Steps: []*apipb.RulesStep{{Action: chain.RenewOrderer.String()}}}
	return &apipb.GetRulesResponse{Rules: &apipb.Rules{Number: 1}, Changes: []*apipb.RulesChange{renewal, {Height: 5}}}, nil
}

func (n renewedNode) Block(_ context.Context, req *apipb.GetBlockRequest) (*apipb.Block, error) {
	c := n.committed
	if req.Height == 6 {
		c = New(&chain.Rules{Number: 1}, []chain.Step{step(chain.RenewOrderer, 1)})
	}
	return &apipb.Block{Body: &apipb.Body{Transactions: []*apipb.Tx{{Payload: c.Bytes()}}}}, nil
}

// A committed change is not called outdated after an orderer has been renewed.
func TestCommittedChangeIsFoundBelowARenewal(t *testing.T) {
	c := New(&chain.Rules{}, []chain.Step{step(chain.AddMember, 7)})
	if height, err := c.CommittedAt(t.Context(), renewedNode{committed: c}); height != 5 || err != nil {
		t.Errorf("the change is in block %d: %v", height, err)
	}
}
