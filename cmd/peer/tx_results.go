package main

import (
	"context"
	"fmt"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
)

// txResult is the application's result in the output of peer tx submit.
type txResult struct {
	Code      uint32 `json:"code"`
	Log       string `json:"log"`
	Data      []byte `json:"data"`
	Truncated bool   `json:"truncated"`
}

func resultOf(r *apipb.TxResult) *txResult {
	if r == nil {
		return nil
	}
	return &txResult{r.Code, r.Log, append([]byte{}, r.Data...), r.Truncated}
}

// text returns the result as it follows the block's height in the table.
func (r *txResult) text() string {
	if r == nil {
		return ""
	}
	text := fmt.Sprintf(", code %d", r.Code)
	if r.Log != "" {
		text += ": " + dataText([]byte(r.Log))
	}
	if len(r.Data) > 0 {
		text += ", data " + payloadText(r.Data)
	}
	return text
}

// awaitResults waits for the application's results of the committed transactions.
func (s submission) awaitResults(ctx context.Context, peers *failover.Peers, res *submitResult) error {
	ctx, progress, cancel := s.limitWait(ctx, cli.TimedOut(fmt.Errorf("not executed after %s (--timeout)", *s.timeout)))
	defer cancel()
	var height uint64
	var ofBlock []*apipb.TxResult
	for i := range res.Txs {
		t := &res.Txs[i]
		if t.Height == 0 || t.Result != nil {
			continue
		}
		if t.Height == height && int(t.index) < len(ofBlock) {
			t.Result = resultOf(ofBlock[t.index])
			continue
		}
		result, err := peers.AwaitResult(ctx, res.signed[i].Tx.ID())
		if err != nil {
			return fmt.Errorf("transaction %s is committed in block %d, so do not submit it again; waiting for its result: %w", t.ID, t.Height, err)
		}
		progress()
		if t.Result = resultOf(result); t.Height != height && i+1 < len(res.Txs) && res.Txs[i+1].Height == t.Height {
			height, ofBlock = t.Height, blockResults(ctx, peers, t.Height)
		}
	}
	return nil
}

// blockResults returns the results of a block, which saves a request for each transaction. It returns nil if the node does not send them.
func blockResults(ctx context.Context, peers *failover.Peers, height uint64) (results []*apipb.TxResult) {
	_ = peers.Do(ctx, func(ctx context.Context, node *apicall.Node) error { // the requests for single results report any lasting error
		got, err := apicall.Call(ctx, node, node.RPC.GetBlock, &apipb.GetBlockRequest{Height: height, Txs: "none", Results: new(true)})
		results = got.GetBlock().GetBody().GetResults()
		return err
	})
	return results
}
