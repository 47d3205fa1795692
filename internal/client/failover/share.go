package failover

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/refusal"
)

const (
	// gatherStep is how long a request gathers transactions, for each request that is still unanswered. So a lone submission
	// leaves at once, and few requests are open even if commits are slow. Waiting for an answer instead would miss a block.
	gatherStep = 3 * time.Millisecond
	maxGather  = 100 * time.Millisecond
	// maxSharedBytes bounds the transactions of a shared request. It is the default max_tx_bytes, so that the request needs
	// no more of a proxy or of a slow link than a single transaction may.
	maxSharedBytes = 64 << 10
)

func isSharable(tx *block.Tx) bool { return tx.Size() <= maxSharedBytes/2 }

// sharing puts concurrent submissions to one peer into common requests, which cost the network far less. Each submission
// keeps its own tour, and so its retries and time limits.
type sharing struct {
	send              func(ctx context.Context, wait apicall.Wait, txs []*block.Tx) reply
	hasPromptRefusals atomic.Bool // as the peer's last status says; it then takes IDs too

	mu        sync.Mutex                      // guards all below, and the calls of requests
	running   int                             // requests without an answer
	gathering map[apicall.Wait]*sharedRequest // only calls with the same options share a request
}

// sharedRequest is a request for several calls. It ends when the last of them has left.
type sharedRequest struct {
	wait   apicall.Wait
	calls  []*sharedCall // those that have neither left nor got a refusal
	bytes  int
	cancel context.CancelCauseFunc // nil: it is not sent yet
}

func (r *sharedRequest) has(tx *block.Tx) bool {
	return slices.ContainsFunc(r.calls, func(c *sharedCall) bool { return c.tx.ID() == tx.ID() })
}

func (r *sharedRequest) remove(call *sharedCall) {
	r.calls = slices.DeleteFunc(r.calls, func(c *sharedCall) bool { return c == call })
}

type sharedCall struct {
	tx             *block.Tx
	reply          chan reply  // has room for it
	isAcknowledged atomic.Bool // the peer has taken it, and a second request waits for the commit
}

// submit returns the peer's reply to one transaction.
func (s *sharing) submit(ctx context.Context, wait apicall.Wait, tx *block.Tx) reply {
	if ctx.Err() != nil {
		return reply{err: context.Cause(ctx)}
	}
	call := &sharedCall{tx: tx, reply: make(chan reply, 1)}
	request := s.join(call, wait)
	if request == nil {
		defer s.finish()
		return s.send(ctx, wait, []*block.Tx{tx})
	}

	var got reply
	select {
	case got = <-call.reply:
	case <-ctx.Done():
		got = s.leave(request, call, context.Cause(ctx))
	}
	got.isAcknowledged = call.isAcknowledged.Load()
	if ctx.Err() != nil {
		return got
	}

	// A proxy may have refused the request for its size. It or the application may also have failed on another call's payload.
	hasAppFailed := len(got.verdicts) == 1 && got.verdicts[0].GetCode() == string(refusal.AppUnavailable)
	if !isFinal(got.err) && !hasAppFailed {
		return got
	}

	alone := s.send(ctx, wait, []*block.Tx{tx})
	alone.inDoubt = alone.inDoubt || got.inDoubt || hasAppFailed && got.verdicts[0].GetInDoubt()
	return alone
}

// join adds a call to the next request. If it returns nil, the caller sends a request of its own, and then calls finish.
func (s *sharing) join(call *sharedCall, wait apicall.Wait) *sharedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()

	size, r := call.tx.Size(), s.gathering[wait]
	isLone := s.running == 0 && r == nil
	if isLone || !isSharable(call.tx) {
		s.running++
		return nil
	}

	fits := r != nil && r.bytes+size <= maxSharedBytes
	if !fits || r.has(call.tx) { // a peer of 0.6.0 may refuse the second copy in a request, and commit the first
		r = &sharedRequest{wait: wait}
		s.gathering[wait] = r
		time.AfterFunc(min(time.Duration(max(s.running, 1))*gatherStep, maxGather), func() { s.run(r) })
	}
	r.calls = append(r.calls, call)
	r.bytes += size
	return r
}

func (s *sharing) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
}

// run sends a request, and gives each call its part of the reply.
func (s *sharing) run(r *sharedRequest) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)

	s.mu.Lock()
	if s.gathering[r.wait] == r {
		delete(s.gathering, r.wait)
	}
	r.cancel = cancel
	calls := slices.Clone(r.calls)
	s.running++
	s.mu.Unlock()

	wait := r.wait
	wait.PromptRefusals = len(calls) > 1 && s.hasPromptRefusals.Load()
	whole := s.send(ctx, wait, txsOf(calls)) // without transactions it sends nothing
	if wait.PromptRefusals && slices.ContainsFunc(whole.verdicts, isRefusal) {
		calls, whole = s.awaitRest(ctx, r, calls, whole)
	}
	s.finish()

	for i, call := range calls {
		call.reply <- whole.part(i)
	}
}

// awaitRest delivers the refusals of a reply for which the peer has not waited. It submits the other calls' IDs,
// and returns these calls with their reply. No new call joins them, so no further refusal can end their wait.
func (s *sharing) awaitRest(ctx context.Context, r *sharedRequest, calls []*sharedCall, first reply) ([]*sharedCall, reply) {
	var rest []*sharedCall
	var taken []*apipb.TxVerdict
	s.mu.Lock()
	for i, call := range calls {
		if isRefusal(first.verdicts[i]) {
			r.remove(call)
			call.reply <- first.part(i)
			continue
		}
		call.isAcknowledged.Store(true)
		rest = append(rest, call)
		taken = append(taken, first.verdicts[i])
	}
	s.mu.Unlock()

	second := s.send(ctx, apicall.Wait{Time: r.wait.Time, ByID: true}, txsOf(rest))
	second.inDoubt = true
	for i, v := range second.verdicts {
		if isRefusal(v) { // a full peer refuses even what it has
			second.verdicts[i] = taken[i]
		}
	}
	return rest, second
}

func isRefusal(v *apipb.TxVerdict) bool { return v.GetStatus() == apicall.StatusRefused }

func txsOf(calls []*sharedCall) []*block.Tx {
	txs := make([]*block.Tx, len(calls))
	for i, call := range calls {
		txs[i] = call.tx
	}
	return txs
}

// part returns the reply to the transaction with an index.
func (r reply) part(i int) reply {
	if r.err == nil {
		r.verdicts = r.verdicts[i : i+1]
	}
	return r
}

// leave takes a call out of a request, and returns what is known of its transaction.
func (s *sharing) leave(r *sharedRequest, call *sharedCall, cause error) reply {
	s.mu.Lock()
	r.remove(call)
	isSent, isLast := r.cancel != nil, len(r.calls) == 0
	s.mu.Unlock()

	if isSent && isLast {
		r.cancel(cause) // the transport replaces its connection if the cause is silence
		return <-call.reply
	}
	return reply{err: cause, inDoubt: isSent}
}
