package outcomes

import (
	"context"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
)

const (
	// MaxCollections is the number of blocks for which clients can have signatures collected at once.
	MaxCollections = 16

	// pollTimeout is how long the orderers have to answer, which includes connecting and executing the block.
	pollTimeout = 5 * time.Second
	// firstRetry is the first pause before an orderer that is behind or unreachable is asked again. The pause doubles.
	firstRetry = 25 * time.Millisecond
	// certificateLifetime limits the reuse of a certificate, since corrected orderers sign another outcome.
	certificateLifetime = 10 * time.Second
)

// Ask returns an orderer's outcome with its verified signature, as exchange.Peers.Outcome does. The orderer may be this peer.
type Ask func(ctx context.Context, orderer block.PublicKey, height uint64) (certificate.Outcome, block.Signature, error)

// Collector collects the signatures of orderers. It is safe for concurrent use.
type Collector struct {
	ask    Ask
	slots  chan struct{}
	recent cache[question, *collection] // a question names its rules, so a change of the orderers invalidates all

	mu      sync.Mutex
	running map[question]*collection
}

// collection is a poll that clients share. Its other fields are set when done is closed.
type collection struct {
	done chan struct{}
	certified
	err         error
	isAbandoned bool // the client that ran it has left
	ended       time.Time
}

// NewCollector returns a collector.
func NewCollector(ask Ask) *Collector {
	return &Collector{ask: ask, slots: make(chan struct{}, MaxCollections), running: map[question]*collection{}}
}

// certify returns a certificate for a client. The signatures must not be modified.
func (c *Collector) certify(ctx context.Context, q question) (certified, error) {
	for ctx.Err() == nil {
		shared, isNew := c.join(q)
		if isNew {
			c.run(ctx, q, shared)
		}

		select {
		case <-shared.done:
			if !shared.isAbandoned {
				return shared.certified, shared.err
			}
		case <-ctx.Done():
		}
	}
	return certified{}, ctx.Err()
}

// join returns the collection for a question. If that is new, the caller must run it.
func (c *Collector) join(q question) (_ *collection, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if last, ok := c.recent.get(q); ok && time.Since(last.ended) < certificateLifetime {
		return last, false
	}
	if running := c.running[q]; running != nil {
		return running, false
	}
	c.running[q] = &collection{done: make(chan struct{})}
	return c.running[q], true
}

func (c *Collector) run(ctx context.Context, q question, shared *collection) {
	shared.certified, shared.err = c.collect(ctx, q)
	shared.isAbandoned = shared.err != nil && ctx.Err() != nil
	shared.ended = time.Now()

	c.mu.Lock()
	defer c.mu.Unlock()
	if shared.err == nil {
		c.recent.put(q, shared)
	}
	delete(c.running, q)
	close(shared.done)
}

func (c *Collector) collect(ctx context.Context, q question) (certified, error) {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return certified{}, ctx.Err()
	}

	t := c.poll(ctx, q)
	if best, hasQuorum := t.leading(); hasQuorum {
		return best, nil
	}
	return certified{}, t.shortfall()
}

// poll asks all orderers, until a quorum agrees or all have answered or timed out. It uses neither the cache nor a slot.
func (c *Collector) poll(ctx context.Context, q question) *tally {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	answers := make(chan answer, len(q.rules.Orderers))
	for _, orderer := range q.rules.Orderers {
		requests.Go(func() { answers <- c.await(ctx, orderer, q.height) })
	}

	t := &tally{question: q, answers: map[block.PublicKey]answer{}}
	for range q.rules.Orderers {
		t.add(<-answers)
		if _, hasQuorum := t.leading(); hasQuorum {
			break
		}
	}
	return t
}

// await asks an orderer until it is reachable, and has caught up with the block and with the rules that make it an orderer.
func (c *Collector) await(ctx context.Context, orderer block.PublicKey, height uint64) answer {
	last := answer{orderer: orderer, err: errSilent}
	for pause := firstRetry; ; pause *= 2 {
		outcome, signature, err := c.ask(ctx, orderer, height)
		if err != nil && ctx.Err() != nil {
			return last
		}

		last = answer{signedOutcome{outcome, signature}, orderer, err}
		if err == nil || isLasting(err) || !sleep(ctx, pause) {
			return last
		}
	}
}
