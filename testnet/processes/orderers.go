package processes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/ledgers"
)

// Leader implements schedule.World.
func (w *world) Leader(ctx context.Context) (int, error) { return w.leader(ctx), nil }

// leaderTimeout bounds the requests for the orderers' status. A suspended process never answers.
const leaderTimeout = time.Second

// leader asks the orderers which of them leads.
func (w *world) leader(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	answers := make([]*apipb.GetStatusResponse, w.plan.Orderers)
	_ = ledgers.Each(w.peers[:w.plan.Orderers], func(i int, p ledgers.Peer) error {
		if s, err := p.Client.Status(ctx); err == nil {
			answers[i] = s
		}
		return nil
	})
	return leaderAmong(answers)
}

// leaderAmong returns the orderer that leads, given each orderer's status, or nil if it has not answered. A former leader that was
// separated from the others may still count itself as the leader, so the latest claim decides: by term with Raft, and by height and
// round with BFT. If no orderer leads, leaderAmong returns one that has answered.
func leaderAmong(answers []*apipb.GetStatusResponse) int {
	leader, latest := 0, []uint64(nil)
	for i, s := range answers {
		var claim []uint64
		switch {
		case s == nil:
		case s.Leader == s.PeerId && s.Bft != nil:
			claim = []uint64{s.Height + 1, uint64(s.Bft.Round)}
		case s.Leader == s.PeerId:
			claim = []uint64{s.Term}
		default:
			claim = []uint64{0}
		}
		if slices.Compare(claim, latest) > 0 {
			leader, latest = i, claim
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
		if err := apicall.Sleep(ctx, poll); err != nil {
			return err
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
