package submit

import (
	"context"
	"fmt"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/refusal"
)

const (
	// lookUpWait is how long the node holds a look-up while the transaction is pending. It is below the time-outs of proxies.
	lookUpWait = 20 * time.Second
	// pollInterval is the minimum interval between look-ups. It matters if the node lacks the transaction, or is too old to wait.
	pollInterval = 50 * time.Millisecond
)

// Outcome is what became of an accepted transaction.
type Outcome struct {
	Height uint64 // of its block; 0: it has expired, or the node has dropped it
	Reason string // why it is in no block
	// Dropped means that only this node has given the transaction up. Another peer may still commit it, so its payload must not be
	// signed again.
	Dropped bool
}

// Await waits until a transaction is in a block, has expired, or is dropped. SignedAt is the chain's height when it was signed. A node
// that does not have the transaction proves no expiry: it must have indexed every block from signedAt up to the expiry height. If it has
// not, Await returns an error. A change of the rules has no expiry height, and ends when the node no longer has it.
func Await(ctx context.Context, node *api.Client, t *block.Tx, signedAt uint64) (Outcome, error) {
	for {
		next := time.Now().Add(pollInterval)
		got, err := lookUp(ctx, node, t.ID())
		switch {
		case err != nil && ctx.Err() != nil:
			return Outcome{}, fmt.Errorf("%s: %w", t.ID(), context.Cause(ctx))
		case err != nil:
			return Outcome{}, err
		case got.Status == api.StatusCommitted:
			return Outcome{Height: got.Height}, nil
		case got.Status == api.StatusPending:
		case t.Kind == block.KindConfig:
			return Outcome{Reason: "in no block, and no longer in the node's pool"}, nil
		case got.KnownFrom > signedAt+1:
			return Outcome{}, fmt.Errorf("transaction %s may have been committed: at %s it is %w", t.ID(), node.Addr(), refusal.UnknownBelow(got.KnownFrom))
		case got.KnownTo >= t.Expiry:
			return pastExpiry(ctx, node)
		case got.Code != "":
			return Outcome{Reason: fmt.Sprintf("%s; another peer may still have it, up to height %d", got.Reason, t.Expiry), Dropped: true}, nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(next)):
		}
	}
}

// pastExpiry returns the outcome of a transaction that is in no block of a node up to its expiry height.
func pastExpiry(ctx context.Context, node *api.Client) (Outcome, error) {
	status, err := node.Status(ctx)
	switch {
	case err != nil:
		return Outcome{}, err
	case status.Halted != "":
		return Outcome{Reason: "the node has halted, and the chain may continue on a branch that has the transaction", Dropped: true}, nil
	}
	return Outcome{Reason: "in no block up to its expiry height: submit it again"}, nil
}

// lookUp looks a transaction up, and waits while it is pending. Nodes of earlier releases do not report which heights they have searched, so lookUp derives these from
// their status before and after a second look-up.
func lookUp(ctx context.Context, node *api.Client, id block.ID) (*apipb.GetTxResponse, error) {
	got, err := node.WithWait(lookUpWait).Tx(ctx, id)
	if err != nil || got.Status != api.StatusUnknown || got.KnownFrom > 0 {
		return got, err
	}
	before, err := node.Status(ctx)
	if err != nil {
		return nil, err
	}
	if got, err = node.Tx(ctx, id); err != nil {
		return nil, err
	}
	after, err := node.Status(ctx)
	got.KnownFrom, got.KnownTo = after.GetBase(), before.Height
	return got, err
}
