package failover

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/refusal"
)

const (
	// answerTimeout is how long a peer may take for an answer, beyond what the request asks it to wait. A suspended process keeps its
	// connections open and never answers. The time doubles with each round of time-outs, for large answers on slow links.
	answerTimeout = 5 * time.Second
	// uploadRate is the rate at which a request gets time for its upload, in bytes per second. The system's buffers hide its progress.
	uploadRate = 50_000
	// firstPause and lastPause bound the pause after a round in which every peer has failed. The pause doubles each time.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
)

// final marks the failure of a peer that a retry will not cure.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

// busy marks a refusal that a retry may cure.
type busy struct{ error }

func (b busy) Unwrap() error { return b.error }

// Final marks an error of a function in Do, so that its peer is not asked again.
func Final(err error) error { return final{err} }

// isFinal reports whether a retry at the same peer would fail in the same way.
func isFinal(err error) bool {
	_, marked := errors.AsType[final](err)
	_, isBusy := errors.AsType[busy](err)
	return marked || errors.Is(err, apiconn.ErrTLS) || wasRefused(err) && !isBusy
}

// wasRefused reports whether a node or a proxy has refused a request as such. It does not prove that the request had no effect.
func wasRefused(err error) bool {
	switch connect.CodeOf(err) {
	case connect.CodeInvalidArgument, connect.CodeResourceExhausted: // connect also gives them to answers that it cannot read
		return connect.IsWireError(err)
	case connect.CodeNotFound, connect.CodeFailedPrecondition, connect.CodeUnimplemented, connect.CodeUnauthenticated,
		connect.CodePermissionDenied, connect.CodeOutOfRange:
		return true
	}
	return false
}

// uploadTime returns the time that a request with transactions gets for its upload.
func uploadTime(txs []*block.Tx) time.Duration {
	size := 0
	for _, t := range txs {
		size += t.Size()
	}
	return time.Duration(size/uploadRate) * time.Second
}

// Failure is the error of an operation at which every peer has failed. It has the last error of each, the temporary ones first.
type Failure []error

func (f Failure) Error() string   { return errors.Join(f...).Error() }
func (f Failure) Unwrap() []error { return f }

// NotFound reports whether every peer has answered that it does not have the requested object.
func (f Failure) NotFound() bool {
	return !slices.ContainsFunc(f, func(err error) bool { return connect.CodeOf(err) != connect.CodeNotFound })
}

// OtherChain reports whether every peer has another chain than the one that a stream has read so far.
func (f Failure) OtherChain() bool {
	return !slices.ContainsFunc(f, func(err error) bool { return !strings.Contains(err.Error(), refusal.OtherChain) })
}

// tour is the course of one operation over the peers. It is not safe for concurrent use.
type tour struct {
	peers   *Peers
	at      int           // index of the peer in use; -1 before the first request
	timeout time.Duration // see answerTimeout
	// isCommit means that the successes of the client's other calls renew the patience with an overloaded peer.
	isCommit bool

	// Since the last progress:
	errs     []error // by peer: its last failure
	tried    []bool  // by peer: it has failed in this round
	timedOut bool    // a peer has not answered in this round
	since    time.Time
	pause    time.Duration
}

func (p *Peers) newTour() *tour {
	return &tour{peers: p, at: -1, timeout: answerTimeout, errs: make([]error, len(p.nodes)), tried: make([]bool, len(p.nodes))}
}

// do calls f with one peer after another, until it succeeds or the tour is over. Wait is the time that its request needs in addition.
func (t *tour) do(ctx context.Context, wait time.Duration, f func(context.Context, *apicall.Node) error) error {
	for {
		if err := t.begin(ctx); err != nil {
			return err
		}
		err := t.attempt(ctx, wait, f)
		if err == nil || connect.CodeOf(err) == connect.CodeAborted { // a query that has failed in one replica would harm the others too
			return err
		}
		if err := t.fail(ctx, err); err != nil {
			return err
		}
	}
}

// begin selects the tour's first peer.
func (t *tour) begin(ctx context.Context) error {
	if t.at >= 0 {
		return nil
	}
	if err := t.peers.choose(ctx); err != nil {
		return err
	}
	t.peers.mu.Lock()
	defer t.peers.mu.Unlock()
	t.at = t.peers.current
	return nil
}

// attempt checks the peer's network if necessary, and calls f with a time limit.
func (t *tour) attempt(ctx context.Context, wait time.Duration, f func(context.Context, *apicall.Node) error) error {
	p, node := t.peers, t.peers.nodes[t.at]
	if ctx = p.checking(ctx, t.at, 0); p.alone {
		return f(ctx, node)
	}
	wait += p.Slack
	silent := errkind.Unreachablef("the node at %s %w within %v", node.Conn.Addr, apiconn.ErrSilent, wait+t.timeout)
	// A timer rather than a deadline, which would travel to the node and return as its error.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(wait+t.timeout, func() { cancel(silent) }).Stop()
	p.mu.Lock()
	checked := p.checked[t.at]
	p.mu.Unlock()
	var err error
	if !checked {
		_, err = p.status(ctx, t.at)
	}
	if err == nil {
		err = f(ctx, node)
	}
	if err != nil && context.Cause(ctx) == silent {
		t.timedOut = true
		node.Conn.Close() // also if the answer has begun
		return silent
	}
	return err
}

// progress forgets all failures, and renews the patience.
func (t *tour) progress() {
	clear(t.errs)
	clear(t.tried)
	t.since, t.pause = time.Time{}, 0
}

// fail records the failure of the peer in use, and moves to the next one, after a pause if all have failed. It returns an error if the
// tour is over.
func (t *tour) fail(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		if cause := context.Cause(ctx); len(t.failure()) > 0 {
			return errors.Join(cause, t.failure())
		}
		return context.Cause(ctx)
	}

	isOverloaded := t.isCommit && (retryAfter(err) > 0 || errors.Is(err, errNotExecuted))
	if !isOverloaded {
		t.peers.mu.Lock()
		t.peers.checked[t.at] = false // another node may return at its address
		t.peers.mu.Unlock()
	}
	t.errs[t.at], t.tried[t.at] = err, true
	if t.since.IsZero() {
		t.since = time.Now()
	}
	if isOverloaded {
		t.since = t.peers.window.renew(t.since)
	}

	if !slices.Contains(t.errs, nil) && time.Since(t.since) >= t.peers.patience {
		t.peers.window.dismissOverdue()
		return t.failure()
	}
	if !slices.Contains(t.tried, false) {
		if err := t.nextRound(ctx); err != nil {
			return err
		}
	}
	t.rotate()
	return nil
}

// nextRound pauses, and allows another attempt at each peer whose failure was temporary. It returns an error if the tour is over.
func (t *tour) nextRound(ctx context.Context) error {
	asked := t.peers.patience - time.Since(t.since) // the shortest pause that a peer has asked for
	for i, err := range t.errs {
		if t.tried[i] = isFinal(err); !t.tried[i] {
			asked = min(asked, retryAfter(err))
		}
	}
	if !slices.Contains(t.tried, false) {
		return t.failure()
	}
	if t.timedOut {
		t.timeout, t.timedOut = max(answerTimeout, min(2*t.timeout, t.peers.patience-time.Since(t.since))), false
	}
	isFirstPause := t.pause == 0
	if isFirstPause && t.peers.onOutage != nil {
		t.peers.onOutage(t.failure())
	}
	t.pause = min(max(2*t.pause, firstPause), lastPause)
	if err := apicall.Sleep(ctx, max(t.pause, asked)); err != nil {
		return errors.Join(err, t.failure())
	}
	return nil
}

func (t *tour) failure() Failure {
	var temporary, finals Failure
	for _, err := range t.errs {
		if isFinal(err) {
			finals = append(finals, err)
		} else if err != nil {
			temporary = append(temporary, err)
		}
	}
	return append(temporary, finals...)
}

// rotate moves to the next peer that has not failed in this round, which may be the same one.
func (t *tour) rotate() {
	next := (t.at + 1) % len(t.tried)
	for t.tried[next] && next != t.at {
		next = (next + 1) % len(t.tried)
	}
	t.moveTo(next)
}

// moveTo moves to a peer. Later operations begin there too, unless another tour has already left the old peer.
func (t *tour) moveTo(i int) {
	t.peers.mu.Lock()
	defer t.peers.mu.Unlock()
	if t.peers.current == t.at {
		t.peers.current = i
	}
	t.at = i
}

// retryAfter returns the pause that a node has asked for with an error, or 0.
func retryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*connect.Error](err); ok {
		seconds, _ := strconv.ParseUint(e.Meta().Get("Retry-After"), 10, 16)
		return time.Duration(seconds) * time.Second
	}
	return 0
}
