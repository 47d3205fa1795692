package dissemination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Receive implements p2p.Handler: it decodes and verifies a message in the goroutine that reads the peer's lane, and
// passes valid messages to the loop.
func (d *Driver) Receive(from wire.PeerID, lane wire.Lane, msg []byte) {
	m, err := message.Decoder{Limits: d.limits()}.Decode(lane, msg)
	if err == nil {
		d.metrics.message(m.Kind(), "in", len(msg))
		d.laneLimits[lane].wait(from, laneCost(m, len(msg)))
		err = d.handle(from, m)
	}
	if err != nil {
		d.charge(from, err)
	}
}

// handle dispatches a message by type.
func (d *Driver) handle(from wire.PeerID, m message.Message) error {
	if d.unadmitted.get(from) != nil {
		return d.handleUnadmitted(from, m)
	}
	switch m := m.(type) {
	case *message.Announce:
		return d.onAnnounce(from, m)
	case *message.Pull:
		if d.laneHasRoom(from, wire.Blocks) { // a neighbour that does not read its answers gets no more
			d.toCore(from, m)
		}
	case *message.Tip, *message.Observe, *message.Arrivals:
		d.toCore(from, m)
	case *message.Evidence:
		return d.onEvidence(from, m)
	case *message.Ordering:
		if d.cfg.OnOrdering != nil {
			return d.cfg.OnOrdering(from, m.Data)
		}
	case *message.Seal:
		return d.onSeal(from, m)
	case *message.Fetch:
		d.onFetch(from, m)
	case *message.FetchReply:
		return d.onFetchReply(from, m)
	case *message.Shards:
		return d.onShards(from, m)
	case *message.GetShards:
		d.onGetShards(from, m)
	case *message.BlockComplete, *message.ShardsAck, *message.Stripes, *message.Graft, *message.MissingShards, *message.AvailableShards:
		d.toCore(from, m)
	case *message.GetRange:
		d.onGetRange(from, m)
	case *message.Chunk:
		return d.onChunk(from, m)
	case *message.Inventory:
		d.onInventory(from, m)
	case *message.Want:
		d.onWant(from, m)
	case *message.Txs:
		return d.onTxs(from, m)
	case *message.Routes: // in the loop, which may not have added the neighbour yet
		d.post(func(l *loop, _ time.Time) {
			l.publisher.with(func(c *txroute.Core, now time.Time) { c.OnRoutes(now, from, m) })
		})
	}
	return nil
}

// onTxs adds pushed, routed or requested transactions to the pool.
func (d *Driver) onTxs(from wire.PeerID, m *message.Txs) error {
	if d.isHandOver(from, m) {
		return d.onHandOver(from, m)
	}
	if !m.Pushed {
		return d.onWantedTxs(from, m.Txs)
	}
	r := &receivedTxs{from: from, txs: m.Txs, orderers: m.Orderers, isSecondHand: txroute.IsExcess(m.Orderers)}
	if !d.staleLimit(r).exceeded(from) {
		d.pushed.add(r)
	}
	return nil
}

// toCore passes a message to the core unchanged.
func (d *Driver) toCore(from wire.PeerID, m message.Message) {
	d.post(func(l *loop, now time.Time) {
		switch m := m.(type) {
		case *message.Graft:
			if m.Expiring == message.AllStripes {
				l.avoidRoute(from)
			}
		case *message.ShardsAck, *message.GetShards, *message.Arrivals: // the core uses the path's latency and bandwidth for these messages
			l.core.SetPath(from, l.cfg.Host.Path(from))
		default:
		}
		l.core.Receive(now, from, m, nil)
		if _, isTip := m.(*message.Tip); isTip {
			l.updatePacing(now)
		}
	})
}

// errUnrequested means that a peer has sent more bytes than this node can have requested.
var errUnrequested = errors.New("more answers than this node has asked for")

// charge lowers a peer's score for an invalid message.
func (d *Driver) charge(from wire.PeerID, err error) {
	o := p2p.Invalid
	switch {
	case errors.Is(err, wire.ErrMalformed):
		o = p2p.Malformed
	case errors.Is(err, errUnrequested):
		o = p2p.Unasked
	}
	d.cfg.Host.Charge(from, o, err.Error())
}

// verifyNew verifies the signatures of the transactions that are not in the pool, and returns their number. Transactions in
// the pool have been verified before.
func (d *Driver) verifyNew(list []*block.Tx) (verified int, err error) {
	var unknown []*block.Tx
	for _, t := range list {
		if !d.cfg.Pool.Has(t.ID()) {
			unknown = append(unknown, t)
		}
	}
	if len(unknown) == 0 {
		return 0, nil
	}
	return len(unknown), errors.Join(sig.VerifyTxs(d.network(), unknown)...)
}

// sizeOf returns the total size of transactions.
func sizeOf(list []*block.Tx) (bytes int) {
	for _, t := range list {
		bytes += t.Size()
	}
	return bytes
}

// Validate is the validator of the GossipSub topic. It adds a batch of transactions to the pool. The batch is relayed
// only if at least one transaction is new, and all of them may be in the next block. Reconciliation spreads the
// transactions of other batches.
func (d *Driver) Validate(_ context.Context, from wire.PeerID, data []byte) p2p.Verdict {
	if d.staleGossipLimit.exceeded(from) {
		d.ignoreGossip(from)
		return p2p.VerdictIgnore
	}
	m, err := message.Decoder{Limits: d.limits()}.Decode(wire.Txs, data)
	batch, ok := m.(*message.Txs)
	if err == nil && !ok {
		err = fmt.Errorf("%w: not a batch of transactions", wire.ErrMalformed)
	}
	if err != nil {
		d.charge(from, err)
		return p2p.VerdictReject
	}
	d.metrics.message("gossip", "in", len(data))
	received := &receivedTxs{from: from, txs: batch.Txs, isSecondHand: true}
	d.addPushedTxs(received)
	switch {
	case received.err != nil:
		d.charge(from, received.err)
		return p2p.VerdictReject
	case received.added == 0 || received.unverified > 0 || !isPlain(batch, data):
		return p2p.VerdictIgnore
	case d.relayLimit.exceeded(from) || d.relayLimit.exceeded(d.cfg.Self):
		return p2p.VerdictIgnore
	}
	d.relayLimit.spend(from, senderRelayInterval)
	d.relayLimit.spend(d.cfg.Self, relayInterval)
	return p2p.VerdictAccept
}

// isPlain reports whether the encoding of a batch has only the fields that all releases know. GossipSub relays
// a message unchanged, and an older peer would penalize the relay.
func isPlain(batch *message.Txs, encoded []byte) bool {
	return wire.FramedSize(len(encoded)) == message.Size(&message.Txs{Txs: batch.Txs, Pushed: batch.Pushed})
}

// ignoreGossip charges a neighbour that keeps sending while its gossip is ignored, since GossipSub keeps the ID of
// each message in memory for minutes.
func (d *Driver) ignoreGossip(from wire.PeerID) {
	d.ignoredGossipLimit.spend(from, ignoredGossipInterval)
	if d.ignoredGossipLimit.exceeded(from) {
		d.cfg.Host.Charge(from, p2p.Flooding, "gossip that contains nothing new")
	}
}

// addPushedTxs adds transactions that neighbours have pushed or gossiped.
func (d *Driver) addPushedTxs(batches ...*receivedTxs) {
	d.addTxs(batches...)
	d.publisher.with(func(c *txroute.Core, now time.Time) {
		for _, b := range batches {
			if len(b.orderers) > 0 {
				b.forwarded = c.OnRouted(now, b.from, b.orderers, b.valid)
			} else if b.added > 0 {
				c.Received(sizeOf(b.txs))
			}
		}
	})
	for _, b := range batches {
		d.countPushed(b)
	}
}

// countPushed records the result of a batch that a neighbour has pushed or gossiped. A neighbour that keeps sending batches
// without new transactions, or transactions that are verified in vain, is ignored for a while. It is not penalized, since an honest
// neighbour may send its batches late, and does not know that the pool is full.
func (d *Driver) countPushed(b *receivedTxs) {
	if wasted := b.wasted - b.forwarded; wasted > 0 { // a relay forwards what its full pool refuses
		d.staleLimit(b).spend(b.from, time.Duration(wasted)*signatureCost)
	}
	if b.added > 0 {
		d.preferFromReader(b.from)
	} else if b.forwarded == 0 || b.wasted == 0 {
		d.staleLimit(b).spend(b.from, staleGossipCost+time.Duration(sizeOf(b.txs))*time.Second/bytesPerSec)
	}
}

// staleLimit returns the limit for a batch. What a neighbour passes on for others must not get its own transactions ignored.
func (d *Driver) staleLimit(b *receivedTxs) *rateLimit {
	if b.isSecondHand {
		return d.staleGossipLimit
	}
	return d.stalePushLimit
}

// receivedTxs has transactions that a neighbour has sent, and the result of adding them to the pool.
type receivedTxs struct {
	from     wire.PeerID
	txs      []*block.Tx
	orderers []uint64 // see message.Txs

	isSecondHand bool // see mempool.Batch

	forwarded int // number of routed transactions that this peer forwards

	// The results of addTxs.
	valid      []*block.Tx // of routed transactions: those that are verified and not committed, whether or not the pool had room
	added      int         // number of transactions that were new
	wasted     int         // number of transactions that were verified, and not added
	unverified int         // number of transactions that were refused without verification, and so must not be relayed
	err        error       // the errors of invalid signatures; no honest peer relays an invalid signature
}

// addTxs adds transactions from other peers to the pool, unless their signatures are invalid. It verifies all signatures together.
func (d *Driver) addTxs(batches ...*receivedTxs) {
	state := d.cfg.Ledger.State()
	rules, censor := state.Rules(), d.censor.Load()
	eligible := make([]mempool.Batch, len(batches))
	for i, b := range batches {
		eligible[i] = mempool.Batch{From: string(b.from), Txs: make([]*block.Tx, 0, len(b.txs)), SecondHand: b.isSecondHand, Broadcast: !b.isSecondHand && len(b.orderers) == 0, Routed: len(b.orderers) > 0}
		for _, t := range b.txs {
			if rules.CheckTx(t, state.Tip.Height+1) == nil && d.checkUncommitted(t) == nil && (censor == nil || !(*censor)(t)) {
				eligible[i].Txs = append(eligible[i].Txs, t)
			}
		}
		b.unverified = len(b.txs) - len(eligible[i].Txs)
	}
	var verified []*block.Tx // in the order of the batches
	invalid := map[*block.Tx]error{}
	verdicts := d.cfg.Pool.OfferBatches(time.Now(), eligible, func(unknown []*block.Tx) []error {
		verified = unknown
		errs := rules.VerifyTxs(unknown)
		for i, err := range errs {
			if err != nil {
				invalid[unknown[i]] = err
			}
		}
		return errs
	})
	d.prepareCodingIfNeeded()
	for i, b := range batches {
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
				b.added++
				d.reportPooled(t)
			} else if err := invalid[t]; err != nil {
				b.err = errors.Join(b.err, err)
			}
		}
	}
}
