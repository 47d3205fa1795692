package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"time"

	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/client/failover"
)

// ErrPruned means that no peer has the next block of a stream any more. A stream never skips blocks.
var ErrPruned = errors.New("no peer has the block any more, so add one that keeps the whole chain")

// ErrOtherChain means that what a stream has read so far is not part of the peers' chain.
var ErrOtherChain = errors.New("the stream has read another network or an abandoned branch, so check the peers, or rebuild your state")

// Cursor is a place in any chain. The zero value is the beginning. To continue a stream later, store a checkpoint instead.
type Cursor struct {
	Height uint64
	Index  int // in the block; it counts transactions of all kinds
}

// Filter selects payloads. The zero value selects all.
type Filter struct {
	Senders []block.PublicKey // at most 32; none: all senders
	Prefix  []byte            // of the payload; at most 256 bytes

	// Results makes the stream wait until each block is executed, and sets Entry.Result. Without it, a transaction that
	// has failed in the application looks like any other.
	Results bool
	// Successful selects the transactions whose result has the code 0. It implies Results.
	Successful bool

	// Since skips the blocks with an earlier time.
	Since time.Time
	// Until ends the stream before the first block with this time or a later one.
	Until time.Time
	// To ends the stream after the block at this height. Zero means no such end.
	To uint64
}

// Entry is a committed payload. A stream continues after it at Cursor{Height, Index + 1}.
type Entry struct {
	Cursor
	Time    time.Time // of its block
	ID      block.ID
	Sender  block.PublicKey
	Payload []byte
	Result  *Result // nil unless the filter asks for results
}

// Result is what the application has returned for an entry. Code 0 means success.
type Result struct {
	app.Result
	Truncated bool // the log is cut or the data is omitted, since they exceed the limits
}

// Batch has the entries of one block, or none if it only reports progress.
type Batch struct {
	Entries []Entry
	// Next is the cursor at which to continue after this batch.
	Next Cursor
	// Checkpoint is the same place for Resume. It also names the network and the last block that was read.
	Checkpoint string
}

// Txs yields the payloads that match a filter, from a cursor on, in order, without gaps or repeats, until the filter's
// end, or until ctx is done. An error is the last item. Changes of the rules and markers are no payloads.
func (c *Client) Txs(ctx context.Context, from Cursor, filter Filter) iter.Seq2[Batch, error] {
	if from.Index < 0 || from.Index > math.MaxInt32 {
		return failedStream(fmt.Errorf("the cursor has the index %d: want that of a transaction in its block", from.Index))
	}
	return c.txs(ctx, failover.Cursor{Height: from.Height, Index: uint32(from.Index)}, filter)
}

// Resume is like Txs, from the checkpoint of a batch or of peer tx watch. An empty one means the beginning of the chain.
// If the checkpoint is from another network or an abandoned branch, the error matches ErrOtherChain.
func (c *Client) Resume(ctx context.Context, checkpoint string, filter Filter) iter.Seq2[Batch, error] {
	from, err := failover.ParseCursor(cmp.Or(checkpoint, "1"))
	if err != nil {
		return failedStream(fmt.Errorf("checkpoint %w", err))
	}
	return c.txs(ctx, from, filter)
}

func failedStream(err error) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) { yield(Batch{}, err) }
}

func (c *Client) txs(ctx context.Context, from failover.Cursor, filter Filter) iter.Seq2[Batch, error] {
	from.Height = max(from.Height, 1)
	stream := failover.Stream{From: from, To: filter.To, Since: filter.Since, Until: filter.Until, Results: filter.Results, Warn: c.warn}

	selection := failover.TxFilter{Prefix: filter.Prefix, Successful: filter.Successful}
	for _, key := range filter.Senders {
		selection.Senders = append(selection.Senders, key.String())
	}
	return func(yield func(Batch, error) bool) { convert(c.peers.Txs(ctx, stream, selection), c.batchOf, yield) }
}

// Blocks yields every block from a height on, as Txs does; 0 means 1. Only their transactions of block.KindPayload are for applications.
func (c *Client) Blocks(ctx context.Context, from uint64) iter.Seq2[*block.Block, error] {
	return func(yield func(*block.Block, error) bool) {
		stream := failover.Stream{From: failover.Cursor{Height: max(from, 1)}, Warn: c.warn}
		blocks := c.peers.Blocks(ctx, stream, failover.BlockParts{Raw: true})
		convert(blocks, func(b *apipb.Block) (*block.Block, error) { return block.Decode(b.Body.GetRaw()) }, yield)
	}
}

func (c *Client) warn(reason string) {
	cmp.Or(c.logger, slog.Default()).Warn("stream begins beyond the chain", "reason", reason)
}

// convert yields the items that parse makes of the messages of a stream, up to the first error.
func convert[M, T any](stream iter.Seq2[M, error], parse func(M) (T, error), yield func(T, error) bool) {
	for m, err := range stream {
		var item T
		failure, allFailed := err.(failover.Failure)
		switch {
		case allFailed && failure.NotFound():
			err = fmt.Errorf("%w: %w", ErrPruned, err)
		case allFailed && failure.OtherChain():
			err = fmt.Errorf("%w: %w", ErrOtherChain, err)
		case err == nil:
			item, err = parse(m)
		}
		if !yield(item, err) || err != nil {
			return
		}
	}
}

func (c *Client) batchOf(res *apipb.WatchTxsResponse) (Batch, error) {
	batch := Batch{Next: Cursor{Height: res.Height + 1}, Checkpoint: c.peers.AfterBlock(res).String()}
	at, timeErr := time.Parse(time.RFC3339Nano, res.Time)
	for _, t := range res.Txs {
		id, idErr := block.ParseID(t.Tx.GetId())
		sender, senderErr := block.ParseID(t.Tx.GetSender())
		if err := errors.Join(timeErr, idErr, senderErr); err != nil {
			return Batch{}, fmt.Errorf("transaction %d of block %d: %w", t.Index, res.Height, err)
		}

		entry := Entry{Cursor: Cursor{res.Height, int(t.Index)}, Time: at, ID: id, Sender: block.PublicKey(sender), Payload: t.Tx.Payload}
		if r := t.Result; r != nil {
			entry.Result = &Result{app.Result{Code: r.Code, Log: r.Log, Data: r.Data}, r.Truncated}
		}
		batch.Entries = append(batch.Entries, entry)
	}
	return batch, nil
}
