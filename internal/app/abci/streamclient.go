package abci

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/transfer"
)

// This file is the client's end of an app.Snapshotter.

var errNoSnapshotter = errors.New("it does not implement app.Snapshotter")

// Snapshot implements app.Snapshotter. Each view has its own connection, so one that hangs delays no other.
func (c *Client) Snapshot(ctx context.Context) (_ app.Snapshot, err error) {
	defer c.annotate(&err)
	if c.SnapshotSupport() != transfer.OnRequest {
		return nil, errNoSnapshotter
	}
	conn, err := c.session.Load().openExtra(ctx, c.dial)
	if err != nil {
		return nil, err
	}

	view := remoteView{c, conn}
	if err := conn.call(ctx, listSnapshots, ignore, encode(&abcipb.ListSnapshotsRequest{Capture: true})); err != nil {
		view.Release()
		return nil, err
	}
	return view, nil
}

// remoteView is a view that the application holds until the connection ends.
type remoteView struct {
	client *Client
	conn   *connection
}

// Write implements app.Snapshot.
func (v remoteView) Write(ctx context.Context, w io.Writer) error {
	buffer := newChunkBuffer()
	for index := uint32(0); ; index++ {
		chunk, isLast, err := v.conn.load(ctx, &abcipb.LoadSnapshotChunkRequest{Index: index}, buffer)
		if err != nil {
			v.client.annotate(&err)
			return err
		}
		if _, err := w.Write(chunk); err != nil || isLast {
			return err
		}
	}
}

// Release implements app.Snapshot.
func (v remoteView) Release() { v.conn.end(net.ErrClosed) }

// Restore implements app.Snapshotter. It uses the consensus connection, by which the server knows its node. The next Info opens another.
func (c *Client) Restore(ctx context.Context, r io.Reader) (err error) {
	defer c.annotate(&err)
	if c.SnapshotSupport() != transfer.OnRequest {
		return fmt.Errorf("%w: %w", transfer.ErrRejected, errNoSnapshotter)
	}
	conn := c.session.Load().consensus
	defer conn.end(net.ErrClosed)
	if _, err := conn.offer(ctx, &abcipb.OfferSnapshotRequest{}); err != nil {
		return err
	}

	buffer := newChunkBuffer()
	chunk := bytes.NewBuffer(make([]byte, 0, transfer.ChunkSize+bytes.MinRead))
	for index := 0; ; index++ {
		chunk.Reset()
		// With io.ReadFull, a reader's own io.ErrUnexpectedEOF would look like the end of the stream.
		if _, err := chunk.ReadFrom(io.LimitReader(r, transfer.ChunkSize)); err != nil {
			return err
		}

		request := &abcipb.ApplySnapshotChunkRequest{Index: uint32(index), Last: chunk.Len() < transfer.ChunkSize}
		response, err := conn.apply(ctx, request, chunk.Bytes(), buffer)
		switch {
		case err != nil:
			return err
		case response.Result != abcipb.ApplySnapshotChunkResponse_ACCEPT:
			return chunkRefusal{index, response.Result}
		case request.Last:
			return nil
		}
	}
}
