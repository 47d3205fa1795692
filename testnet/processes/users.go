package processes

import (
	"context"
	"fmt"
	"sync"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/schedule"
	"grapevine/testnet/traffic"
)

// usersPatience is how long a request is retried at one peer after another. It is long enough to
// find a running peer, and short enough to end an interrupted run soon.
const usersPatience = 5 * time.Second

// users submits transactions at the plan's rate, each request to a random peer.
func (w *world) users(ctx context.Context) error {
	if err := apicall.Sleep(ctx, w.plan.Load.First.D()-w.schedule.Now()); err != nil {
		return err
	}
	sender := &traffic.Sender{Peers: w.peers, Patience: usersPatience, Acknowledged: w.acknowledge}
	status, err := sender.Status(ctx)
	if err != nil {
		return fmt.Errorf("reading the chain's height: %w", err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	load := schedule.Users(w.plan)
	load.Sender, load.Genesis, load.Expiry = schedule.Clients(w.plan, sender, &w.txs), w.net.GenesisID, sender.Follow(ctx, status)
	res, err := load.Run(ctx)
	if err == nil {
		err = w.checkLoad(res)
	}
	if err != nil {
		return fmt.Errorf("submitting %v transactions a second: %w", w.plan.Load.TxRate, err)
	}
	return nil
}

// checkLoad returns an error if a load's result makes the run meaningless. On links, refusals are a figure, as in the simulators.
func (w *world) checkLoad(res traffic.Result) error {
	if w.links != nil && res.Failed == 0 {
		return nil
	}
	return res.Err()
}

// watchLedgers records when each block becomes durable at each peer, until stop is called. A peer streams a block only when it is durable.
func (w *world) watchLedgers(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	if w.plan.Load.TxRate > 0 {
		for i := range w.peers {
			watchers.Go(func() { w.watchLedger(ctx, i) })
		}
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

func (w *world) watchLedger(ctx context.Context, peer int) {
	for next := uint64(1); ctx.Err() == nil; {
		for b, err := range w.peers[peer].Client.Watch(ctx, &apipb.WatchBlocksRequest{From: next, Txs: api.TxsNone}) {
			if err != nil { // the peer is down, or the run is over
				break
			}
			w.txs.Durable(peer, b.Header.Height, time.Now())
			next = b.Header.Height + 1
		}
		_ = apicall.Sleep(ctx, poll)
	}
}

// recordUsers reads from a running peer's ledger which block has which transactions, and adds the users' requests to the outcome.
func (w *world) recordUsers(ctx context.Context, peer int) error {
	if w.plan.Load.TxRate == 0 {
		return nil
	}
	for height := uint64(1); height <= w.out.Peers[peer].Height; height++ {
		b, err := w.peers[peer].Client.Block(ctx, &apipb.GetBlockRequest{Height: height, Txs: api.TxsIDs})
		if err != nil {
			return fmt.Errorf("%s: reading the block at height %d: %w", w.peers[peer].Name, height, err)
		}
		ids := make([]block.ID, len(b.Body.TxIds))
		for k, text := range b.Body.TxIds {
			if ids[k], err = block.ParseID(text); err != nil {
				return fmt.Errorf("%s: the block at height %d: %w", w.peers[peer].Name, height, err)
			}
		}
		w.txs.Committed(height, func() []block.ID { return ids })
	}
	w.txs.Fill(w.out, w.schedule.Began())
	return nil
}
