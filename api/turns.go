package api

import (
	"context"
	"errors"
	"time"

	"grapevine/block"
	"grapevine/internal/api/turns"
	"grapevine/mempool"
)

// newQueue returns the queue in which submissions wait for the processor. At shutdown they no longer wait, so that all are
// answered within Config.Grace.
func (s *Server) newQueue() *turns.Queue {
	return turns.New(turns.Config{
		Pending: func() (int, time.Time) {
			count, _, oldest := s.cfg.Pool.Pending()
			return count, oldest.Add(s.cfg.Ledger.State().Rules().MinBlockInterval)
		},
		IsBusy:     func() bool { return s.stopping.Err() == nil && s.cfg.isProcessorBusy() },
		OnOverload: s.cfg.OnOverload,
	})
}

// readsPerTurn is how much a request may read in one turn, by the memory for its answers. Otherwise a stream of small blocks could
// get fewer of them than the chain makes.
const readsPerTurn = 16 * minAnswerCost

// yieldToSubmissions precedes a costly read whose answer needs so much memory: see turns.Lane.Yield. A request takes a turn for
// its first read, and another after each readsPerTurn.
func yieldToSubmissions(ctx context.Context, cost int) {
	budget := budgetOf(ctx)
	if budget.turnRest <= 0 {
		ctx.Value(connKey{}).(*limitedConn).lane.Yield(ctx)
		budget.turnRest = readsPerTurn
	}
	budget.turnRest -= cost
}

// awaitTurn waits until a request may submit so many bytes: see turns.Lane.Await.
func awaitTurn(ctx context.Context, bytes int) (done func(), err error) {
	return ctx.Value(connKey{}).(*limitedConn).lane.Await(ctx, bytes)
}

// submitInTurn calls Config.Submit when it is the request's turn.
func (n *node) submitInTurn(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	// As in the intake, a change of the rules is exempt, since it may be the remedy for the overload.
	if len(txs) == 1 && txs[0].Kind == block.KindConfig {
		return n.cfg.Submit(ctx, txs)
	}

	bytes := 0
	for _, t := range txs {
		bytes += t.Size()
	}

	done, err := awaitTurn(ctx, bytes)
	if errors.Is(err, turns.ErrNoTurn) {
		return n.refuseUncommitted(txs, err), nil
	}
	if err != nil {
		return nil, err
	}
	defer done()
	return n.cfg.Submit(ctx, txs)
}

// refuseUncommitted returns the verdicts on transactions that were not submitted.
func (n *node) refuseUncommitted(txs []*block.Tx, reason error) []mempool.Verdict {
	verdicts := make([]mempool.Verdict, len(txs))
	for i, t := range txs {
		if n.isCommittedPayload(t) {
			verdicts[i] = mempool.Verdict{Status: mempool.Committed}
		} else {
			verdicts[i] = mempool.Verdict{Status: mempool.Refused, Err: reason}
		}
	}
	return verdicts
}

func (n *node) isCommittedPayload(t *block.Tx) bool {
	if t.Kind != block.KindPayload { // the look-up of a change would read the whole index
		return false
	}
	committed, _, err := n.cfg.Ledger.EverCommitted(t)
	return err == nil && committed
}

// Read implements net.Conn. Under overload it leaves further requests in the socket.
func (c *limitedConn) Read(p []byte) (int, error) {
	c.lane.AwaitRead()
	return c.Conn.Read(p)
}
