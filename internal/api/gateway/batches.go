package gateway

import (
	"context"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/results"
	"grapevine/mempool"
)

// The limits of a batch that several requests share. Beyond them, sharing saves little.
const (
	maxBatchTxs   = 64
	maxBatchBytes = 64 << 10
)

// outcome is the result of submitting one transaction: the pool's verdict, and the response to CheckTx.
type outcome struct {
	verdict mempool.Verdict
	check   results.Result // the application's, if it has accepted the transaction
}

// batcher joins a client's concurrent broadcasts, as in a database's group commit. CometBFT's clients send one
// transaction with each request, and each submission costs a call of the application, a sync of the journal, and a
// message to every peer.
//
// A request waits for at most one submission before its own. Clients share no batch, since they take turns at the
// application.
type batcher struct {
	submit func(context.Context, []*block.Tx) ([]outcome, error)

	mu     sync.Mutex
	latest map[string]*batch // by client, until it is done; guarded by mu
}

// batch is one submission.
type batch struct {
	// The batcher's mutex guards these.
	txs      []*block.Tx
	hasBegun bool

	done     chan struct{} // closed when the following fields are set
	outcomes []outcome
	err      error
}

// do submits the transactions of one request, and returns their outcomes.
func (b *batcher) do(ctx context.Context, txs []*block.Tx) ([]outcome, error) {
	client := execution.ClientOf(ctx)
	b.mu.Lock()
	latest := b.latest[client]

	switch {
	case latest == nil || latest.hasBegun:
		own := &batch{txs: slices.Clone(txs), done: make(chan struct{})}
		b.latest[client] = own
		b.mu.Unlock()

		if latest != nil {
			<-latest.done
		}
		b.run(ctx, own, len(txs))
		return own.await(0, len(txs))

	case latest.hasRoomFor(txs):
		first := len(latest.txs)
		latest.txs = append(latest.txs, txs...)
		b.mu.Unlock()
		return latest.await(first, len(txs))

	default:
		b.mu.Unlock()
		return b.submit(ctx, txs)
	}
}

// run submits a batch for the request that has opened it with some transactions.
func (b *batcher) run(ctx context.Context, own *batch, ownTxs int) {
	defer close(own.done)

	b.mu.Lock()
	own.hasBegun = true
	b.mu.Unlock()

	if len(own.txs) > ownTxs { // the other requests must not fail if this one is cancelled
		ctx = context.WithoutCancel(ctx)
	}
	own.outcomes, own.err = b.submit(ctx, own.txs)

	b.mu.Lock()
	defer b.mu.Unlock()
	if client := execution.ClientOf(ctx); b.latest[client] == own {
		delete(b.latest, client)
	}
}

// hasRoomFor reports whether transactions may join. One that the batch has already may not, since the application would
// check it twice.
func (b *batch) hasRoomFor(txs []*block.Tx) bool {
	if len(b.txs)+len(txs) > maxBatchTxs {
		return false
	}

	bytes, ids := 0, map[block.ID]bool{}
	for _, t := range slices.Concat(b.txs, txs) {
		bytes += t.Size()
		ids[t.ID()] = true
	}
	return bytes <= maxBatchBytes && len(ids) == len(b.txs)+len(txs)
}

// await returns the outcomes of some of the batch's transactions.
func (b *batch) await(first, count int) ([]outcome, error) {
	<-b.done
	if b.err != nil {
		return nil, b.err
	}
	return b.outcomes[first : first+count], nil
}
