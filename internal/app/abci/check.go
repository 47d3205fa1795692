package abci

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"grapevine/app"
	"grapevine/block"
)

// Until its first Commit, a restarted application of the Cosmos SDK checks transactions as at height 0, where every account has the
// number 0. It therefore refuses valid signatures, and an idle network would never make the block that ends this. So the client sends such a
// transaction again as a recheck, which verifies all but the signature. FinalizeBlock verifies that in any case.

// maxUnverified limits the transactions that a session accepts in this way, in case no block comes.
const maxUnverified = 256

func isAccountNumberUnknown(r app.Result) bool {
	const unauthorized = 4
	return r.Code == unauthorized && strings.Contains(r.Log, "account number (0)")
}

// Check implements app.Application.
func (c *Client) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	if c.extended || c.committed.Height > 0 {
		return c.check(ctx, txs, false)
	}
	if c.unverified >= maxUnverified {
		return nil, errors.New("it has restarted, and verifies no signatures before the next block")
	}
	results, unverified := make([]app.Result, len(txs)), 0
	for i := range txs { // one by one, since each may depend on the recheck of the last
		list, err := c.check(ctx, txs[i:i+1], false)
		if err == nil && isAccountNumberUnknown(list[0]) {
			if list, err = c.check(ctx, txs[i:i+1], true); err == nil && list[0].Code == 0 {
				unverified++
			}
		}
		if err != nil {
			return nil, err
		}
		results[i] = list[0]
	}
	c.unverified += unverified // only now, since those of a failed call reach no pool, and make no block
	return results, nil
}

// Recheck implements execution.Foreign.
func (c *Client) Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	return c.check(ctx, txs, true)
}

// CheckState implements execution.Foreign.
func (c *Client) CheckState() uint64 { return c.checkState.Load() }

func (c *Client) check(ctx context.Context, txs []*block.Tx, again bool) (_ []app.Result, err error) {
	defer c.annotate(&err)

	requests := make([]message, len(txs))
	for i, tx := range txs {
		requests[i] = encodeCheck(txBytes(tx, c.extended), again)
	}

	results := make([]app.Result, len(txs))
	receive := func(i int, m message) error {
		room := maxCheckEvents
		r, err := decodeTxResult(m, &room)
		if len(r.Data) > app.MaxData {
			r.Data = bytes.Clone(r.Data[:app.MaxData]) // a copy, so that a batch does not keep the rest in memory
		}
		results[i] = r
		return err
	}
	if err := c.session.Load().mempool.call(ctx, checkTx, receive, requests...); err != nil {
		return nil, err
	}
	return results, nil
}
