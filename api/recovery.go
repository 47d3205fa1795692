package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// Recovery is the part of a node by which administrators replace lost orderers. If it has the method FreezeWithCertificate of node.Node,
// the API calls that instead of FreezeOrderer.
type Recovery interface {
	// FreezeOrderer makes this node's orderer sign nothing more in its set. It returns the orderer's signed answer, and the blocks in
	// its log that are not sealed.
	FreezeOrderer(context.Context, *chain.FreezeRequest) (*chain.Frozen, []*block.Block, error)
	// DraftRecovery returns the header of a closing block by an administrator, on top of blocks that are not sealed.
	DraftRecovery(now time.Time, unsealed []*block.Block, change *block.Tx, administrator block.PublicKey) (block.Header, error)
	// Recover appends blocks that the administrators have sealed.
	Recover(context.Context, []chain.Sealed) error
}

// freeze freezes a node's orderer, and returns its answer with a certificate if it has one.
func freeze(ctx context.Context, r Recovery, request *chain.FreezeRequest) (frozen *chain.Frozen, blocks []*block.Block, certificate []byte, err error) {
	if c, ok := r.(interface {
		FreezeWithCertificate(context.Context, *chain.FreezeRequest) (*chain.Frozen, []*block.Block, []byte, error)
	}); ok {
		return c.FreezeWithCertificate(ctx, request)
	}
	frozen, blocks, err = r.FreezeOrderer(ctx, request)
	return frozen, blocks, nil, err
}

var errNoRecovery = errors.New("this node takes no blocks from administrators")

// maxRecoveryBlocks is the maximum number of blocks in a request. An orderer's log has fewer blocks that are not sealed.
const maxRecoveryBlocks = 64

// refused returns an error for a request that the node cannot carry out now.
func refused(err error) error { return connect.NewError(connect.CodeFailedPrecondition, err) }

// FreezeOrderer implements apipbconnect.NodeHandler.
func (n *node) FreezeOrderer(ctx context.Context, req *connect.Request[apipb.FreezeOrdererRequest]) (_ *connect.Response[apipb.FreezeOrdererResponse], err error) {
	ctx, done := n.outlastClient(ctx)
	defer done()
	defer n.accessLog.operation(ctx, &err)
	request, err := chain.DecodeFreezeRequest(req.Msg.Request)
	if err != nil {
		return nil, invalid("%w", err)
	}
	if n.cfg.Recovery == nil {
		return nil, refused(errNoRecovery)
	}
	frozen, blocks, certificate, err := freeze(ctx, n.cfg.Recovery, request)
	noteIfCutOff(ctx, err)
	if err != nil {
		return nil, refused(err)
	}
	res := &apipb.FreezeOrdererResponse{Frozen: frozen.Bytes(), Certificate: certificate}
	for _, b := range blocks {
		res.Blocks = append(res.Blocks, b.Bytes())
	}
	return connect.NewResponse(res), nil
}

// DraftRecovery implements apipbconnect.NodeHandler.
func (n *node) DraftRecovery(_ context.Context, req *connect.Request[apipb.DraftRecoveryRequest]) (*connect.Response[apipb.DraftRecoveryResponse], error) {
	if len(req.Msg.Blocks) > maxRecoveryBlocks {
		return nil, invalid("%d blocks: want at most %d", len(req.Msg.Blocks), maxRecoveryBlocks)
	}
	producer, err := genesis.ParsePeerID(req.Msg.Producer)
	if err != nil {
		return nil, invalid("producer: %w", err)
	}
	tx, err := block.DecodeTx(req.Msg.Tx)
	if err != nil {
		return nil, invalid("tx: %w", err)
	}
	var blocks []*block.Block
	for _, raw := range req.Msg.Blocks {
		b, err := block.Decode(raw)
		if err != nil {
			return nil, invalid("blocks: %w", err)
		}
		blocks = append(blocks, b)
	}
	if n.cfg.Recovery == nil {
		return nil, refused(errNoRecovery)
	}
	tip := n.cfg.Ledger.Tip()
	if parent := tip.ID.String(); parent != req.Msg.Parent {
		return nil, refused(fmt.Errorf("the last block of this node is %s at height %d, and not %.64s", parent, tip.Height, req.Msg.Parent))
	}
	h, err := n.cfg.Recovery.DraftRecovery(time.Now(), blocks, tx, producer)
	if err != nil {
		return nil, refused(err)
	}
	return connect.NewResponse(&apipb.DraftRecoveryResponse{Header: h.Bytes()}), nil
}

// SubmitRecovery implements apipbconnect.NodeHandler.
func (n *node) SubmitRecovery(ctx context.Context, req *connect.Request[apipb.SubmitRecoveryRequest]) (*connect.Response[apipb.SubmitRecoveryResponse], error) {
	if count := len(req.Msg.Blocks); count == 0 || count > maxRecoveryBlocks { // peer chain recover checks its scope in this way
		return nil, invalid("%d blocks: want 1 to %d", count, maxRecoveryBlocks)
	}

	ctx, done := n.outlastClient(ctx)
	defer done()
	heightBefore := n.cfg.Ledger.Tip().Height
	last, err := n.appendRecovery(ctx, req.Msg.Blocks)
	noteIfCutOff(ctx, err)
	if isRepeated := err == nil && last.Height <= heightBefore; !isRepeated { // any client can send blocks that the node has
		n.accessLog.operation(ctx, &err, "blocks", len(req.Msg.Blocks), "height", last.Height, "id", last.ID.String())
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&apipb.SubmitRecoveryResponse{Height: n.cfg.Ledger.Tip().Height}), nil
}

// appendRecovery appends encoded blocks that the administrators have sealed, and returns the last one.
func (n *node) appendRecovery(ctx context.Context, encoded [][]byte) (last block.Tip, _ error) {
	var blocks []chain.Sealed
	for _, raw := range encoded {
		b, seal, err := block.DecodeSealed(raw)
		if err != nil {
			return last, invalid("blocks: %w", err)
		}
		blocks = append(blocks, chain.Sealed{Block: b, Seal: seal})
		last = block.Tip{Height: b.Height, ID: b.ID()}
	}

	if n.cfg.Recovery == nil {
		return last, refused(errNoRecovery)
	}
	if err := n.cfg.Recovery.Recover(ctx, blocks); err != nil {
		return last, refused(err)
	}
	return last, nil
}
