package schedule

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
	"grapevine/testnet/traffic"
)

// Users returns the main load of a plan with a tx_rate, which begins at Load.First. The world must set the
// load's Sender, Genesis and Expiry.
func Users(p *scenario.Plan) traffic.Load {
	return traffic.Load{
		Rate: p.Load.TxRate, Duration: time.Duration(p.Load.Blocks) * p.Load.Every.D(), Size: int(p.Load.TxSize) - block.TxOverhead,
		Random: p.Random, Arrivals: p.DrawArrivals(0),
	}
}

// Clients returns the Sender for the load of Users. It delivers requests only to the plan's tx_peers, and records them.
func Clients(p *scenario.Plan, peers traffic.Deliverer, r *outcome.TxRecorder) traffic.Deliverer {
	return clients{0, p.TxPeers(), peers, r}
}

// RunUsers submits all loads of a plan with a tx_rate, and returns when they are answered. The world calls it at
// Load.First. Base has what the loads share: the Sender for all peers, Senders, Genesis and Expiry.
func RunUsers(ctx context.Context, p *scenario.Plan, base traffic.Load, r *outcome.TxRecorder) error {
	loads := p.TxLoads()
	errs := make([]error, len(loads))
	var running sync.WaitGroup

	for i, l := range loads {
		load := base
		load.Rate = l.TxRate
		load.Duration = l.For.D()
		load.Arrivals = p.DrawArrivals(i)
		load.Size = int(l.TxSize) - block.TxOverhead
		load.Sender = clients{i, l.TxPeers, base.Sender, r}
		load.Random = func(purpose string, number uint64) *rand.Rand { return p.LoadRandom(i, purpose, number) }

		running.Go(func() {
			if apicall.Sleep(ctx, (l.At-p.Load.First).D()) == nil {
				_, errs[i] = load.Run(ctx)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

type clients struct {
	load     int // index in the plan's loads
	targets  []int
	peers    traffic.Deliverer
	recorder *outcome.TxRecorder
}

func (c clients) Count() int { return len(c.targets) }

func (c clients) Deliver(ctx context.Context, target int, txs []*block.Tx) (traffic.Outcome, error) {
	c.recorder.Submitted(c.load, c.targets[target], time.Now(), txs)
	return c.peers.Deliver(ctx, c.targets[target], txs)
}
