package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/failover"
)

// ErrPruned means that no peer has the next block of a stream any more. A stream never skips blocks.
var ErrPruned = errors.New("no peer has the block any more, so add one that keeps the whole chain")

// Cursor is a place in the chain. The zero value is its beginning.
type Cursor struct {
	Height uint64
	Index  int // in the block; it counts transactions of all kinds
}

// Filter selects payloads. The zero value selects all.
type Filter struct {
	Senders []block.PublicKey // at most 32; none: all senders
	Prefix  []byte            // of the payload; at most 256 bytes
}

// Entry is a committed payload. A stream continues after it at Cursor{Height, Index + 1}.
type Entry struct {
	Cursor
	Time    time.Time // of its block
	ID      block.ID
	Sender  block.PublicKey
	Payload []byte
}

// Batch has the entries of one block, or none if it only reports progress.
type Batch struct {
	Entries []Entry
	// Next is the cursor at which to continue after this batch.
	Next Cursor
}

// Txs yields the payloads that match a filter, from a cursor on, in order, without gaps or repeats, until ctx is done or the loop ends.
// An error is the last item. Changes of the rules and markers are no payloads.
func (c *Client) Txs(ctx context.Context, from Cursor, filter Filter) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) {
		if from.Index < 0 || from.Index > math.MaxInt32 {
			yield(Batch{}, fmt.Errorf("the cursor has the index %d: want that of a transaction in its block", from.Index))
			return
		}
		req := &apipb.WatchTxsRequest{From: max(from.Height, 1), Index: uint32(from.Index), Prefix: filter.Prefix}
		for _, key := range filter.Senders {
			req.Senders = append(req.Senders, key.String())
		}
		convert(c.peers.Txs(ctx, req), batchOf, yield)
	}
}

// Blocks yields every block from a height on, as Txs does; 0 means 1. Only their transactions of block.KindPayload are for applications.
func (c *Client) Blocks(ctx context.Context, from uint64) iter.Seq2[*block.Block, error] {
	return func(yield func(*block.Block, error) bool) {
		blocks := c.peers.Blocks(ctx, &apipb.WatchBlocksRequest{From: max(from, 1), Raw: true})
		convert(blocks, func(b *apipb.Block) (*block.Block, error) { return block.Decode(b.Body.GetRaw()) }, yield)
	}
}

// convert yields the items that parse makes of the messages of a stream, up to the first error.
func convert[M, T any](stream iter.Seq2[M, error], parse func(M) (T, error), yield func(T, error) bool) {
	for m, err := range stream {
		var item T
		if failure, ok := err.(failover.Failure); ok && failure.NotFound() {
			err = fmt.Errorf("%w: %w", ErrPruned, err)
		} else if err == nil {
			item, err = parse(m)
		}
		if !yield(item, err) || err != nil {
			return
		}
	}
}

func batchOf(res *apipb.WatchTxsResponse) (Batch, error) {
	batch := Batch{Next: Cursor{Height: res.Height + 1}}
	at, timeErr := time.Parse(time.RFC3339Nano, res.Time)
	for _, t := range res.Txs {
		id, idErr := block.ParseID(t.Tx.GetId())
		sender, senderErr := block.ParseID(t.Tx.GetSender())
		if err := errors.Join(timeErr, idErr, senderErr); err != nil {
			return Batch{}, fmt.Errorf("transaction %d of block %d: %w", t.Index, res.Height, err)
		}
		batch.Entries = append(batch.Entries, Entry{Cursor{res.Height, int(t.Index)}, at, id, block.PublicKey(sender), t.Tx.Payload})
	}
	return batch, nil
}
