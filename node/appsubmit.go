package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"grapevine/app"
	"grapevine/block"
	"grapevine/dissemination"
	"grapevine/internal/api/gateway"
	"grapevine/internal/app/results"
	"grapevine/internal/text/refusal"
	"grapevine/mempool"
)

const (
	// maxRefusalBytes limits the logs and data of the refusals in one submission.
	maxRefusalBytes = 256 << 10
	// A request is split into batches, called pieces. A piece is full at pieceTxs transactions or pieceBytes bytes.
	pieceTxs   = 256
	pieceBytes = 128 << 10
)

// appSubmission is a request in a network with an application.
type appSubmission struct {
	node     *Node
	intake   dissemination.Intake // a copy of the node's, which calls check
	accepted map[*block.Tx]bool   // by the application
	room     int                  // see maxRefusalBytes
	release  func()               // returns the current piece's part of the client's share
	// overload is the first refusal for lack of capacity, or nil. All later pieces get it too, so that they do not
	// overtake the refused transaction.
	overload *mempool.Verdict
	// fullSenders has the senders that have met their limit in an earlier piece, for the same reason.
	fullSenders map[block.PublicKey]bool
}

// submit is dissemination.Intake.Submit with the application's check. Each piece is admitted, checked and pooled before the next. So a
// request whose checks take long holds little of the admission window. Blocks can also take its first pieces meanwhile,
// which the application would otherwise have to recheck after each commit.
func (n *Node) submit(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	load := n.pressure.load()
	involvesApp := n.app != nil || load.isLimited || load.isOverloaded
	if !involvesApp {
		return n.intake.Submit(ctx, txs)
	}

	s := &appSubmission{node: n, intake: *n.intake, accepted: map[*block.Tx]bool{}, room: maxRefusalBytes}
	s.fullSenders = map[block.PublicKey]bool{}
	s.intake.CheckBatch = s.check
	if n.app == nil {
		s.intake.CheckBatch = s.checkLoad
	}

	all := make([]mempool.Verdict, len(txs))
	for _, p := range pieces(txs) {
		verdicts, err := s.submitPiece(ctx, p)
		if err != nil {
			return nil, err
		}
		for k, i := range p.indexes {
			all[i] = verdicts[k]
		}
	}
	return all, nil
}

// submitPiece returns a verdict for each transaction of a piece.
func (s *appSubmission) submitPiece(ctx context.Context, p piece) ([]mempool.Verdict, error) {
	if s.overload != nil {
		return s.refuse(p), nil
	}

	// Only payloads wait for the application.
	if p.txs[0].Kind != block.KindPayload {
		return s.intake.Submit(ctx, p.txs)
	}

	verdicts, err := s.submitPayloads(ctx, p)
	if errors.Is(err, dissemination.ErrBusy) {
		s.overload = &mempool.Verdict{Status: mempool.Refused, Err: err}
		return s.refuse(p), nil
	}
	if i := slices.IndexFunc(verdicts, isOverload); i >= 0 {
		s.overload = new(verdicts[i])
	}
	for i, v := range verdicts {
		if errors.Is(v.Err, mempool.ErrSenderFull) {
			s.fullSenders[p.txs[i].Sender] = true
		}
	}
	return verdicts, err
}

// checkSender refuses a new payload whose sender is in fullSenders. A block may have made room since.
func (s *appSubmission) checkSender(t *block.Tx) error {
	if !s.fullSenders[t.Sender] || s.node.pool.Has(t.ID()) || s.node.isCommitted(t) {
		return nil
	}
	return fmt.Errorf("transaction %s: %w: an earlier one of this request was refused; try again after the next blocks", t.ID().Short(), mempool.ErrSenderFull)
}

// submitPayloads submits a piece within the orderers' allowance and the client's share.
func (s *appSubmission) submitPayloads(ctx context.Context, p piece) (verdicts []mempool.Verdict, err error) {
	n := s.node
	spent, err := n.pressure.awaitBudget(ctx, len(p.txs))
	defer func() { n.pressure.settle(spent, verdicts) }()
	if err != nil {
		return nil, err
	}

	s.release, err = n.shares.acquire(ctx, p.bytes)
	if err != nil {
		return nil, err
	}

	verdicts, err = s.intake.Submit(ctx, p.txs)
	s.release() // in case Submit has not called check
	n.reportRefusals(p.txs, verdicts, func(t *block.Tx) bool { return s.accepted[t] })
	return verdicts, err
}

// refuse returns the verdicts of a piece after an overload. A committed transaction is still reported as such.
func (s *appSubmission) refuse(p piece) []mempool.Verdict {
	verdicts := make([]mempool.Verdict, len(p.txs))
	for i, t := range p.txs {
		if s.node.isCommitted(t) {
			verdicts[i] = mempool.Verdict{Status: mempool.Committed}
		} else {
			verdicts[i] = *s.overload
		}
	}
	return verdicts
}

// checkLoad is check for a node without an application. It too refuses payloads while the orderers' applications are
// overloaded.
func (s *appSubmission) checkLoad(_ context.Context, payloads []*block.Tx) []error {
	s.release()
	if s.node.pressure.load().isOverloaded {
		return slices.Repeat([]error{errAppsOverloaded}, len(payloads))
	}

	errs := make([]error, len(payloads))
	for i, t := range payloads {
		errs[i] = s.checkSender(t)
	}
	return errs
}

// piece is a part of a request. It has either only payloads, or none.
type piece struct {
	txs     []*block.Tx
	indexes []int // in the request
	bytes   int
}

// pieces divides a request. All changes and markers go into the first piece: to look a refused change up reads the whole
// index, and Intake does that only once for each call.
func pieces(txs []*block.Tx) []piece {
	list := make([]piece, 2) // one for the other kinds, and the first one for payloads
	for i, t := range txs {
		p := &list[len(list)-1]
		if t.Kind != block.KindPayload {
			p = &list[0]
		} else if len(p.txs) == pieceTxs || p.bytes >= pieceBytes {
			list = append(list, piece{})
			p = &list[len(list)-1]
		}

		p.txs = append(p.txs, t)
		p.indexes = append(p.indexes, i)
		p.bytes += t.Size()
	}
	return slices.DeleteFunc(list, func(p piece) bool { return len(p.txs) == 0 })
}

// isOverload reports whether a transaction is refused because this peer cannot take any now.
func isOverload(v mempool.Verdict) bool {
	return errors.Is(v.Err, dissemination.ErrBusy) ||
		errors.Is(v.Err, mempool.ErrFull) ||
		refusal.Given(v.Err) == refusal.AppUnavailable
}

// isCommitted reports whether the ledger has a transaction. If it cannot be read, the pool reports that.
func (n *Node) isCommitted(t *block.Tx) bool {
	committed, err := n.ledger.Committed(t)
	return committed && err == nil
}

// check is dissemination.Intake.CheckBatch. The application gets only transactions that the pool would add, since it may count those that
// it accepts.
func (s *appSubmission) check(ctx context.Context, all []*block.Tx) []error {
	defer s.release() // the journal's sync need not hold up the client's other requests
	n := s.node

	errs := n.pool.Admits(all)
	var txs []*block.Tx
	var indexes []int                             // in all
	firstCopy := make(map[block.ID]int, len(all)) // a shared request may have a transaction twice
	for i, t := range all {
		if _, isRepeated := firstCopy[t.ID()]; isRepeated {
			continue
		}
		firstCopy[t.ID()] = i

		errs[i] = cmp.Or(errs[i], s.checkSender(t))
		_, isResubmitted, _ := n.pool.Arrived(t.ID()) // a client of this node has submitted it before
		if errs[i] == nil && !isResubmitted && !n.isCommitted(t) {
			txs = append(txs, t)
			indexes = append(indexes, i)
		}
	}

	list, err := n.checkInApp(ctx, txs)
	gateway.Checked(ctx, txs, list)

	for k, i := range indexes {
		switch {
		case k >= len(list): // the application has not checked it
			errs[i] = err
		case list[k].Code != 0:
			r := results.Bound(list[k], s.room).Result
			errs[i] = &app.Refusal{Result: r}
			s.room -= len(r.Log) + len(r.Data)
		default:
			s.accepted[txs[k]] = true
		}
	}

	for i, t := range all {
		errs[i] = errs[firstCopy[t.ID()]]
	}
	return errs
}

// checkInApp returns the application's results for the first transactions, and the refusal of the others.
func (n *Node) checkInApp(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	if err := n.awaitsFirstBlock(); err != nil {
		return nil, refusal.With(refusal.AppUnavailable, err)
	}
	if n.pressure.load().isOverloaded {
		return nil, errAppsOverloaded
	}
	list, err := n.app.Check(ctx, txs)
	return list, refusal.With(refusal.AppUnavailable, err)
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
		if !isAccepted(t) {
			continue
		}
		isRefused := verdicts == nil || verdicts[i].Status == mempool.Refused // nil: the whole submission has failed
		if isRefused && !n.pool.Has(t.ID()) {
			n.app.NotPooled(t)
		}
	}
}
