package node

import (
	"context"
	"errors"
	"slices"

	"grapevine/app"
	"grapevine/block"
	"grapevine/dissemination"
	"grapevine/internal/gateway"
	"grapevine/internal/refusal"
	"grapevine/internal/results"
	"grapevine/mempool"
)

const (
	// maxRefusalBytes limits the logs and data of the refusals in one submission.
	maxRefusalBytes = 256 << 10
	// A piece has at most pieceTxs transactions, and ends with the one that reaches pieceBytes.
	pieceTxs, pieceBytes = 256, 128 << 10
)

// appSubmission is a request whose transactions the application checks.
type appSubmission struct {
	*Node
	accepted map[*block.Tx]bool // by the application
	room     int                // see maxRefusalBytes
}

// submit is dissemination.Intake.Submit with the application's check. Each piece is admitted, checked and pooled before the next. So a
// request whose checks take long holds little of the admission window, and blocks take what the application would have to check again.
func (n *Node) submit(ctx context.Context, txs []*block.Tx) (all []mempool.Verdict, _ error) {
	if n.app == nil {
		return n.intake.Submit(ctx, txs)
	}
	intake, s := *n.intake, &appSubmission{Node: n, accepted: map[*block.Tx]bool{}, room: maxRefusalBytes}
	intake.CheckBatch = s.check
	for rest := txs; len(rest) > 0; rest = txs[len(all):] {
		piece := firstPiece(rest)
		verdicts, err := intake.Submit(ctx, piece)
		if n.reportRefusals(piece, verdicts, func(t *block.Tx) bool { return s.accepted[t] }); err != nil {
			return nil, err
		}
		all = append(all, verdicts...)
		if i := slices.IndexFunc(verdicts, isOverload); i >= 0 { // later transactions must not overtake it
			for _, t := range txs[len(all):] {
				if all = append(all, verdicts[i]); n.isCommitted(t) {
					all[len(all)-1] = mempool.Verdict{Status: mempool.Committed}
				}
			}
		}
	}
	return all, nil
}

// firstPiece returns the first transactions of a request. One with a change of the rules stays whole, since Intake limits the look-ups of
// changes by the request.
func firstPiece(txs []*block.Tx) []*block.Tx {
	count := 0
	for bytes := 0; count < min(len(txs), pieceTxs) && bytes < pieceBytes; count++ {
		bytes += txs[count].Size()
	}
	if slices.ContainsFunc(txs, func(t *block.Tx) bool { return t.Kind == block.KindConfig }) {
		return txs
	}
	return txs[:count]
}

// isOverload reports whether a transaction is refused because this peer cannot take any now.
func isOverload(v mempool.Verdict) bool {
	return errors.Is(v.Err, dissemination.ErrBusy) || errors.Is(v.Err, mempool.ErrFull) || refusal.Given(v.Err) == refusal.AppUnavailable
}

// isCommitted reports whether the ledger has a transaction. If it cannot be read, the pool reports that.
func (n *Node) isCommitted(t *block.Tx) bool {
	committed, err := n.ledger.Committed(t)
	return committed && err == nil
}

// check is dissemination.Intake.CheckBatch. The application gets only transactions that the pool would add, since it may count those that
// it accepts.
func (s *appSubmission) check(ctx context.Context, all []*block.Tx) []error {
	n := s.Node
	errs := n.pool.Admits(all)
	var txs []*block.Tx
	var indexes []int // in all
	for i, t := range all {
		if _, isLocal, _ := n.pool.Arrived(t.ID()); errs[i] == nil && !isLocal && !n.isCommitted(t) {
			txs, indexes = append(txs, t), append(indexes, i)
		}
	}
	var list []app.Result
	err := n.awaitsFirstBlock()
	if err == nil {
		list, err = n.app.Check(ctx, txs)
	}
	gateway.Checked(ctx, txs, list)
	for k, i := range indexes {
		switch {
		case k >= len(list):
			errs[i] = refusal.With(refusal.AppUnavailable, err)
		case list[k].Code != 0:
			r := results.Bound(list[k], s.room).Result
			errs[i], s.room = &app.Refusal{Result: r}, s.room-len(r.Log)-len(r.Data)
		default:
			s.accepted[txs[k]] = true
		}
	}
	return errs
}

// poolChecked submits transactions that the application has accepted already.
func (n *Node) poolChecked(ctx context.Context, txs []*block.Tx) {
	verdicts, _ := n.intake.Submit(ctx, txs) // no client waits, and the node reports its own failure
	n.reportRefusals(txs, verdicts, func(*block.Tx) bool { return true })
}

// reportRefusals tells the application's runner which accepted transactions of a submission have not reached the pool. One whose acceptance
// the submission has not received may still be on its way there.
func (n *Node) reportRefusals(txs []*block.Tx, verdicts []mempool.Verdict, isAccepted func(*block.Tx) bool) {
	for i, t := range txs {
		if isAccepted(t) && (verdicts == nil || verdicts[i].Status == mempool.Refused || verdicts[i].Status == mempool.Committed) && !n.pool.Has(t.ID()) {
			n.app.NotPooled(t)
		}
	}
}
