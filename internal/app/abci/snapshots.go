package abci

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/transfer"
)

// This file has the snapshots of an application without the extension, which chooses their heights and cuts their chunks.

// maxAttempts is how often an application gets one chunk, or begins one snapshot. The bytes are verified, and the same each time.
const maxAttempts = 3

var errRepeatedChunk = fmt.Errorf("again after %d attempts", maxAttempts)

var listedField = fieldNumber(&abcipb.ListSnapshotsResponse{}, "snapshots")

var _ transfer.Remote = (*Client)(nil)

// SnapshotSupport implements transfer.Remote.
func (c *Client) SnapshotSupport() transfer.Support { return transfer.Support(c.support.Load()) }

// snapshotConnection returns the session's connection for snapshots, which it opens or replaces if necessary.
func (c *Client) snapshotConnection(ctx context.Context) (_ *connection, err error) {
	if c.SnapshotSupport() != transfer.OwnHeights {
		return nil, errors.New("it has no snapshots in ABCI's own form")
	}

	s := c.session.Load()
	if s.snapshots == nil || s.snapshots.ctx.Err() != nil {
		s.snapshots, err = s.openExtra(ctx, c.dial)
	}
	return s.snapshots, err
}

// ListSnapshots implements transfer.Remote.
func (c *Client) ListSnapshots(ctx context.Context) (_ []transfer.Listed, err error) {
	defer c.annotate(&err)
	conn, err := c.snapshotConnection(ctx)
	if err != nil {
		return nil, err
	}

	var list []transfer.Listed
	receive := func(_ int, m message) (err error) {
		list, err = decodeList(m)
		return err
	}
	if err := conn.call(ctx, listSnapshots, receive, nil); err != nil {
		return nil, err
	}
	return list, nil
}

// decodeList decodes the response to ListSnapshots. It omits what no application could restore.
func decodeList(m message) (list []transfer.Listed, _ error) {
	for element := range elements(m, listedField) {
		var s abcipb.Snapshot
		if err := decode(element, &s); err != nil {
			return nil, err
		}
		if s.Height == 0 || s.Chunks == 0 {
			continue
		}

		head := binary.BigEndian.AppendUint32(nil, s.Format)
		head = binary.BigEndian.AppendUint32(head, uint32(len(s.Hash)))
		list = append(list, transfer.Listed{Height: s.Height, Chunks: int(s.Chunks), Descriptor: slices.Concat(head, s.Hash, s.Metadata)})
	}
	return list, decodeExcept(m, &abcipb.ListSnapshotsResponse{}, listedField)
}

// snapshotOf returns a snapshot as the application has listed it.
func snapshotOf(l transfer.Listed) (*abcipb.Snapshot, error) {
	var head struct{ Format, HashSize uint32 }
	headSize, err := binary.Decode(l.Descriptor, binary.BigEndian, &head)
	rest := l.Descriptor[headSize:]
	if err != nil || int64(head.HashSize) > int64(len(rest)) {
		return nil, fmt.Errorf("the snapshot at height %d is not from an ABCI application: run the same application as the other peers", l.Height)
	}

	hash, metadata := rest[:head.HashSize], rest[head.HashSize:]
	return &abcipb.Snapshot{Height: l.Height, Format: head.Format, Chunks: uint32(l.Chunks), Hash: hash, Metadata: metadata}, nil
}

// LoadChunk implements transfer.Remote.
func (c *Client) LoadChunk(ctx context.Context, listed transfer.Listed, index int) (_ []byte, err error) {
	defer c.annotate(&err)
	snapshot, err := snapshotOf(listed)
	if err != nil {
		return nil, err
	}
	conn, err := c.snapshotConnection(ctx)
	if err != nil {
		return nil, err
	}

	request := &abcipb.LoadSnapshotChunkRequest{Height: snapshot.Height, Format: snapshot.Format, Index: uint32(index)}
	chunk, _, err := conn.load(ctx, request, nil)
	switch {
	case err != nil:
		return nil, err
	case len(chunk) == 0:
		return nil, fmt.Errorf("it has no chunk %d of its snapshot at height %d: if it has deleted that snapshot, let it keep more", index, listed.Height)
	case len(chunk) > certificate.MaxChunk:
		return nil, fmt.Errorf("chunk %d of its snapshot at height %d has %d bytes: want at most %d", index, listed.Height, len(chunk), certificate.MaxChunk)
	}
	return chunk, nil
}

// Apply implements transfer.Remote.
func (c *Client) Apply(ctx context.Context, listed transfer.Listed, hash []byte, chunks transfer.Chunks) (err error) {
	defer c.annotate(&err)
	if c.memo.HasGenesis { // the Cosmos SDK would write the genesis over the restored state with the next block
		refusal := fmt.Errorf("%w: its process has already got InitChain: "+remedy, transfer.ErrRejected)
		return c.session.Load().refusals.add(scope{}, refusal)
	}
	snapshot, err := snapshotOf(listed)
	if err != nil {
		return fmt.Errorf("%w: %w", transfer.ErrRejected, err)
	}
	conn, err := c.snapshotConnection(ctx)
	if err != nil {
		return err
	}

	request := &abcipb.OfferSnapshotRequest{Snapshot: snapshot, AppHash: hash}
	if err := c.offer(ctx, conn, request); err != nil {
		return err
	}
	if err := c.forgetState(); err != nil {
		return err
	}

	for attempt := 1; ; attempt++ {
		hasAccepted, err := applyAll(ctx, conn, listed.Chunks, chunks)
		refusal, _ := errors.AsType[chunkRefusal](err)
		if refusal.result != abcipb.ApplySnapshotChunkResponse_RETRY_SNAPSHOT || attempt == maxAttempts {
			return c.noteChunkError(snapshot, err, hasAccepted || attempt > 1)
		}
		if err := c.offer(ctx, conn, request); err != nil {
			return fmt.Errorf("after RETRY_SNAPSHOT: %v", err) // not ErrRejected, since it has got chunks
		}
	}
}

// offer offers a snapshot, and remembers a refusal.
func (c *Client) offer(ctx context.Context, conn *connection, request *abcipb.OfferSnapshotRequest) error {
	refusals := &c.session.Load().refusals
	result, err := conn.offer(ctx, request)
	switch {
	case errors.Is(err, errException): // as from an application that lacks the method
		return refusals.add(only(request.Snapshot), fmt.Errorf("%w: %w", transfer.ErrRejected, err))
	case !errors.Is(err, transfer.ErrRejected):
		return err
	case result == abcipb.OfferSnapshotResponse_REJECT, result == abcipb.OfferSnapshotResponse_REJECT_SENDER:
		return refusals.add(only(request.Snapshot), err)
	case result == abcipb.OfferSnapshotResponse_REJECT_FORMAT:
		return refusals.add(formatOf(request.Snapshot), err)
	}
	return refusals.add(scope{}, err) // ABORT, or an unknown result
}

// noteChunkError remembers an error of applyAll if it is the application's answer, and returns it.
func (c *Client) noteChunkError(snapshot *abcipb.Snapshot, err error, mayHoldChunks bool) error {
	refusals := &c.session.Load().refusals
	refusal, isRefusal := errors.AsType[chunkRefusal](err)
	isRejected := refusal.result == abcipb.ApplySnapshotChunkResponse_REJECT_SNAPSHOT
	isRetriedInVain := refusal.result == abcipb.ApplySnapshotChunkResponse_RETRY_SNAPSHOT || errors.Is(err, errRepeatedChunk)
	switch {
	case isRejected && !mayHoldChunks:
		return refusals.add(only(snapshot), fmt.Errorf("%w: %w", transfer.ErrRejected, err))
	case isRejected, isRetriedInVain, errors.Is(err, errException):
		return refusals.add(only(snapshot), err)
	case isRefusal: // ABORT, or an unknown result
		return refusals.add(scope{}, err)
	}
	return err
}

// forgetState drops what the client knows of a state that a snapshot replaces.
func (c *Client) forgetState() error {
	c.isEmpty = false
	c.resets++
	c.checkState.Store(c.resets)
	return c.remember(memo{})
}

// applyAll sends the first chunk that the application lacks, until it has accepted all. It also reports whether it has accepted any.
func applyAll(ctx context.Context, conn *connection, count int, chunks transfer.Chunks) (hasAccepted bool, _ error) {
	accepted, attempts := make([]bool, count), make([]int, count)
	var buffer []byte
	for {
		index := slices.Index(accepted, false)
		if index < 0 {
			return hasAccepted, nil
		}
		if attempts[index] == maxAttempts {
			return hasAccepted, fmt.Errorf("it asks for chunk %d %w; its own log may have the reason", index, errRepeatedChunk)
		}
		attempts[index]++

		chunk, err := chunks(index)
		if err != nil {
			return hasAccepted, err
		}
		buffer = slices.Grow(buffer, len(chunk)+chunkOverhead)
		response, err := conn.apply(ctx, &abcipb.ApplySnapshotChunkRequest{Index: uint32(index)}, chunk, buffer)
		if err != nil {
			return hasAccepted, err
		}

		accepted[index] = response.Result == abcipb.ApplySnapshotChunkResponse_ACCEPT
		hasAccepted = hasAccepted || accepted[index]
		if !accepted[index] && response.Result != abcipb.ApplySnapshotChunkResponse_RETRY {
			return hasAccepted, chunkRefusal{index, response.Result}
		}
		for _, again := range response.RefetchChunks {
			if again < uint32(count) {
				accepted[again] = false
			}
		}
	}
}
