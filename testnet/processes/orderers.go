package processes

import (
	"context"
	"fmt"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/testnet/ledgers"
)

// Leader implements schedule.World.
func (w *world) Leader(ctx context.Context) (int, error) { return w.leader(ctx), nil }

// leaderTimeout bounds the requests for the orderers' status. A suspended process never answers.
const leaderTimeout = time.Second

// leader returns the orderer that leads. A former leader that was separated from the others may still count itself as the leader, so
// the greatest term decides. If no orderer leads, leader returns one that answers.
func (w *world) leader(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	terms := make([]uint64, w.plan.Orderers) // by orderer: the term in which it leads; 0: it does not lead
	answers := make([]bool, w.plan.Orderers)
	_ = ledgers.Each(w.peers[:w.plan.Orderers], func(i int, p ledgers.Peer) error {
		s, err := p.Client.Status(ctx)
		if answers[i] = err == nil; answers[i] && s.Leader == s.PeerId {
			terms[i] = s.Term
		}
		return nil
	})
	leader := 0
	for i := range terms {
		if terms[i] > terms[leader] || terms[leader] == 0 && answers[i] && !answers[leader] {
			leader = i
		}
	}
	return leader
}

// awaitCommit waits until an orderer has committed a transaction.
func (w *world) awaitCommit(ctx context.Context, id block.ID) error {
	for {
		for _, p := range w.peers[:w.plan.Orderers] {
			if tx, err := p.Client.Tx(ctx, id); err == nil && tx.Status == api.StatusCommitted {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(poll):
		}
	}
}

// acknowledge records acknowledged transactions.
func (w *world) acknowledge(ids []block.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged = append(w.acknowledged, ids...)
	w.txs.Acknowledged(ids)
}

// checkAcknowledged checks that the ledgers of the given peers have each acknowledged transaction exactly once.
func (w *world) checkAcknowledged(ctx context.Context, peers []int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	found, err := ledgers.Present(ctx, w.pick(peers), w.acknowledged)
	if err != nil {
		return fmt.Errorf("looking for the acknowledged transactions: %w", err)
	}
	w.out.LostTxs = found.Problems
	return nil
}
