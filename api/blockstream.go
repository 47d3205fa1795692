package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"grapevine/api/apipb"
)

// warningHeader has the warning of a stream of blocks, whose lines have no place for one.
const warningHeader = "Grapevine-Warning"

// blockOutput is where a stream of blocks goes.
type blockOutput struct {
	header http.Header
	start  func() error // sends the header
	beat   func() error // nil: no heartbeats
	send   func(*apipb.WatchBlocksResponse) error
}

// WatchBlocks implements apipbconnect.NodeHandler.
func (n *node) WatchBlocks(ctx context.Context, req *connect.Request[apipb.WatchBlocksRequest], stream *connect.ServerStream[apipb.WatchBlocksResponse]) error {
	return n.FollowBlocks(ctx, connect.NewRequest(&apipb.FollowBlocksRequest{Watch: req.Msg}), stream)
}

// FollowBlocks implements apipbconnect.NodeHandler.
func (n *node) FollowBlocks(ctx context.Context, req *connect.Request[apipb.FollowBlocksRequest], stream *connect.ServerStream[apipb.WatchBlocksResponse]) error {
	start, beat := prepareStream(stream, req.Msg.Watch.GetHeartbeats())
	return n.followBlocks(ctx, req.Msg, blockOutput{stream.ResponseHeader(), start, beat, stream.Send})
}

// blocksPage serves FollowBlocks.
func (s *Server) blocksPage(n *node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, err := blocksRequest(r)
		if err != nil {
			s.refuse(w, r, err)
			return
		}

		streamLines(s, w, r, func(start, beat func() error, sendLine func(proto.Message) error) error {
			send := func(res *apipb.WatchBlocksResponse) error {
				if res.GetEnd() {
					return sendLine(res)
				}
				return sendLine(res.Block)
			}
			return n.followBlocks(r.Context(), req, blockOutput{w.Header(), start, beat, send})
		})
	}
}

func blocksRequest(r *http.Request) (*apipb.FollowBlocksRequest, error) {
	q := r.URL.Query()
	options, optionsErr := queryStreamOptions(r, "from", "txs", "raw", "parent")
	from, fromErr := queryHeight(r, "from")
	raw, rawErr := queryFlag(q, "raw")
	if err := cmp.Or(optionsErr, fromErr, rawErr); err != nil {
		return nil, err
	}

	watch := &apipb.WatchBlocksRequest{From: from, Txs: q.Get("txs"), Raw: raw}
	return &apipb.FollowBlocksRequest{Watch: watch, Options: options, Parent: q.Get("parent")}, nil
}

// followBlocks checks the request, and sends blocks. It returns nil at the end of the requested range, and otherwise the
// reason why the stream has ended.
func (n *node) followBlocks(ctx context.Context, req *apipb.FollowBlocksRequest, out blockOutput) error {
	d, err := parseDetail(req.Watch.GetTxs(), TxsNone, req.Watch.GetRaw())
	if err != nil {
		return err
	}
	cursor, err := n.newStreamCursor(req.Watch.GetFrom(), req.Parent, req.Options)
	if err != nil {
		return err
	}
	if err := cursor.beginInLedger(ctx); err != nil {
		return err
	}
	beginsAtTip := req.Watch.GetFrom() == 0 && !cursor.isRange()

	ctx, done, err := n.startStream(ctx)
	if err != nil {
		return err
	}
	defer done()

	if warning := cursor.warning(); warning != "" {
		out.header.Set(warningHeader, warning)
	}
	if err := out.start(); err != nil {
		return err
	}

	for {
		err := n.sendBlock(ctx, cursor, d, out)
		if errors.Is(err, errEndOfRange) {
			return out.send(&apipb.WatchBlocksResponse{End: new(true)})
		}

		base := n.cfg.Ledger.Base()
		if beginsAtTip && cursor.next < base { // the ledger was empty, and has begun at a snapshot
			cursor.pass(base-1, "")
			continue
		}
		if err := n.streamError(ctx, err); err != nil {
			return err
		}
	}
}

// sendBlock waits for the next block, and sends it. Between two blocks a stream uses no memory of its budget.
func (n *node) sendBlock(ctx context.Context, cursor *streamCursor, d detail, out blockOutput) error {
	h, err := cursor.await(ctx, out.beat)
	if err != nil {
		return err
	}
	if _, err := cursor.reserve(ctx, h, d, out.beat); err != nil {
		return err
	}
	defer budgetOf(ctx).shrinkTo(0)

	b, err := n.block(h.Height, d)
	if err != nil {
		return err
	}
	if cursor.withResults {
		results, hash, err := n.executedResults(ctx, h)
		if err != nil {
			return err
		}
		b.Body = cmp.Or(b.Body, &apipb.Body{})
		b.Body.Results = results
		b.Body.AppHash = new(hex.EncodeToString(hash))
	}

	cursor.pass(h.Height, b.Header.Id)
	return out.send(&apipb.WatchBlocksResponse{Block: b})
}
