// Package traffic submits transactions to the peers of a network: the lines of a file, or a load
// at a constant rate. It uses the peers' APIs, or another Deliverer.
//
// This package is for people who test networks or study gossip protocols.
//
//	lines ── Signer ── signed transactions ── Sender ── a random peer's API
//	                                             └── no answer: the same bytes to another peer
//
// A transaction is signed only once, so every peer receives the same bytes. A second submission
// is therefore harmless: the peer answers "duplicate" or "committed", and both mean that the
// network has the transaction. A Log records the acknowledged transactions, for a later check
// that the network lost none of them.
//
// The load is open-loop: each transaction is sent when it is due, even if the network is behind.
// Otherwise a slow network would slow down its own measurement (coordinated omission: Tene, "How
// NOT to Measure Latency").
package traffic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
)

// Peer is a peer that accepts transactions.
type Peer struct {
	Name   string
	Client *api.Client
}

// Sender submits transactions to random peers. If a peer does not answer, it tries another. Its
// fields must not change after the first call; its methods are safe for concurrent use.
type Sender struct {
	Peers []Peer
	// Patience is how long Deliver tries one peer after another before it gives a batch up.
	// Zero means 30 s: a killed peer may be running again by then.
	Patience time.Duration
	// Acknowledged, unless it is nil, receives the IDs of acknowledged transactions. It is
	// called by one goroutine at a time.
	Acknowledged func(ids []block.ID)

	ackMu sync.Mutex
}

const (
	defaultPatience = 30 * time.Second
	// callTimeout is how long one peer may take to answer a batch. A suspended process keeps
	// its connections open and never answers.
	callTimeout = 10 * time.Second
	// firstPause and lastPause bound the pause after a round in which every peer failed. The
	// pause doubles each time.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
)

// Count returns how many peers there are.
func (s *Sender) Count() int { return len(s.Peers) }

func (s *Sender) patience() time.Duration { return cmp.Or(s.Patience, defaultPatience) }

// Outcome is the result of submitting transactions.
type Outcome struct {
	Accepted  int // transactions that were new to the peer
	Duplicate int // transactions that the network already had, from an earlier attempt
	Refused   int // transactions refused permanently
	Retried   int // requests without an answer
	// Lost has the transactions that were refused permanently.
	Lost []*block.Tx
	// Busy has the transactions that were refused temporarily, since a pool was full or the
	// peer was behind. They can be submitted again.
	Busy []*block.Tx
	// Doubtful has the IDs of transactions that were refused after a request without an answer, or while the application
	// was still checking them. A peer may have accepted them, so their payloads must not be signed again.
	Doubtful map[block.ID]bool
	// Reasons has the distinct reasons of refusals, each with one transaction as an example.
	Reasons map[string]*block.Tx
}

// Add adds another outcome to this one.
func (o *Outcome) Add(p Outcome) {
	o.Accepted += p.Accepted
	o.Duplicate += p.Duplicate
	o.Refused += p.Refused
	o.Retried += p.Retried
	o.Lost = append(o.Lost, p.Lost...)
	o.Busy = append(o.Busy, p.Busy...)
	for id := range p.Doubtful {
		o.doubt(id)
	}
	for reason, t := range p.Reasons {
		o.noteReason(reason, t)
	}
}

func (o *Outcome) doubt(id block.ID) {
	if o.Doubtful == nil {
		o.Doubtful = map[block.ID]bool{}
	}
	o.Doubtful[id] = true
}

func (o *Outcome) refusePermanently(txs ...*block.Tx) {
	o.Refused += len(txs)
	o.Lost = append(o.Lost, txs...)
}

// noteReason adds a reason of a refusal, with one refused transaction.
func (o *Outcome) noteReason(reason string, t *block.Tx) {
	if o.Reasons == nil {
		o.Reasons = map[string]*block.Tx{}
	}
	const maxReasons = 10 // some reasons name the transaction, so their number is unbounded
	if len(o.Reasons) < maxReasons {
		o.Reasons[reason] = t
	}
}

// Deliver submits a batch to the peer with index first. If this peer does not answer, Deliver tries the
// others in random order, until one answers or Patience ends.
func (s *Sender) Deliver(ctx context.Context, first int, txs []*block.Tx) (Outcome, error) {
	deadline := time.Now().Add(s.patience())
	var out Outcome
	var last error
	mayBeAccepted := false
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		for _, i := range s.order(first) {
			verdicts, err := s.call(ctx, s.Peers[i], txs)
			if err == nil {
				s.count(&out, txs, verdicts, mayBeAccepted)
				return out, nil
			}
			if ctx.Err() != nil {
				return out, context.Cause(ctx)
			}
			out.Retried++
			mayBeAccepted = mayBeAccepted || len(verdicts) > 0 || failover.MayHaveArrived(err)
			last = fmt.Errorf("%s: %w", s.Peers[i].Name, err)
		}
		if time.Now().Add(pause).After(deadline) {
			return out, fmt.Errorf("no peer took %d transactions within %v; the last: %w", len(txs), s.patience(), last)
		}
		if err := apicall.Sleep(ctx, pause); err != nil {
			return out, err
		}
	}
}

// order returns the peers' indices in random order, but with first at the front.
func (s *Sender) order(first int) []int {
	order := rand.Perm(len(s.Peers))
	at := slices.Index(order, first)
	order[0], order[at] = order[at], order[0]
	return order
}

// call submits a batch to one peer.
func (s *Sender) call(ctx context.Context, p Peer, txs []*block.Tx) ([]*apipb.TxVerdict, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return p.Client.Submit(ctx, txs...)
}

// count adds a peer's verdicts to an outcome, and reports the acknowledged transactions.
// MayBeAccepted means that an earlier request with the transactions may have reached a peer.
func (s *Sender) count(out *Outcome, txs []*block.Tx, verdicts []*apipb.TxVerdict, mayBeAccepted bool) {
	var ids []block.ID
	for i, v := range verdicts {
		switch v.Status {
		case api.StatusAccepted:
			out.Accepted++
			ids = append(ids, txs[i].ID())
		case api.StatusDuplicate, api.StatusCommitted:
			out.Duplicate++
			ids = append(ids, txs[i].ID())
		default:
			out.noteReason(v.Reason, txs[i])
			mayBeElsewhere := mayBeAccepted && v.Code != api.CodeExpired
			if mayBeElsewhere || v.GetInDoubt() {
				out.doubt(txs[i].ID())
			}
			if v.Retry {
				out.Busy = append(out.Busy, txs[i])
			} else {
				out.refusePermanently(txs[i])
			}
		}
	}
	if s.Acknowledged != nil && len(ids) > 0 {
		s.ackMu.Lock()
		defer s.ackMu.Unlock()
		s.Acknowledged(ids)
	}
}

// The number of transactions in each of Spread's requests, and the number of concurrent requests.
// They are large enough to keep several peers busy, and small enough for frequent progress.
const (
	spreadBatch    = 100
	spreadInFlight = 8
)

// Spread submits each transaction to a random peer, or to another when that peer does not answer.
// It returns when all transactions are answered, or when no peer answers for a batch. It calls done
// with the number of transactions answered so far.
func (s *Sender) Spread(ctx context.Context, txs []*block.Tx, done func(answered int)) (Outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var mu sync.Mutex
	var total Outcome
	var requests sync.WaitGroup
	slots := make(chan struct{}, spreadInFlight)
	for _, b := range s.draw(txs) {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		requests.Go(func() {
			defer func() { <-slots }()
			out, err := s.Insist(ctx, b.peer, b.txs)
			if err != nil {
				cancel(err) // only the first call sets the cause
			}
			mu.Lock()
			defer mu.Unlock()
			total.Add(out)
			done(total.Accepted + total.Duplicate + total.Refused)
		})
	}
	requests.Wait()
	return total, context.Cause(ctx)
}

// Insist submits a batch to the peer with index first. It submits temporarily refused transactions
// again, to random peers. It gives up when no transaction was taken for Patience; the rest then
// counts as refused permanently.
func (s *Sender) Insist(ctx context.Context, first int, txs []*block.Tx) (Outcome, error) {
	var total Outcome
	busy, err := failover.Insist(ctx, s.patience(), txs, func(txs []*block.Tx) ([]*block.Tx, error) {
		// The reasons of earlier refusals of these transactions no longer apply.
		maps.DeleteFunc(total.Reasons, func(_ string, t *block.Tx) bool { return slices.Contains(txs, t) })
		out, err := s.Deliver(ctx, first, txs)
		busy := out.Busy
		out.Busy, first = nil, rand.IntN(len(s.Peers))
		total.Add(out)
		return busy, err
	})
	total.refusePermanently(busy...)
	return total, err
}

// batch has transactions for one peer, by its index.
type batch struct {
	peer int
	txs  []*block.Tx
}

// draw assigns each transaction to a random peer, and returns batches of at most spreadBatch transactions.
func (s *Sender) draw(txs []*block.Tx) []batch {
	open := make([][]*block.Tx, len(s.Peers)) // by peer: the transactions of the next batch
	var batches []batch
	for _, t := range txs {
		p := rand.IntN(len(s.Peers))
		open[p] = append(open[p], t)
		if len(open[p]) == spreadBatch {
			batches = append(batches, batch{p, open[p]})
			open[p] = nil
		}
	}
	for p, rest := range open {
		if len(rest) > 0 {
			batches = append(batches, batch{p, rest})
		}
	}
	return batches
}

const (
	// statusTimeout is how long one peer may take to return its status.
	statusTimeout = 3 * time.Second
	// followEvery is how often Follow updates the expiry. The height grows by far less than a
	// transaction's lifetime in between.
	followEvery = time.Second
)

// Status returns the status of the first peer that answers.
func (s *Sender) Status(ctx context.Context) (*apipb.GetStatusResponse, error) {
	var errs []error
	for _, p := range s.Peers {
		ask, cancel := context.WithTimeout(ctx, statusTimeout)
		status, err := p.Client.Status(ask)
		cancel()
		if err == nil {
			return status, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", p.Name, err))
	}
	return nil, errors.Join(errs...)
}

// Follow returns a function for Load.Expiry: it returns the expiry height for transactions that are
// signed now. The expiry starts from the given status and follows the peers' height until ctx ends.
// While no peer answers, it stays constant.
func (s *Sender) Follow(ctx context.Context, from *apipb.GetStatusResponse) func() uint64 {
	var expiry atomic.Uint64
	note := func(status *apipb.GetStatusResponse) {
		expiry.Store(max(expiry.Load(), Expiry(status.Height, status.Limits.GetMaxLifetime())))
	}
	note(from)
	go func() {
		for apicall.Sleep(ctx, followEvery) == nil {
			if status, err := s.Status(ctx); err == nil {
				note(status)
			}
		}
	}()
	return expiry.Load
}

// Settle submits transactions to one node, and repeats those that the node refuses temporarily. It
// gives up when no transaction was taken for the duration of patience. It returns the last verdict on
// each transaction. After an error a verdict may be nil: the node did not answer, and may still have
// taken the transaction.
func Settle(ctx context.Context, node *api.Client, txs []*block.Tx, patience time.Duration) ([]*apipb.TxVerdict, error) {
	peer := failover.One(apicall.Of(node))
	verdicts := make([]*apipb.TxVerdict, len(txs))
	for first := 0; first >= 0; first = slices.Index(verdicts, nil) {
		settled, err := peer.Submit(ctx, txs[first:], apicall.WaitOf(node), patience)
		for i, v := range settled {
			verdicts[first+i] = v.TxVerdict
		}
		if err != nil {
			return verdicts, err
		}
		patience = 0 // what Submit has left out gets one attempt
	}
	return verdicts, nil
}
