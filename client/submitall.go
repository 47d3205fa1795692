package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/internal/client/failover"
)

// The limits of a group, which is what SubmitAll sends in one request. A larger transaction is a group of its own.
const (
	groupTxs   = 1000
	groupBytes = 512 << 10
)

var errNotSent = errors.New("the payload was not sent, since an earlier one has failed")

// IncompleteError means that SubmitAll has failed for some payloads. It matches none of their errors, since the other
// payloads may be committed.
type IncompleteError struct {
	// Errors has what Submit would return for each payload: nil for a success.
	Errors []error
}

// Error implements error.
func (e *IncompleteError) Error() string {
	for i, err := range e.Errors {
		if err != nil {
			return fmt.Sprintf("the first failure among %d payloads is at index %d: %v", len(e.Errors), i, err)
		}
	}
	return "no payload has failed"
}

// SubmitAll signs payloads and commits them in their order. It sends up to 1,000 at once, and waits for their commit before
// it sends the next group. A failure does not stop the rest of its group, but all later groups.
//
// It always returns a receipt for each payload. An error is an *IncompleteError.
func (c *Client) SubmitAll(ctx context.Context, payloads [][]byte) ([]Receipt, error) {
	receipts := make([]Receipt, len(payloads))
	errs := slices.Repeat([]error{errNotSent}, len(payloads))

	for from := 0; from < len(payloads); {
		to := from + groupLength(payloads[from:])
		c.submitGroup(ctx, payloads[from:to], receipts[from:to], errs[from:to])
		if errors.Join(errs[from:to]...) != nil {
			return receipts, &IncompleteError{Errors: errs}
		}
		from = to
	}
	return receipts, nil
}

// groupLength returns the number of payloads in the first group.
func groupLength(payloads [][]byte) int {
	size := 0
	for i, payload := range payloads {
		size += block.TxOverhead + len(payload)
		isFull := i == groupTxs || size > groupBytes
		if i > 0 && isFull {
			return i
		}
	}
	return len(payloads)
}

// submitGroup commits a group, and stores the outcome of each payload.
func (c *Client) submitGroup(ctx context.Context, payloads [][]byte, receipts []Receipt, errs []error) {
	if len(payloads) == 1 {
		receipts[0], errs[0] = c.Submit(ctx, payloads[0])
		return
	}

	sizes := make([]int, len(payloads))
	for i, payload := range payloads {
		sizes[i] = block.TxOverhead + len(payload)
	}
	slot, err := c.peers.Enter(causeless{ctx}, sizes...)
	if err != nil {
		errs[0] = withCause(ctx, err)
		return
	}
	defer slot.Leave()

	sign, err := c.signer(ctx)
	if err != nil {
		errs[0] = err
		return
	}
	signed := make([]failover.Signed, len(payloads))
	txs := make([]*block.Tx, len(payloads))
	for i, payload := range payloads {
		signed[i] = sign(payload)
		txs[i] = signed[i].Tx
	}

	verdicts, failures := slot.Commit(causeless{ctx}, txs)
	var concluding sync.WaitGroup // each verdict without a height needs a look-up
	for i := range signed {
		concluding.Go(func() { receipts[i], errs[i] = c.conclude(ctx, signed[i], verdicts[i], failures[i]) })
	}
	concluding.Wait()
}
