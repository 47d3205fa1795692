package api

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/internal/text/auditlog"
	"grapevine/ledger"
)

// PruneLedger implements apipbconnect.NodeHandler.
func (n *node) PruneLedger(ctx context.Context, req *connect.Request[apipb.PruneLedgerRequest]) (_ *connect.Response[apipb.PruneLedgerResponse], err error) {
	ctx = auditlog.WithNotes(ctx)
	var deleted uint64
	defer func() { n.accessLog.operation(ctx, &err, "keep", clipped(req.Msg.Keep), "deleted_blocks", deleted) }()
	if n.cfg.Prune == nil {
		return nil, refused(errors.New("this node deletes no blocks"))
	}
	keep, err := ledger.ParseKeep(req.Msg.Keep)
	if err != nil {
		return nil, invalid("keep: %w", err)
	}

	oldBase := n.cfg.Ledger.Base()
	before := n.cfg.Ledger.DiskBytes()
	err = n.cfg.Prune(keep)
	deleted = max(n.cfg.Ledger.Base(), oldBase) - oldBase
	if err != nil {
		auditlog.Note(ctx, auditlog.Unknown) // it may have deleted some files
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
