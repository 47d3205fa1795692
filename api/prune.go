package api

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/ledger"
)

// PruneLedger implements apipbconnect.NodeHandler.
func (n *node) PruneLedger(ctx context.Context, req *connect.Request[apipb.PruneLedgerRequest]) (_ *connect.Response[apipb.PruneLedgerResponse], err error) {
	defer n.accessLog.operation(ctx, &err, "keep", clipped(req.Msg.Keep))
	if n.cfg.Prune == nil {
		return nil, refused(errors.New("this node deletes no blocks"))
	}
	keep, err := ledger.ParseKeep(req.Msg.Keep)
	if err != nil {
		return nil, invalid("keep: %w", err)
	}

	oldBase := n.cfg.Ledger.Base()
	before := n.cfg.Ledger.DiskBytes()
	if err := n.cfg.Prune(keep); err != nil {
		return nil, err
	}

	now := n.cfg.Ledger.DiskBytes()
	result := &apipb.PruneLedgerResponse{Base: n.cfg.Ledger.Base(), DiskBytes: now, FreedBytes: max(before-now, 0)}
	if result.Base <= oldBase {
		if result.Reason, err = n.cfg.Ledger.WhyKept(keep, time.Now()); err != nil {
			return nil, err
		}
	}
	return connect.NewResponse(result), nil
}
