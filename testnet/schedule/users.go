package schedule

import (
	"context"
	"time"

	"grapevine/block"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
	"grapevine/testnet/traffic"
)

// Users returns the load of a plan with a tx_rate, which begins at Load.First. The world must set the
// load's Sender, Genesis and Expiry.
func Users(p *scenario.Plan) traffic.Load {
	return traffic.Load{
		Rate: p.Load.TxRate, Duration: time.Duration(p.Load.Blocks) * p.Load.Every.D(), Size: int(p.Load.TxSize) - block.TxOverhead,
		Random: p.Random,
	}
}

// Clients returns the Sender for the load of Users. It delivers requests only to the plan's tx_peers, and records them.
func Clients(p *scenario.Plan, peers traffic.Deliverer, r *outcome.TxRecorder) traffic.Deliverer {
	return clients{p.TxPeers(), peers, r}
}

type clients struct {
	targets  []int
	peers    traffic.Deliverer
	recorder *outcome.TxRecorder
}

func (c clients) Count() int { return len(c.targets) }

func (c clients) Deliver(ctx context.Context, target int, txs []*block.Tx) (traffic.Outcome, error) {
	c.recorder.Submitted(0, c.targets[target], time.Now(), txs)
	return c.peers.Deliver(ctx, c.targets[target], txs)
}
