package abci

import (
	"context"
	"fmt"

	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/transfer"
)

// These calls are the same with and without the extension. Each buffer is optional memory for the chunk. After an error the connection
// may still use it.

// load calls LoadSnapshotChunk.
func (c *connection) load(ctx context.Context, request *abcipb.LoadSnapshotChunkRequest, buffer []byte) (_ []byte, isLast bool, _ error) {
	var response abcipb.LoadSnapshotChunkResponse
	var chunk []byte
	receive := func(_ int, m message) (err error) {
		chunk, err = decodeChunk(m, &response, loadedChunkField)
		return err
	}

	frames := appendFrame(nil, loadChunk.request, encode(request))
	if err := c.send(ctx, &call{method: loadChunk, frames: frames, count: 1, buffer: buffer, decode: receive}); err != nil {
		return nil, false, err
	}
	return chunk, response.Last, nil
}

// offer calls OfferSnapshot, and returns an error unless the application accepts.
func (c *connection) offer(ctx context.Context, request *abcipb.OfferSnapshotRequest) (abcipb.OfferSnapshotResponse_Result, error) {
	var response abcipb.OfferSnapshotResponse
	receive := func(_ int, m message) error { return decode(m, &response) }
	if err := c.call(ctx, offerSnapshot, receive, encode(request)); err != nil {
		return abcipb.OfferSnapshotResponse_UNKNOWN, err
	}

	result := response.Result
	if result != abcipb.OfferSnapshotResponse_ACCEPT {
		return result, fmt.Errorf("%w: it answers OfferSnapshot with %v; its own log may have the reason", transfer.ErrRejected, result)
	}
	return result, nil
}

// apply calls ApplySnapshotChunk.
func (c *connection) apply(ctx context.Context, request *abcipb.ApplySnapshotChunkRequest, chunk, buffer []byte) (*abcipb.ApplySnapshotChunkResponse, error) {
	var response abcipb.ApplySnapshotChunkResponse
	receive := func(_ int, m message) error { return decode(m, &response) }

	frames := appendChunkHeader(buffer[:0], applyChunk.request, request, appliedChunkField, chunk)
	frames = append(frames, chunk...)
	next := &call{method: applyChunk, frames: frames, count: 1, decode: receive}
	if err := c.send(ctx, next); err != nil {
		return nil, err
	}

	// The answer can arrive before the write has returned, and the caller reuses the buffer.
	select {
	case <-next.sent:
		return &response, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// chunkRefusal is an answer to ApplySnapshotChunk that ends the attempt.
type chunkRefusal struct {
	index  int
	result abcipb.ApplySnapshotChunkResponse_Result
}

func (r chunkRefusal) Error() string {
	return fmt.Sprintf("it answers ApplySnapshotChunk with %v for chunk %d; its own log may have the reason", r.result, r.index)
}
