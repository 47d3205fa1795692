package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/api/cause"
	"grapevine/internal/app/abci"
	"grapevine/internal/app/results"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
)

const (
	// commitTimeout is how long broadcast_tx_commit waits. It covers a change of the leader.
	commitTimeout = 30 * time.Second
	// maxCheckBytes limits the logs and data of the accepted transactions in one submission.
	maxCheckBytes = 256 << 10
)

// The Cosmos SDK recognizes these two errors by their words.
var errDuplicate = errors.New("tx already exists in cache")

const poolIsFull = "mempool is full"

const raiseTxLimit = "the administrators can raise it, up to 1 MiB, with peer chain propose --set max_tx_bytes=BYTES"

// checks collects the application's results for the transactions of a submission. The node's verdicts have only those of refusals.
type checks struct {
	mu   sync.Mutex
	byID map[block.ID]results.Result
	room int
}

type checksKey struct{}

// Checked receives the application's results for transactions of a submission with a context. It does nothing unless the submission is the gateway's.
func Checked(ctx context.Context, txs []*block.Tx, list []app.Result) {
	c, ok := ctx.Value(checksKey{}).(*checks)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, r := range list {
		if r.Code == 0 {
			kept := results.Bound(r, c.room)
			c.byID[txs[i].ID()], c.room = kept, c.room-len(kept.Log)-len(kept.Data)
		}
	}
}

// submission is what has become of a broadcast's payload.
type submission struct {
	sum   hash
	tx    *block.Tx
	check results.Result
	err   error
}

// broadcast submits the payloads of consecutive calls together, and sends the answers as each does. Every kind of broadcast returns only when
// its transaction is in the pool, which keeps the order of a client's transactions.
func (r *request) broadcast(calls []call, send func(c call, result any, err error) bool) bool {
	waiting, before := r.ctx, r.cfg.Ledger.Tip().Height
	err := r.client.MaySubmit()
	if err == nil && slices.ContainsFunc(calls, func(c call) bool { return c.method == broadcastCommit }) {
		var done func()
		if waiting, done, err = r.client.Wait(r.ctx, commitTimeout); err == nil { // first, since a refused call must have no effect
			defer done()
		}
	}
	list := make([]submission, len(calls))
	if err == nil {
		err = r.submitInTurn(calls, list)
	}
	for i, c := range calls {
		var result any
		s := list[i]
		switch s.err = cmp.Or(err, s.err); {
		case s.err != nil:
		case c.method == broadcastCommit:
			result, s.err = r.awaitResult(waiting, s, before)
		default:
			view := resultView(s.check)
			result = object{"code": s.check.Code, "data": hexOf(s.check.Data), "log": s.check.Log, "codespace": view["codespace"], "hash": hexOf(s.sum[:])}
		}
		if !send(c, result, s.err) {
			return false
		}
	}
	return true
}

// submitInTurn calls submit when it is the request's turn.
func (r *request) submitInTurn(calls []call, list []submission) error {
	bytes := 0
	for _, c := range calls {
		bytes += block.TxOverhead + len(c.tx)
	}

	done, err := r.client.AwaitTurn(bytes)
	if err != nil {
		return r.errorOf(mempool.Verdict{Status: mempool.Refused, Err: err})
	}
	defer done()
	return r.submit(calls, list)
}

// submit submits the payloads of calls, and fills in a submission for each.
func (r *request) submit(calls []call, list []submission) error {
	var txs []*block.Tx
	var submitted []*submission
	seen, tip := map[hash]bool{}, r.cfg.Ledger.Tip().Height
	for i, c := range calls {
		if r.ctx.Err() != nil { // wrap may read a block's results
			return context.Cause(r.ctx)
		}
		s := &list[i]
		s.sum = sha256.Sum256(c.tx)
		switch s.tx = r.wrap(c.tx, s.sum); {
		case len(c.tx) == 0:
			s.err = invalidParams.because("tx is missing or empty")
		case seen[s.sum] || r.cfg.Pool.Has(s.tx.ID()): // a second check could change the application's state for checks
			s.err = errDuplicate
		default:
			txs, submitted, seen[s.sum] = append(txs, s.tx), append(submitted, s), true
		}
	}
	if len(txs) == 0 {
		return nil
	}

	outcomes, err := r.batcher.do(r.ctx, txs)
	if err != nil {
		return fmt.Errorf("submitting: %w", err)
	}
	for i, o := range outcomes {
		s := submitted[i]
		if refused, ok := errors.AsType[*app.Refusal](o.verdict.Err); ok {
			s.check.Result = refused.Result
		} else if o.verdict.Err != nil && cause.Code(block.KindPayload, o.verdict.Err) == refusal.TooLarge {
			s.check.Result = r.tooLarge(s.tx, o.verdict.Err)
		} else {
			s.check, s.err = o.check, r.errorOf(o.verdict)
		}
		if s.err == nil { // a duplicate may be in a pruned block
			r.wrappers.noteBroadcast(s.sum, tip)
		}
	}
	return nil
}

// submitToNode makes one submission.
func (g *Gateway) submitToNode(ctx context.Context, txs []*block.Tx) ([]outcome, error) {
	checked := &checks{byID: map[block.ID]results.Result{}, room: maxCheckBytes}
	verdicts, err := g.cfg.Submit(context.WithValue(ctx, checksKey{}, checked), txs)
	if err != nil {
		return nil, err
	}

	checked.mu.Lock()
	defer checked.mu.Unlock()
	outcomes := make([]outcome, len(txs))
	for i, v := range verdicts {
		outcomes[i] = outcome{v, checked.byID[txs[i].ID()]}
	}
	return outcomes, nil
}

// tooLarge returns the result for a transaction that exceeds a limit. The Cosmos SDK turns CometBFT's error for this into the
// same code, but drops its text.
func (g *Gateway) tooLarge(t *block.Tx, reason error) app.Result {
	const sdkTxTooLarge = 21
	log := "tx too large: " + reason.Error()
	if t.Size() > g.limits().MaxTxBytes {
		log += ": " + raiseTxLimit
	}
	return app.Result{Code: sdkTxTooLarge, Log: log, Details: abci.CodespaceDetails("sdk")}
}

// errorOf returns the error for a verdict that is not the application's.
func (g *Gateway) errorOf(v mempool.Verdict) error {
	switch {
	case v.Status == mempool.Accepted:
		return nil
	case v.Err == nil:
		return errDuplicate
	}
	switch cause.Code(block.KindPayload, v.Err) {
	case refusal.Busy, refusal.PoolFull, refusal.SenderFull:
		return fmt.Errorf("%s: %w", poolIsFull, v.Err)
	case refusal.AppUnavailable:
		if isMerelyBusy := g.cfg.App.Unavailable() == nil; isMerelyBusy {
			return fmt.Errorf("%s: %w", poolIsFull, v.Err)
		}
	case refusal.NotWriter:
		return fmt.Errorf("this gateway's key is not among the network's writers: ask the administrators to run peer chain propose --add-writer %s", genesis.PeerID(g.cfg.Key.Public()))
	}
	return v.Err
}

// awaitResult answers broadcast_tx_commit for a transaction that was submitted above a height.
func (r *request) awaitResult(waiting context.Context, s submission, before uint64) (any, error) {
	var result results.Result
	var place ledger.Place
	if s.check.Code == 0 {
		var err error
		if place, result, err = r.execution(waiting, s, before); err != nil {
			return nil, err
		}
	}
	err := r.client.Reserve(r.ctx, resultCost(s.check)+resultCost(result))
	return object{"check_tx": resultView(s.check), "tx_result": resultView(result), "hash": hexOf(s.sum[:]), "height": number(place.Height)}, err
}

// execution waits for the result of an accepted transaction. If a client has sent the same payload to another peer too, that one's
// execution may be the one that counts.
func (r *request) execution(waiting context.Context, s submission, before uint64) (place ledger.Place, result results.Result, err error) {
	if place, err = r.client.Place(waiting, s.tx); err == nil && place.Height > 0 {
		result, err = r.resultAt(waiting, place)
	}
	if err != nil || place.Height > 0 && result.Code == 0 {
		return place, result, err
	}
	if waiting.Err() == nil {
		if e, found, _ := r.lookUp(s.sum); found && e.height > before {
			place = ledger.Place{Height: e.height, Index: e.index}
			result, err = r.resultAt(waiting, place)
		}
	}
	if place.Height > 0 {
		return place, result, err
	}
	if reason := r.cfg.Pool.Dropped(s.tx.ID()); reason != nil {
		return place, result, fmt.Errorf("this peer has dropped tx (%X), which another may still commit: %w", s.sum, reason)
	}
	return place, result, fmt.Errorf("timed out waiting for tx to be included in a block: it may still be, so ask for tx (%X) later", s.sum)
}

// resultAt waits until the application has committed a transaction's block, and returns the result.
func (r *request) resultAt(waiting context.Context, place ledger.Place) (results.Result, error) {
	record, err := r.cfg.App.Results(waiting, place.Height)
	if err != nil {
		return results.Result{}, fmt.Errorf("the transaction is in block %d: %w", place.Height, err)
	}
	result := record.Result(place.Index) // the answer must not hold the whole record
	result.Data, result.Details = bytes.Clone(result.Data), bytes.Clone(result.Details)
	return result, nil
}
