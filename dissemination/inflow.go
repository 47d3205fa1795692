package dissemination

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/internal/dissemination/txslice"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// inflow verifies the transactions that other peers send, and adds them to the pool.
type inflow struct {
	*env
	view      *chainView
	publisher *publisher

	pushed             *pushedTxs
	batchIsReady       chan struct{} // wakes joinSlices
	staleGossipLimit   *rateLimit    // limits gossip without new transactions; a peer that exceeds it is ignored for a while
	stalePushLimit     *rateLimit    // the same for pushed transactions that are not second-hand
	ignoredGossipLimit *rateLimit    // limits gossip from ignored peers; a peer that exceeds it is charged
	relayLimit         *rateLimit    // limits the gossip that this peer relays, by sender; the sum has the key Config.Self

	isFetching atomic.Bool // a block may lack transactions that are on their way to the pool

	censor     atomic.Pointer[func(*block.Tx) bool] // nil outside tests: see intercept.Hooks
	watchedTxs atomic.Pointer[map[block.ID]bool]    // transactions to report when they enter the pool; nil: none
}

func newInflow(e *env, view *chainView, p *publisher) *inflow {
	return &inflow{
		env: e, view: view, publisher: p, pushed: newPushedTxs(e.done), batchIsReady: make(chan struct{}, 1),
		staleGossipLimit: newRateLimit(laneBurst, e.done), stalePushLimit: newRateLimit(laneBurst, e.done),
		ignoredGossipLimit: newRateLimit(ignoredGossipBurst, e.done), relayLimit: newRateLimit(laneBurst, e.done),
	}
}

// onPushed queues pushed or routed transactions, behind the sliced ones of their sender.
func (f *inflow) onPushed(from wire.PeerID, m *message.Txs) {
	var isHeld bool
	f.publisher.with(func(c *txroute.Core, _ time.Time) { isHeld = c.Hold(from, m) })
	if !isHeld {
		f.queue(pushedBy(from, m))
	}
}

func pushedBy(from wire.PeerID, m *message.Txs) *receivedTxs {
	return &receivedTxs{from: from, txs: m.Txs, orderers: m.Orderers, isSecondHand: txroute.IsExcess(m.Orderers)}
}

// queue queues transactions for the pool, unless their sender is being ignored.
func (f *inflow) queue(r *receivedTxs) {
	if !f.staleLimit(r).exceeded(r.from) {
		f.pushed.add(r)
	}
}

// Validate is the validator of the GossipSub topic. It adds a batch of transactions to the pool. The batch is relayed
// only if at least one transaction is new, and all of them may be in the next block. Reconciliation spreads the
// transactions of other batches.
func (d *Driver) Validate(_ context.Context, from wire.PeerID, data []byte) p2p.Verdict {
	return d.inflow.onGossip(from, data)
}

func (f *inflow) onGossip(from wire.PeerID, data []byte) p2p.Verdict {
	if f.staleGossipLimit.exceeded(from) {
		// A neighbour that keeps sending is charged, since GossipSub keeps the ID of each message in memory for minutes.
		f.ignoredGossipLimit.spend(from, ignoredGossipInterval)
		if f.ignoredGossipLimit.exceeded(from) {
			f.cfg.Host.Charge(from, p2p.Flooding, "gossip that contains nothing new")
		}
		return p2p.VerdictIgnore
	}
	m, err := message.Decoder{Limits: f.limits()}.Decode(wire.Txs, data)
	batch, ok := m.(*message.Txs)
	if err == nil && !ok {
		err = fmt.Errorf("%w: not a batch of transactions", wire.ErrMalformed)
	}
	if err != nil {
		f.charge(from, err)
		return p2p.VerdictReject
	}
	f.metrics.message("gossip", "in", len(data))
	received := &receivedTxs{from: from, txs: batch.Txs, isSecondHand: true}
	f.addPushedTxs(received)
	switch {
	case received.err != nil:
		f.charge(from, received.err)
		return p2p.VerdictReject
	case received.added == 0 || received.unverified > 0 || !isPlain(batch, data):
		return p2p.VerdictIgnore
	case f.relayLimit.exceeded(from) || f.relayLimit.exceeded(f.cfg.Self):
		return p2p.VerdictIgnore
	}
	f.relayLimit.spend(from, senderRelayInterval)
	f.relayLimit.spend(f.cfg.Self, relayInterval)
	return p2p.VerdictAccept
}

// isPlain reports whether the encoding of a batch has only the fields that all releases know. GossipSub relays
// a message unchanged, and an older peer would penalize the relay.
func isPlain(batch *message.Txs, encoded []byte) bool {
	return wire.FramedSize(len(encoded)) == message.Size(&message.Txs{Txs: batch.Txs, Pushed: batch.Pushed})
}

// addPushedTxs adds transactions that neighbours have pushed or gossiped.
func (f *inflow) addPushedTxs(batches ...*receivedTxs) {
	f.addTxs(batches...)
	f.publisher.with(func(c *txroute.Core, now time.Time) {
		for _, b := range batches {
			if len(b.orderers) > 0 {
				b.forwarded = c.OnRouted(now, b.from, b.orderers, b.valid)
			} else if b.sliced != nil {
				c.Pooled(*b.sliced, b.accepted)
			}
		}
	})
	for _, b := range batches {
		f.countPushed(b)
	}
}

// countPushed records the result of a batch that a neighbour has pushed or gossiped. A neighbour that keeps sending batches
// without new transactions, or transactions that are verified in vain, is ignored for a while. It is not penalized, since an honest
// neighbour may send its batches late, and does not know that the pool is full.
func (f *inflow) countPushed(b *receivedTxs) {
	if wasted := b.wasted - b.forwarded; wasted > 0 { // a relay forwards what its full pool refuses
		f.staleLimit(b).spend(b.from, time.Duration(wasted)*signatureCost)
	}
	if b.added > 0 {
		f.preferFromReader(b.from)
	} else if b.forwarded == 0 || b.wasted == 0 {
		f.staleLimit(b).spend(b.from, staleGossipCost+time.Duration(sizeOf(b.txs))*time.Second/bytesPerSec)
	}
}

// staleLimit returns the limit for a batch. What a neighbour passes on for others must not get its own transactions ignored.
func (f *inflow) staleLimit(b *receivedTxs) *rateLimit {
	if b.isSecondHand {
		return f.staleGossipLimit
	}
	return f.stalePushLimit
}

// receivedTxs has transactions that a neighbour has sent, and the result of adding them to the pool.
type receivedTxs struct {
	from     wire.PeerID
	txs      []*block.Tx
	orderers []uint64       // see message.Txs
	sliced   *txslice.Batch // nil: they have come in one message

	isSecondHand bool // see mempool.Batch

	forwarded int // number of routed transactions that this peer forwards

	// The results of addTxs.
	valid      []*block.Tx // of routed transactions: those that are verified and not committed, whether or not the pool had room
	accepted   []*block.Tx // those that were new
	added      int         // number of transactions that were new
	wasted     int         // number of transactions that were verified, and not added
	unverified int         // number of transactions that were refused without verification, and so must not be relayed
	err        error       // the errors of invalid signatures; no honest peer relays an invalid signature
}

// addTxs adds transactions from other peers to the pool, unless their signatures are invalid. It verifies all signatures together.
func (f *inflow) addTxs(batches ...*receivedTxs) {
	state := f.cfg.Ledger.State()
	rules, censor := state.Rules(), f.censor.Load()
	eligible := make([]mempool.Batch, len(batches))
	for i, b := range batches {
		eligible[i] = mempool.Batch{From: string(b.from), Txs: make([]*block.Tx, 0, len(b.txs)), SecondHand: b.isSecondHand, Broadcast: !b.isSecondHand && len(b.orderers) == 0, Routed: len(b.orderers) > 0}
		for _, t := range b.txs {
			if rules.CheckTx(t, state.Tip.Height+1) == nil && f.view.checkUncommitted(t) == nil && (censor == nil || !(*censor)(t)) {
				eligible[i].Txs = append(eligible[i].Txs, t)
			}
		}
		b.unverified = len(b.txs) - len(eligible[i].Txs)
	}
	var verified, added []*block.Tx // in the order of the batches
	invalid := map[*block.Tx]error{}
	verdicts := f.cfg.Pool.OfferBatches(time.Now(), eligible, func(unknown []*block.Tx) []error {
		verified = unknown
		errs := rules.VerifyTxs(unknown)
		for i, err := range errs {
			if err != nil {
				invalid[unknown[i]] = err
			}
		}
		return errs
	})
	f.prepareCodingIfNeeded()
	for i, b := range batches {
		first := len(added)
		for k, v := range verdicts[i] {
			t := eligible[i].Txs[k]
			isVerified := len(verified) > 0 && verified[0] == t
			if isVerified {
				if verified = verified[1:]; v.Status != mempool.Accepted {
					b.wasted++
				}
			} else if v.Status == mempool.Refused { // the ledger could not be read
				b.unverified++
			}
			if isValid := v.Status == mempool.Duplicate || isVerified && invalid[t] == nil; isValid && len(b.orderers) > 0 && v.Status != mempool.Committed {
				b.valid = append(b.valid, t)
			}
			if v.Status == mempool.Accepted {
				b.added, added = b.added+1, append(added, t)
				f.reportPooled(t)
			} else if err := invalid[t]; err != nil {
				b.err = errors.Join(b.err, err)
			}
		}
		b.accepted = added[first:]
	}
	if len(added) > 0 && f.isFetching.Load() {
		f.tryPost(func(l *loop, now time.Time) { l.matchLate(now, added) })
	}
}
