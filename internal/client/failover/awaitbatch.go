package failover

import (
	"context"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
)

// awaitBatch learns of the commits of many transactions from one request, which saves a round trip for each. It proves nothing
// else: all other outcomes, and all errors, are left to the look-ups of a waiter.
type awaitBatch struct {
	size     int                // of the next request; it halves with a failure, and doubles with a success
	verdicts []*apipb.TxVerdict // on the next transactions
}

// next returns the outcome of the first transaction, if it is committed. The caller continues with the second one.
func (b *awaitBatch) next(ctx context.Context, t *tour, txs []Signed) (_ Outcome, isKnown bool) {
	if len(b.verdicts) == 0 || b.verdicts[0].Height == 0 {
		b.verdicts = b.ask(ctx, t, txs)
	}
	if len(b.verdicts) == 0 {
		return Outcome{}, false
	}

	v := b.verdicts[0]
	b.verdicts = b.verdicts[1:]
	t.peers.observe(v.Height)
	return Outcome{Height: v.Height, Index: v.Index, Result: v.Result}, v.Height > 0
}

// ask returns the verdicts of the tour's peer on the first transactions, or none. A peer refuses the request if it lacks one of them.
func (b *awaitBatch) ask(ctx context.Context, t *tour, txs []Signed) []*apipb.TxVerdict {
	takesIDs := t.begin(ctx) == nil && t.peers.sharing[t.at].hasPromptRefusals.Load()
	if !takesIDs || len(txs) == 1 {
		return nil
	}

	batch := make([]*block.Tx, min(len(txs), b.size))
	for i := range batch {
		batch[i] = txs[i].Tx
	}
	batch = batch[:apicall.SubmitBatch(batch)]

	var verdicts []*apipb.TxVerdict
	err := t.attempt(ctx, shortWait+uploadTime(batch), func(ctx context.Context, node *apicall.Node) (err error) {
		verdicts, err = node.SubmitWith(ctx, apicall.Wait{Time: shortWait, ByID: true}, batch)
		return err
	})
	if err != nil {
		b.size = max(1, b.size/2)
		return nil
	}
	b.size = min(2*b.size, resendBatch)
	return verdicts
}
