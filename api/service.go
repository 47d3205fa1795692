package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"
	"golang.org/x/time/rate"

	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/api/cause"
	"grapevine/internal/text/auditlog"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
)

// node implements the service's methods.
type node struct {
	cfg        Config
	accessLog  *accessLog
	openStream func(context.Context) (done func(), err error)
	stopping   context.Context // done at shutdown, which ends all streams
	waiting    *limiter        // limits the number of requests that wait for blocks
	proving    *limiter        // limits the number of result proofs that are being made
	scans      *rate.Limiter   // see scanRate
	lastCount  atomic.Int64    // number of members in the last answer, to estimate the memory for the next answer
}

// invalid returns an error for a request that is not valid.
func invalid(format string, args ...any) error {
	return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf(format, args...))
}

// SubmitTxs implements apipbconnect.NodeHandler.
func (n *node) SubmitTxs(ctx context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	raw, err := n.submittedTxs(ctx, req.Msg)
	if err != nil {
		return nil, err
	}

	size := 0
	for _, b := range raw {
		size += len(b)
	}
	switch {
	case len(raw) == 0:
		return nil, invalid("no transactions: give at least one in txs")
	case len(raw) > MaxSubmitTxs:
		return nil, invalid("%d transactions: want at most %d in a request", len(raw), MaxSubmitTxs)
	case size > MaxSubmitBytes:
		return nil, invalid("transactions of %d bytes: want at most %d in a request", size, MaxSubmitBytes)
	}

	// The memory for the answer is reserved first, since a refused request must have no effect.
	if !budgetOf(ctx).body.tryAcquire(int64(len(raw) * verdictCost)) {
		return nil, budgetOf(ctx).busyError("requests")
	}

	// A malformed transaction gets its verdict here, and does not fail the others.
	verdicts := make([]*apipb.TxVerdict, len(raw))
	txs := make([]*block.Tx, 0, len(raw))
	indexes := make([]int, 0, len(raw)) // for each transaction in txs, its index in the request
	for i, b := range raw {
		t, err := block.DecodeTx(b)
		if err != nil {
			verdicts[i] = &apipb.TxVerdict{Status: StatusRefused, Reason: err.Error(), Code: string(refusal.Malformed)}
			continue
		}
		txs = append(txs, t)
		indexes = append(indexes, i)
	}

	if err := n.submitAndWait(ctx, req.Msg, txs, indexes, verdicts); err != nil {
		return nil, err
	}
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: verdicts, Note: n.cfg.Note()}), nil
}

// submitAndWait calls submit, and then waits as the request asks until the transactions are committed.
func (n *node) submitAndWait(ctx context.Context, req *apipb.SubmitTxsRequest, txs []*block.Tx, indexes []int, verdicts []*apipb.TxVerdict) error {
	wait := req.GetWait()
	if wait == 0 {
		return n.submit(ctx, txs, indexes, verdicts)
	}

	// The wait begins before the submission, since a refused request must have no effect.
	waiting, done, err := n.startWait(ctx, wait)
	if err != nil {
		return err
	}
	defer done()

	if err := n.submit(ctx, txs, indexes, verdicts); err != nil {
		return err
	}

	hasRefusal := slices.ContainsFunc(verdicts, func(v *apipb.TxVerdict) bool { return v.Status == StatusRefused })
	if hasRefusal && req.GetPromptRefusals() {
		return nil
	}
	return n.awaitVerdicts(waiting, txs, indexes, verdicts)
}

// submit submits transactions to the node, and stores the verdict on txs[i] in verdicts[indexes[i]].
func (n *node) submit(ctx context.Context, txs []*block.Tx, indexes []int, verdicts []*apipb.TxVerdict) error {
	if len(txs) == 0 {
		return nil
	}

	got, err := n.submitInTurn(ctx, txs)
	if err != nil {
		n.logChangesInDoubt(ctx, txs, err)
	}
	switch {
	case errors.Is(err, mempool.ErrJournal):
		// The failure is temporary: the node recovers without a restart when its disk works again.
		return budgetOf(ctx).retryError(fmt.Errorf("submitting: %w", err))
	case errors.Is(err, ErrStopping):
		return connect.NewError(connect.CodeUnavailable, ErrStopping)
	case err != nil:
		return fmt.Errorf("submitting: %w", err)
	case len(got) != len(txs):
		return connect.NewError(connect.CodeInternal, fmt.Errorf("%d verdicts on %d transactions", len(got), len(txs)))
	}

	for i, v := range got {
		verdicts[indexes[i]] = verdictView(txs[i], v)

		isNew := v.Status == mempool.Accepted || v.Err != nil
		if txs[i].Kind == block.KindConfig && isNew {
			n.accessLog.operation(ctx, &v.Err, "change", txs[i].ID())
		}
	}
	return nil
}

// logChangesInDoubt logs the changes of the rules in a submission that has ended without verdicts. Other peers may have them already.
func (n *node) logChangesInDoubt(ctx context.Context, txs []*block.Tx, err error) {
	wasNotAdmitted := errors.Is(err, ErrStopping) || ctx.Err() != nil && errors.Is(err, context.Cause(ctx))
	if wasNotAdmitted {
		return
	}

	var ids []string
	for _, t := range txs {
		if t.Kind == block.KindConfig {
			ids = append(ids, t.ID().String())
		}
	}
	if len(ids) > 0 { // one line, since nobody has verified them
		n.accessLog.record(ctx, auditlog.Unknown, err, "change", clipped(strings.Join(ids, " ")))
	}
}

// verdictView converts a verdict for the API. Its texts may come from an application, and protobuf requires UTF-8.
func verdictView(t *block.Tx, v mempool.Verdict) *apipb.TxVerdict {
	out := &apipb.TxVerdict{Id: t.ID().String(), Status: v.Status.String()}
	if v.Err == nil {
		return out
	}

	code := cause.Code(t.Kind, v.Err)
	out.Reason = strings.ToValidUTF8(v.Err.Error(), "?")
	out.Code = string(code)
	out.Retry = code.Retry()
	if errors.Is(v.Err, refusal.ErrInDoubt) {
		out.InDoubt = new(true)
	}

	if height, ok := errors.AsType[refusal.UnknownBelow](v.Err); ok {
		out.KnownFrom = uint64(height)
	}
	if r, ok := errors.AsType[*app.Refusal](v.Err); ok {
		out.Result = &apipb.TxResult{Code: r.Code, Log: strings.ToValidUTF8(r.Log, "?"), Data: r.Data}
	}
	return out
}

// GetTx implements apipbconnect.NodeHandler.
func (n *node) GetTx(ctx context.Context, req *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	id, err := n.completeID("transaction", req.Msg.Id, n.cfg.Ledger.TxID)
	if err != nil {
		return nil, err
	}

	// One wait covers both the commit and the application's result.
	waiting := withoutWaiting(ctx)
	if req.Msg.GetWait() != 0 {
		var done func()
		waiting, done, err = n.startWait(ctx, req.Msg.GetWait())
		if err != nil {
			return nil, err
		}
		defer done()
		if err := n.awaitPending(waiting, id); err != nil {
			return nil, err
		}
	}

	res, err := n.findTx(id)
	if err != nil {
		return nil, err
	}
	mayHaveResult := res.Status == StatusCommitted && res.Tx.GetKind() == uint32(block.KindPayload)
	if mayHaveResult {
		res.Result, res.Execution, err = n.findResults(waiting).find(res.Height, res.Index)
		if err != nil {
			return nil, err
		}
	}

	if err := budgetOf(ctx).acquireSoon(ctx, minAnswerCost+10*len(res.Tx.GetRaw())); err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// findTx looks for a transaction in the chain, in the pool, and then in the chain again. The second time is necessary
// because the transaction may have moved from the pool to the chain in the meantime.
func (n *node) findTx(id block.ID) (*apipb.GetTxResponse, error) {
	res, err := n.committedTx(id)
	if !errors.Is(err, ledger.ErrNotFound) {
		return res, err
	}
	if t, ok := n.cfg.Pool.Get(id); ok {
		return &apipb.GetTxResponse{Id: id.String(), Status: StatusPending, Tx: txView(t, true)}, nil
	}

	// The answer names heights that lack the transaction. They are read first, so that the look-up covers all of them.
	from := n.cfg.Ledger.IndexedFrom()
	to := n.cfg.Ledger.Tip().Height
	res, err = n.committedTx(id)
	if !errors.Is(err, ledger.ErrNotFound) {
		return res, err
	}
	from = max(from, n.cfg.Ledger.IndexedFrom()) // a part of the index may have been pruned meanwhile

	res = &apipb.GetTxResponse{Id: id.String(), Status: StatusUnknown, KnownFrom: from, KnownTo: to}
	if from > 1 { // an older block may have it
		res.Status = StatusUndetermined
		res.Reason = refusal.UnknownBelow(from).Error()
	}
	if reason := n.cfg.Pool.Dropped(id); reason != nil {
		res.Reason = reason.Error()
		res.Code = string(cause.Code(block.KindPayload, reason))
	}
	return res, nil
}

// committedTx returns the answer for a transaction in the ledger's index. It lacks the transaction itself if the block
// was pruned.
func (n *node) committedTx(id block.ID) (*apipb.GetTxResponse, error) {
	place, err := n.cfg.Ledger.FindTx(id)
	if err != nil {
		return nil, err
	}
	res := &apipb.GetTxResponse{Id: id.String(), Status: StatusCommitted, Height: place.Height, Index: uint32(place.Index)}

	t, _, err := n.cfg.Ledger.Tx(id)
	if err == nil {
		res.Tx = txView(t, true)
	} else if !errors.Is(err, ledger.ErrNotFound) {
		return nil, err
	}
	return res, nil
}

// GetMembers implements apipbconnect.NodeHandler.
func (n *node) GetMembers(ctx context.Context, _ *connect.Request[apipb.GetMembersRequest]) (*connect.Response[apipb.GetMembersResponse], error) {
	if err := budgetOf(ctx).acquireSoon(ctx, minAnswerCost+int(n.lastCount.Load())*memberCost); err != nil {
		return nil, err
	}

	res := &apipb.GetMembersResponse{Note: n.cfg.Note()}
	members := n.cfg.Members()
	n.lastCount.Store(int64(len(members)))
	for _, m := range members {
		res.Members = append(res.Members, memberView(m))
	}
	return connect.NewResponse(res), nil
}

// GetMember implements apipbconnect.NodeHandler.
func (n *node) GetMember(_ context.Context, req *connect.Request[apipb.GetMemberRequest]) (*connect.Response[apipb.GetMemberResponse], error) {
	res := n.cfg.Member(req.Msg.PeerId)
	if res == nil {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("this node knows no member %.80q", req.Msg.PeerId))
	}
	return connect.NewResponse(res), nil
}

// GetNetwork implements apipbconnect.NodeHandler.
func (n *node) GetNetwork(context.Context, *connect.Request[apipb.GetNetworkRequest]) (*connect.Response[apipb.GetNetworkResponse], error) {
	return connect.NewResponse(n.cfg.Network()), nil
}

// GetStatus implements apipbconnect.NodeHandler.
func (n *node) GetStatus(context.Context, *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	return connect.NewResponse(n.status()), nil
}

func (n *node) status() *apipb.GetStatusResponse {
	state := n.cfg.Ledger.State()
	own := n.cfg.Status()
	tip, rules := state.Tip, state.Rules()
	count, size, _ := n.cfg.Pool.Pending()

	res := &apipb.GetStatusResponse{
		PeerId:     own.PeerID,
		Name:       own.Name,
		Software:   own.Software,
		ChainId:    n.cfg.Genesis.ChainID,
		GenesisId:  rules.Network.String(),
		Height:     tip.Height,
		TipId:      tip.ID.String(),
		Base:       n.cfg.Ledger.Base(),
		Orderer:    cmp.Or(own.Leader, genesis.PeerID(rules.Orderers[0])),
		Neighbours: uint32(own.Neighbours),
		PoolTxs:    uint32(count),
		PoolBytes:  uint64(size),
		Mode:       own.Mode,
		Fanout:     uint32(own.Fanout),
		PullEvery:  int64(own.PullEvery),
		LogGossip:  own.LogGossip,
		Addrs:      own.Addrs,
		Started:    timeView(own.Started),
		Ready:      true,
		Note:       n.cfg.Note(),
		Limits:     limitsView(rules.Limits),

		Ordering:         orderingView(rules),
		OrdererThreshold: uint32(rules.Threshold),
		Leader:           own.Leader,
		Term:             own.Term,
		Bft:              own.BFT,
		Warning:          own.Warning,
		Bottleneck:       own.Bottleneck,
		BlockLimitBytes:  uint64(own.BlockLimit),

		Keep:      n.cfg.Ledger.Keep().String(),
		DiskBytes: n.cfg.Ledger.DiskBytes(),
		Backfill:  own.Backfill,

		MemoryLimitBytes: n.cfg.MemoryLimit,

		PromptRefusals: true,
	}
	for _, o := range own.Orderers {
		res.Orderers = append(res.Orderers, ordererView(o))
	}

	if n.cfg.App != nil {
		res.App = n.cfg.App.Status()
	}
	if own.Halted != nil {
		res.Halted = own.Halted.Error()
	}
	if tip.Height > 0 {
		res.TipTime = nanoView(tip.TimeNano)
	}
	if err := n.cfg.Ready(); err != nil {
		res.Ready, res.Reason = false, err.Error()
	}
	return res
}

func ordererView(o Orderer) *apipb.Orderer {
	return &apipb.Orderer{
		PeerId:       o.PeerID,
		Name:         o.Name,
		Reachable:    o.Reachable,
		State:        o.State,
		Silent:       o.Silent.Nanoseconds(),
		Behind:       o.Behind,
		LastHeard:    o.LastHeard.Nanoseconds(),
		Addr:         o.Addr,
		MissedVotes:  o.MissedVotes,
		NotVoting:    o.NotVoting,
		NotConnected: o.NotConnected,
	}
}
