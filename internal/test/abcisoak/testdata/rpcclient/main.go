// Command rpcclient calls every method of the gateway through CometBFT's own client. It panics at a wrong answer.
//
// Its arguments are the URLs of two peers, the chain's ID, and six transfers of one account in hexadecimal, of which the fourth fails.
package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/cometbft/cometbft/rpc/client"
	"github.com/cometbft/cometbft/rpc/client/http"
	coretypes "github.com/cometbft/cometbft/rpc/core/types"
	jsonrpc "github.com/cometbft/cometbft/rpc/jsonrpc/client"
	"github.com/cometbft/cometbft/types"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func expect(ok bool, got any) {
	if !ok {
		panic(fmt.Sprintf("unexpected: %+v", got))
	}
}

func main() {
	ctx := context.Background()
	writer, reader, chainID := must(http.New(os.Args[1], "/websocket")), must(http.New(os.Args[2], "/websocket")), os.Args[3]
	var txs []types.Tx
	for _, arg := range os.Args[4:] {
		txs = append(txs, must(hex.DecodeString(arg)))
	}

	async, sync := must(writer.BroadcastTxAsync(ctx, txs[0])), must(writer.BroadcastTxSync(ctx, txs[1]))
	expect(bytes.Equal(async.Hash, txs[0].Hash()) && sync.Code == 0, sync)
	done := must(writer.BroadcastTxCommit(ctx, txs[2]))
	expect(done.CheckTx.GasWanted > 0 && done.TxResult.IsOK() && done.TxResult.GasUsed > 0 && len(done.TxResult.Events) > 0, done)
	failed := must(writer.BroadcastTxCommit(ctx, txs[3]))
	expect(failed.TxResult.Code == 5 && failed.TxResult.Codespace == "sdk", failed)
	refused := must(writer.BroadcastTxSync(ctx, types.Tx("no transaction")))
	expect(refused.Code == 2 && refused.Codespace == "sdk", refused)
	_, err := writer.BroadcastTxSync(ctx, txs[2])
	expect(strings.Contains(fmt.Sprint(err), "tx already exists in cache"), err)

	batch := writer.NewBatch()
	must(batch.BroadcastTxSync(ctx, txs[4]))
	must(batch.BroadcastTxCommit(ctx, txs[5]))
	must(batch.Health(ctx))
	last := must(batch.Send(ctx))[1].(*coretypes.ResultBroadcastTxCommit)
	expect(last.TxResult.IsOK() && last.Height > failed.Height, last)

	for must(reader.Status(ctx)).SyncInfo.LatestBlockHeight < last.Height {
		time.Sleep(20 * time.Millisecond)
	}
	status, info := must(reader.Status(ctx)), must(reader.ABCIInfo(ctx))
	expect(status.NodeInfo.Network == chainID && status.TxIndexEnabled() && bytes.Equal(status.ValidatorInfo.PubKey.Address(), status.ValidatorInfo.Address), status)
	expect(info.Response.LastBlockHeight >= last.Height && len(info.Response.LastBlockAppHash) == 32, info)

	tx := must(reader.Tx(ctx, done.Hash, true))
	expect(tx.Height == done.Height && bytes.Equal(tx.Tx, txs[2]) && tx.TxResult.String() == done.TxResult.String(), tx)
	byHash := must(reader.TxSearch(ctx, fmt.Sprintf("tx.hash='%s'", done.Hash), false, nil, nil, ""))
	expect(byHash.TotalCount == 1 && byHash.Txs[0].Height == tx.Height, byHash)
	page, size := int(tx.Index)+1, 1
	byHeight := must(reader.TxSearch(ctx, fmt.Sprint("tx.height=", tx.Height), false, &page, &size, "asc"))
	expect(bytes.Equal(byHeight.Txs[0].Hash, done.Hash), byHeight)

	next := tx.Height + 1
	b, child, results := must(reader.Block(ctx, &tx.Height)), must(reader.Block(ctx, &next)), must(reader.BlockResults(ctx, &tx.Height))
	expect(bytes.Equal(b.Block.Txs[tx.Index], tx.Tx) && b.Block.Header.ValidateBasic() == nil && child.Block.LastBlockID.Equals(b.BlockID), b)
	expect(results.TxsResults[tx.Index].GasUsed == tx.TxResult.GasUsed && len(results.FinalizeBlockEvents) > 0 && bytes.Equal(results.AppHash, child.Block.AppHash), results)
	expect(must(reader.Block(ctx, nil)).Block.Height >= last.Height, "the latest block")

	// The bank's store has its parameters at the key 5.
	answer := must(reader.ABCIQueryWithOptions(ctx, "/store/bank/key", []byte{5}, client.ABCIQueryOptions{Height: tx.Height, Prove: true})).Response
	expect(answer.IsOK() && answer.Height == tx.Height && len(answer.Value) > 0 && len(answer.ProofOps.Ops) == 2, answer)

	var byURI coretypes.ResultTx
	must(must(jsonrpc.NewURI(os.Args[2])).Call(ctx, "tx", map[string]any{"hash": []byte(done.Hash)}, &byURI))
	expect(byURI.Height == tx.Height, byURI)

	_, err = reader.Validators(ctx, nil, nil, nil)
	expect(strings.Contains(fmt.Sprint(err), "unsupported"), err)
	_, err = reader.TxSearch(ctx, "message.module='bank'", false, nil, nil, "")
	expect(strings.Contains(fmt.Sprint(err), "unsupported"), err)
}
