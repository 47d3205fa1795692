package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
)

// detail describes which parts of a block a request asks for.
type detail struct {
	txs string // TxsNone, TxsIDs or TxsFull
	raw bool   // the canonical encoding of the block
}

func parseDetail(txs, defaultTxs string, raw bool) (detail, error) {
	switch txs {
	case "":
		txs = defaultTxs
	case TxsNone, TxsIDs, TxsFull:
	default:
		return detail{}, invalid("txs is %q: want none, ids or full", txs)
	}
	return detail{txs: txs, raw: raw}, nil
}

// GetBlock implements apipbconnect.NodeHandler.
func (n *node) GetBlock(ctx context.Context, req *connect.Request[apipb.GetBlockRequest]) (*connect.Response[apipb.GetBlockResponse], error) {
	d, err := parseDetail(req.Msg.Txs, TxsIDs, req.Msg.Raw)
	if err != nil {
		return nil, err
	}
	height, err := n.resolveHeight(req.Msg)
	if err != nil {
		return nil, err
	}
	cost, err := n.answerCost(height, d)
	if err != nil {
		return nil, err
	}

	yieldToSubmissions(ctx, cost)
	if err := budgetOf(ctx).acquireSoon(ctx, cost); err != nil {
		return nil, err
	}
	b, err := n.block(height, d)
	if err == nil && req.Msg.GetResults() {
		err = n.addBlockResults(ctx, b)
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&apipb.GetBlockResponse{Block: b}), nil
}

// resolveHeight returns the height of the requested block.
func (n *node) resolveHeight(req *apipb.GetBlockRequest) (uint64, error) {
	tip := n.cfg.Ledger.Tip().Height
	switch {
	case req.Height > 0 && req.Id != "":
		return 0, invalid("height %d and id %q: give one of them", req.Height, req.Id)
	case req.Id != "":
		id, err := n.completeID("block", req.Id, n.cfg.Ledger.BlockID)
		if err != nil {
			return 0, err
		}
		height, err := n.cfg.Ledger.HeightOf(id)
		if errors.Is(err, ledger.ErrNotFound) {
			return 0, n.notInChain("block "+id.String(), fmt.Sprintf("block %s is not in the chain, which ends at height %d", id, tip))
		}
		return height, err
	case req.Height > 0:
		return req.Height, nil
	case tip == 0:
		return 0, connect.NewError(connect.CodeNotFound, errors.New("the chain has no block yet"))
	}
	return tip, nil
}

// completeID parses an ID or the prefix of an ID. It completes a prefix with lookup. The argument what is the kind of the
// ID, for errors.
func (n *node) completeID(what, text string, lookup func(prefix []byte) (block.ID, error)) (block.ID, error) {
	prefix, err := block.ParsePrefix(text)
	if err != nil {
		return block.ID{}, invalid("%s %w", what, err)
	}
	if len(prefix) == len(block.ID{}) {
		return block.ID(prefix), nil
	}
	id, err := lookup(prefix)
	switch {
	case errors.Is(err, ledger.ErrNotFound):
		return id, n.notInChain(what+" "+text, fmt.Sprintf("no %s in the chain has an ID that begins with %s", what, text))
	case errors.Is(err, ledger.ErrAmbiguous):
		return id, invalid("%s %w", what, err)
	}
	return id, err
}

// notInChain returns the error for an ID that is not in the ledger's index. The text certain is used only if the index covers the
// whole chain.
func (n *node) notInChain(what, certain string) error {
	if from := n.cfg.Ledger.IndexedFrom(); from > 1 {
		return connect.NewError(connect.CodeNotFound, fmt.Errorf("%s was not found, and is %w", what, refusal.UnknownBelow(from)))
	}
	return connect.NewError(connect.CodeNotFound, errors.New(certain))
}

// answerCost returns the maximum memory for an answer with a block.
func (n *node) answerCost(height uint64, d detail) (int, error) {
	h, err := n.cfg.Ledger.Header(height)
	if errors.Is(err, ledger.ErrNotFound) {
		return 0, n.notFound(height)
	}
	return blockCost(&h.Header, d), err
}

// block reads those parts of a block that d describes.
func (n *node) block(height uint64, d detail) (*apipb.Block, error) {
	var b *block.Block
	var err error
	if d.txs == TxsNone && !d.raw {
		var h block.SignedHeader
		h, err = n.cfg.Ledger.Header(height)
		b = block.New(h, nil)
	} else {
		b, err = n.cfg.Ledger.Block(height)
	}
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, n.notFound(height)
	}
	if err != nil {
		return nil, err
	}
	v := &apipb.Block{Header: headerView(&b.SignedHeader, b.ID())}
	if d.txs != TxsNone || d.raw {
		var seal *block.Seal
		if d.raw {
			if seal, err = n.cfg.Ledger.Seal(height); err != nil {
				return nil, err
			}
		}
		v.Body = bodyView(b, seal, d)
	}
	if f, ok := n.cfg.Facts(height); ok && f.ID == b.ID() {
		v.Fact = factView(f)
	}
	return v, nil
}

// notFound returns an error with the reason why there is no block at a height.
func (n *node) notFound(height uint64) error {
	base, tip := n.cfg.Ledger.Base(), n.cfg.Ledger.Tip().Height
	if height < base {
		return connect.NewError(connect.CodeNotFound, fmt.Errorf("block %d is no longer held: the lowest is %d", height, base))
	}
	return connect.NewError(connect.CodeNotFound, fmt.Errorf("no block at height %d: the chain ends at %d", height, tip))
}

// startStream counts a stream until done is called, or returns an error if there are too many streams. The returned context
// is also done when the node stops.
func (n *node) startStream(ctx context.Context) (_ context.Context, done func(), err error) {
	release, err := n.openStream(ctx)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	stopAfterFunc := context.AfterFunc(n.stopping, cancel)
	return ctx, func() { stopAfterFunc(); cancel(); release() }, nil
}

// streamError returns the reason why a stream must end now, or nil if it can continue. The argument err is the result of the
// last step of the stream. It is returned only if neither the node is stopping nor ctx is done, since these cause other
// errors.
func (n *node) streamError(ctx context.Context, err error) error {
	if n.stopping.Err() != nil {
		return connect.NewError(connect.CodeUnavailable, ErrStopping)
	}
	return cmp.Or(lostAccess(ctx), ctx.Err(), err)
}
