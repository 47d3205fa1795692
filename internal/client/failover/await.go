package failover

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/refusal"
)

const (
	// pollInterval is the minimum interval between look-ups. It matters if the node lacks the transaction, or is too old to wait.
	pollInterval = 50 * time.Millisecond
	// resendBatch is how many of the awaited transactions a peer gets at most when it lacks the first of them.
	resendBatch = 1000
)

// Signed is a transaction, and a height that the chain had reached when it was signed; 0 if that is not known. The height counts only
// at nodes of earlier releases, which have no certain verdict. It proves less than a verdict: a recovery may give that block up.
type Signed struct {
	Tx *block.Tx
	At uint64
}

// Reached returns the value of Signed.At for a transaction that is signed after a peer has reported a status. Neither Peers.Height nor
// the height of a halted peer will do: a recovery may have given up these blocks, and the transaction may then be in a lower one.
func Reached(status *apipb.GetStatusResponse) uint64 {
	if status.Halted != "" {
		return 0
	}
	return status.Height
}

// Outcome is what became of a submitted transaction.
type Outcome struct {
	Height uint64 // of its block; 0: it has expired, or is dropped
	Index  uint32
	Result *apipb.TxResult // the application's, if the peer had it at once
	Reason string          // why it is in no block
	// Dropped means that only these peers have given the transaction up. Another peer may still commit it, so its payload must not be
	// signed again.
	Dropped bool
}

// dropped is the failure of a peer that has given a transaction up.
type dropped string

func (d dropped) Error() string { return string(d) }

// Await yields the outcomes of submitted transactions, in their order. An error is the last item. A peer that lacks a transaction gets it
// again. A change of the rules has no expiry height, and ends when the peer no longer has it.
func (p *Peers) Await(ctx context.Context, txs []Signed) iter.Seq2[Outcome, error] {
	return func(yield func(Outcome, error) bool) {
		w := &waiter{tour: p.newTour(), sent: time.Now()}
		batch := awaitBatch{size: resendBatch}
		for rest := txs; len(rest) > 0; rest = rest[1:] {
			outcome, isKnown := batch.next(ctx, w.tour, rest)
			var err error
			if !isKnown {
				outcome, err = w.await(ctx, rest)
			}
			if !yield(outcome, err) || err != nil {
				return
			}
		}
	}
}

// AwaitOne is Await for a single transaction.
func (p *Peers) AwaitOne(ctx context.Context, t Signed) (Outcome, error) {
	return (&waiter{tour: p.newTour(), sent: time.Now()}).await(ctx, []Signed{t})
}

// waiter is the state of one call of Await.
type waiter struct {
	tour    *tour
	sent    time.Time // when the transactions were last submitted
	leftOut int       // how many of the last ones were not submitted then
}

// await returns the outcome of the first transaction.
func (w *waiter) await(ctx context.Context, txs []Signed) (Outcome, error) {
	w.tour.progress()
	for turnEnds := time.Now().Add(turn); ; {
		next := time.Now().Add(pollInterval)
		var outcome *Outcome
		err := w.tour.do(ctx, turn+uploadTime([]*block.Tx{txs[0].Tx}), func(ctx context.Context, node *apicall.Node) (err error) {
			outcome, err = w.ask(ctx, node, txs)
			return err
		})
		if reason, isDropped := errors.AsType[dropped](err); isDropped && ctx.Err() == nil {
			return Outcome{Reason: string(reason), Dropped: true}, nil
		}
		if err == nil && outcome != nil {
			w.tour.peers.observe(outcome.Height)
			return *outcome, nil
		}
		if err == nil {
			err = apicall.Sleep(ctx, time.Until(next))
		}
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%s: %w", txs[0].Tx.ID(), err)
		}
		if err != nil {
			return Outcome{}, err
		}
		if w.tour.progress(); !time.Now().Before(turnEnds) { // the peer may be cut off from the orderers
			w.tour.rotate()
			turnEnds = time.Now().Add(turn)
		}
	}
}

// ask returns the outcome of the first transaction at a node, or nil if there is none yet. A node that does not have the transaction
// proves no expiry: it must have indexed every block in which the transaction is valid.
func (w *waiter) ask(ctx context.Context, node *apicall.Node, txs []Signed) (*Outcome, error) {
	t := txs[0]
	got, err := lookUp(ctx, node, t.Tx.ID())
	switch {
	case err != nil:
		return nil, err
	case got.Status == apicall.StatusCommitted:
		return &Outcome{Height: got.Height, Index: got.Index, Result: got.Result}, nil
	case got.Status == apicall.StatusPending:
		return nil, nil
	case t.Tx.Kind == block.KindConfig:
		return &Outcome{Reason: "in no block, and no longer in the node's pool"}, nil
	case got.KnownTo >= t.Tx.Expiry && (got.Status == apicall.StatusUndetermined || got.KnownFrom > t.At+1):
		return w.pastIndex(ctx, node, t.Tx, got.KnownFrom)
	case got.KnownTo >= t.Tx.Expiry:
		return w.pastExpiry(ctx, t.Tx)
	case got.Code != "":
		return nil, droppedBecause(got.Reason, t.Tx)
	case time.Since(w.sent) >= turn || len(txs) <= w.leftOut:
		return nil, w.resend(ctx, node, txs)
	}
	return nil, nil
}

func droppedBecause(reason string, t *block.Tx) error {
	return final{dropped(fmt.Sprintf("%s; another peer may still have it, up to height %d", reason, t.Expiry))}
}

// resend submits transactions again, since the peer that has accepted them may have failed before it has spread them.
func (w *waiter) resend(ctx context.Context, node *apicall.Node, txs []Signed) error {
	batch := make([]*block.Tx, min(len(txs), resendBatch))
	for i := range batch {
		batch[i] = txs[i].Tx
	}
	batch = batch[:apicall.SubmitBatch(batch)] // the time limit is for one request
	verdicts, err := node.Submit(ctx, 0, batch)
	if err != nil {
		return err
	}
	v := verdicts[0]
	if v.Status == apicall.StatusRefused && !v.Retry && v.Code != string(refusal.Expired) { // the next look-up finds an expiry
		return droppedBecause(v.Reason, batch[0])
	}
	w.sent, w.leftOut = time.Now(), len(txs)-len(batch)
	return nil
}

const expiredReason = "in no block up to its expiry height: submit it again"

// pastExpiry returns the outcome of a transaction that is in no block of a node up to its expiry height. That node may have halted,
// and behind a load balancer another one reports the status. So a verdict must confirm the expiry, since one node decides all of it.
func (w *waiter) pastExpiry(ctx context.Context, t *block.Tx) (*Outcome, error) {
	if !w.tour.peers.alone {
		verdicts, err := w.tour.peers.submitTo(ctx, w.tour.at, apicall.Wait{Time: turn}, []*block.Tx{t})
		if err != nil {
			return nil, err
		}
		switch v := verdicts[0]; {
		case v.Height > 0:
			return &Outcome{Height: v.Height, Index: v.Index, Result: v.Result}, nil
		case v.Status != apicall.StatusRefused || v.Retry:
			return nil, nil
		case v.Code != string(refusal.Expired) && v.Code != "": // releases before 0.4.0 send no codes
			return nil, droppedBecause(v.Reason, t)
		}
	}
	status, err := w.tour.peers.status(ctx, w.tour.at)
	switch {
	case err != nil:
		return nil, err
	case status.Halted != "":
		return nil, final{dropped("the node has halted, and the chain may continue on a branch that has the transaction")}
	}
	return &Outcome{Reason: expiredReason}, nil
}

// pastIndex returns the outcome of a transaction past its expiry height, at a node whose index begins at knownFrom. The node's verdict
// may still be certain, since it knows from which height on the transaction was valid.
func (w *waiter) pastIndex(ctx context.Context, node *apicall.Node, t *block.Tx, knownFrom uint64) (*Outcome, error) {
	switch verdicts, err := w.tour.peers.submitTo(ctx, w.tour.at, apicall.Wait{}, []*block.Tx{t}); {
	case err != nil && !isFinal(err):
		return nil, err
	case err == nil && verdicts[0].Code == string(refusal.Expired):
		return &Outcome{Reason: expiredReason}, nil
	}
	return nil, final{fmt.Errorf("transaction %s may have been committed: at %s it is %w", t.ID(), node.Conn.Addr, refusal.UnknownBelow(knownFrom))}
}

// lookUp looks a transaction up, and waits for a turn while it is pending. Nodes of earlier releases do not report which heights they
// have searched, so lookUp derives these from their status before and after a second look-up.
func lookUp(ctx context.Context, node *apicall.Node, id block.ID) (*apipb.GetTxResponse, error) {
	got, err := node.Tx(ctx, id, turn)
	if err != nil || got.Status != apicall.StatusUnknown || got.KnownFrom > 0 {
		return got, err
	}
	before, err := node.Status(ctx)
	if err != nil {
		return nil, err
	}
	if got, err = node.Tx(ctx, id, 0); err != nil {
		return nil, err
	}
	after, err := node.Status(ctx)
	got.KnownFrom, got.KnownTo = after.GetBase(), before.Height
	return got, err
}
