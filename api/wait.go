package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/text/amount"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
)

const (
	// maxWait is the longest time for which a request may wait for a block. Most proxies give a request up after a
	// minute.
	maxWait = time.Minute
	// maxWaiting is the maximum number of requests that wait for blocks. Each has minAnswerCost bytes of
	// maxSmallAnswers, and they leave half of that to other requests.
	maxWaiting = maxSmallAnswers / minAnswerCost / 2
	// poolCheckInterval is how soon a request notices that the pool has dropped its transaction. A commit ends the wait
	// at once.
	poolCheckInterval = 250 * time.Millisecond
)

// queryWait parses the parameter wait, and returns it in nanoseconds. If the parameter is missing, queryWait returns 0.
func queryWait(r *http.Request) (int64, error) {
	query := r.URL.Query()
	if !query.Has("wait") {
		return 0, nil
	}
	wait, err := amount.ParseDuration(query.Get("wait"))
	if err != nil {
		return 0, invalid("wait is %.40q: want a time with its unit, such as 500ms or 10s", query.Get("wait"))
	}
	return wait.Nanoseconds(), nil
}

// startWait counts a request that may wait for the given nanoseconds, until done is called. The returned context is
// also done after that time, and when the node stops.
func (n *node) startWait(ctx context.Context, nanoseconds int64) (_ context.Context, done func(), err error) {
	wait := time.Duration(nanoseconds)
	if wait < 0 || wait > maxWait {
		return nil, nil, invalid("wait is %v: want 0 to %v; repeat the request to wait longer", wait, maxWait)
	}

	slot := n.waiting.open(budgetOf(ctx).body.address)
	if !slot.tryAcquire(1) {
		slot.release()
		return nil, nil, budgetOf(ctx).busyError("requests that wait for blocks")
	}

	ctx, cancel := context.WithTimeout(ctx, wait)
	stopAfterFunc := context.AfterFunc(n.stopping, cancel)
	done = func() {
		stopAfterFunc()
		cancel()
		slot.release()
	}
	return ctx, done, nil
}

// awaitVerdicts waits for each transaction that was not refused, and updates its verdict, verdicts[indexes[i]], if it
// is committed. It also waits for the application's results. A verdict never becomes a refusal, since another peer may
// still commit a transaction that this one has dropped. It gets a code if the sender has been removed from the writers.
func (n *node) awaitVerdicts(ctx context.Context, txs []*block.Tx, indexes []int, verdicts []*apipb.TxVerdict) error {
	var committedPayloads []*apipb.TxVerdict
	for i, t := range txs {
		v := verdicts[indexes[i]]
		if v.Status == StatusRefused {
			continue
		}

		place, err := n.awaitPlace(ctx, t)
		if err != nil {
			return err
		}
		if place.Height == 0 { // the wait is over, or the pool has dropped the transaction
			if reason := n.cfg.Pool.Dropped(t.ID()); errors.Is(reason, block.ErrNotWriter) {
				v.Code = string(refusal.NotWriter)
				v.Reason = reason.Error()
			}
			continue
		}

		v.Status = StatusCommitted
		v.Height = place.Height
		v.Index = uint32(place.Index)
		if t.Kind == block.KindPayload {
			committedPayloads = append(committedPayloads, v)
		}
	}

	return n.addResults(ctx, committedPayloads)
}

// addResults waits for the application's results of committed payloads, and adds them to their verdicts.
func (n *node) addResults(ctx context.Context, verdicts []*apipb.TxVerdict) error {
	results := n.findResults(ctx)
	for _, v := range verdicts {
		var err error
		v.Result, v.Execution, err = results.find(v.Height, v.Index)
		if connect.CodeOf(err) == connect.CodeUnavailable {
			// There is no memory for this result, but the client still needs its verdicts.
			v.Execution = ExecutionPending
		} else if err != nil {
			return err
		}
	}
	return nil
}

// awaitPlace waits as awaitTx does, and returns the transaction's place. The height is 0 if no block has the
// transaction.
func (n *node) awaitPlace(ctx context.Context, t *block.Tx) (ledger.Place, error) {
	if err := n.awaitTx(ctx, t); err != nil {
		return ledger.Place{}, err
	}

	place, err := n.cfg.Ledger.FindTx(t.ID())
	if errors.Is(err, ledger.ErrNotFound) {
		return ledger.Place{}, nil
	}
	if err != nil {
		return ledger.Place{}, err
	}

	// The index has a block a moment before the tip does, and the client's next request must find the block.
	if err := n.cfg.Ledger.Await(ctx, place.Height, nil); err != nil {
		return ledger.Place{}, nil // the wait has ended first
	}
	return place, nil
}

// awaitTx waits until the ledger has a transaction, the pool no longer has it, or ctx is done. It returns only errors
// of the ledger.
func (n *node) awaitTx(ctx context.Context, t *block.Tx) error {
	for ctx.Err() == nil {
		advanced := n.cfg.Ledger.Advanced() // before the look-ups, so that no commit is missed
		if !n.cfg.Pool.Has(t.ID()) {
			return nil
		}
		if committed, err := n.cfg.Ledger.Committed(t); committed || err != nil {
			return err
		}

		select {
		case <-advanced:
		case <-time.After(poolCheckInterval):
		case <-ctx.Done():
		}
	}
	return nil
}

// awaitPending waits until ctx is done while the pool has the transaction with an ID.
func (n *node) awaitPending(ctx context.Context, id block.ID) (err error) {
	if t, isPending := n.cfg.Pool.Get(id); isPending {
		_, err = n.awaitPlace(ctx, t)
	}
	return err
}
