package dissemination

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// errHeightTaken means that there is already a block at the height: the proposed block or another one.
var errHeightTaken = errors.New("there is a block at this height already")

// errDiscarded means that the loop has discarded a proposed block, like all blocks above the tip, because the rules have changed.
var errDiscarded = errors.New("the block was discarded")

// Propose disseminates a block that this peer has created and signed, and returns when the block is durable in this
// peer's ledger.
func (d *Driver) Propose(ctx context.Context, b *block.Block) error {
	// The ledger commits a change of the rules before the loop applies it, and the loop then discards all uncommitted blocks.
	// A block that was proposed in between has to be proposed again.
	for {
		if err := d.proposeOnce(ctx, b); !errors.Is(err, errDiscarded) {
			return err
		}
	}
}

// proposeOnce is Propose, but returns errDiscarded if the block has to be proposed again.
func (d *Driver) proposeOnce(ctx context.Context, b *block.Block) error {
	done, err := d.startProposal(b)
	if errors.Is(err, errDecided) { // the orderer waits for the ledger, and sees which block is at this height
		return nil
	}
	if err != nil {
		return err
	}

	select {
	case err = <-done:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-d.done:
		return fmt.Errorf("proposing the block at height %d: %w", b.Height, ErrStopped)
	}

	// After a crash of this peer, its neighbours may have sent the block back already.
	if errors.Is(err, errHeightTaken) {
		return d.awaitBlock(ctx, b)
	}
	return err
}

// startProposal checks a block of this peer, and passes it to the loop. The channel receives nil when the block is
// durable, or an error.
func (d *Driver) startProposal(b *block.Block) (<-chan error, error) {
	// Such a block is refused before any peer sees it, since it would halt all of them.
	if lacksHistory(d.cfg.Ledger.State(), &b.Header) {
		return nil, fmt.Errorf("proposing the block at height %d: "+
			"its header lacks the history that this network requires, since block.Draft does not know the chain: "+
			"draft it with Node.Draft, or with chain.State.Draft", b.Height)
	}

	// The block takes its code along, so that the check need not encode it again.
	var coded *codedBlock
	if b.Coding != 0 {
		coded = encodedBlock(b)
		b = block.NewFrom(b.SignedHeader, b.Txs, coded.parts[message.PartBody].code)
	}

	checked, err := d.view.check(b, chain.Verified{Tx: d.inPool})
	if err != nil {
		return nil, fmt.Errorf("proposing the block at height %d: %w", b.Height, err)
	}
	checked = checked.Compact() // frees the code, which is larger than the body

	done := make(chan error, 1)
	d.post(func(l *loop, now time.Time) { l.propose(now, checked, coded, done) })
	return done, nil
}

// lacksHistory reports whether a header should commit to the chain's history, and does not. No history has the root
// zero.
func lacksHistory(s *chain.State, h *block.Header) bool {
	isRequired := h.HasHistory() || (s.Amendable() && h.Height > s.Tip.Height)
	return isRequired && h.History == block.ID{}
}

// awaitBlock waits until the ledger has a block at b's height, and returns an error if that block is not b.
func (d *Driver) awaitBlock(ctx context.Context, b *block.Block) error {
	err := d.cfg.Ledger.Await(ctx, b.Height, d.done)
	switch {
	case err == nil:
		return d.cfg.Ledger.Check(b)
	case ctx.Err() != nil:
		return err
	}
	return fmt.Errorf("waiting for the block at height %d: %w", b.Height, ErrStopped)
}

// propose passes this peer's own block to the core. Done receives nil when the block is durable, or an error.
func (l *loop) propose(now time.Time, checked *chain.Checked, coded *codedBlock, done chan<- error) {
	b := checked.Block
	id := b.ID()
	if l.contradicts(&b.SignedHeader, id) { // another node has this node's key
		done <- l.finality.Halted()
		return
	}

	txs := l.describeProposedTxs(b)
	described := message.Describe(&b.Header)
	admission := l.finality.AdmitOwn(id, &b.Header)
	l.drain(now) // the header may have proven a seal
	if admission == message.Declined || !l.makeRoom(now, &described, true) {
		done <- errHeightTaken
		return
	}

	// Other peers would decline a private block until it is sealed, so only the orderers are offered it.
	var isAdded bool
	if admission == message.Private {
		isAdded = l.core.Offer(now, described, txs)
	} else {
		isAdded = l.core.Propose(now, described, txs)
	}
	if !isAdded {
		done <- errHeightTaken
		return
	}

	// The core knows only IDs and sizes. The table keeps the bytes for the messages that the core has just queued.
	pending := l.blocks.announce(&b.SignedHeader, id, b.List(), coded)
	if coded != nil {
		pending.merkleCap = coded.merkleCap()
		l.repeatedBytes = 0
	}
	copy(pending.txs, b.Txs)
	pending.proposed = done
	l.blocks.addChecked(checked)
	pending.isOthers.Store(false)

	l.finality.Hold(id, &b.Header, admission)
}

// describeProposedTxs returns when and how each transaction of this peer's block has travelled.
// From that the core estimates what other pools lack.
func (l *loop) describeProposedTxs(b *block.Block) []fresh.ProposedTx {
	txs := make([]fresh.ProposedTx, len(b.Txs))
	for i, t := range b.Txs {
		txs[i].Size = t.Size()
		if at, _, ok := l.cfg.Pool.Arrived(t.ID()); ok {
			txs[i].Arrived = at
			txs[i].Pushed = l.cfg.Pool.WasBroadcast(t.ID())
			txs[i].Routed = l.cfg.Pool.WasRouted(t.ID())
		}
	}

	l.publisher.with(func(c *txroute.Core, _ time.Time) {
		for i, t := range b.Txs {
			txs[i].Routed = txs[i].Routed || c.IsRouted(t.ID())
			txs[i].Sliced = c.IsSliced(t.ID())
		}
	})
	return txs
}

// The maximum size and number of blocks that are committed at once. While a peer catches up, the disk then syncs once
// for all of them.
const (
	maxCommitBytes  = 1 << 20
	maxCommitBlocks = 64
)

// nextCommit returns the next blocks to commit. They are all by the same rules. If a halt forbids the first one, or if
// no block waits, it returns none.
func (l *loop) nextCommit() []*chain.Checked {
	bytes := 0
	for i, c := range l.commitQueue {
		if !l.finality.MayAppend(c.Block.Height) {
			return l.commitQueue[:i]
		}

		bytes += int(c.Block.BodySize)
		isFull := i+1 == maxCommitBlocks || bytes >= maxCommitBytes
		if isFull || c.Block.Closing { // other rules apply after a closing block
			return l.commitQueue[:i+1]
		}
	}
	return l.commitQueue
}

// committer is the only part that appends blocks to the ledger. It has a goroutine of its own, so that the loop never
// waits for the disk.
type committer struct {
	*env
	view      *chainView
	blocks    *blockTable
	admission *admission
	publisher *publisher
	joined    chan<- struct{} // see backfiller.joined

	batches   chan []*chain.Checked // consecutive blocks, from the loop
	snapshots chan *snapshotPages   // complete chain summaries to install
	calls     chan func()           // see betweenCommits
}

// run commits blocks until ctx ends or the ledger fails. After a block that is invalid in this chain, the loop sends no
// more blocks until the administrators end the halt.
func (cm *committer) run(ctx context.Context) (err error) {
	for err == nil {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case next := <-cm.batches:
			err = cm.commitBatch(next)
		case s := <-cm.snapshots:
			err = cm.install(s)
		case call := <-cm.calls:
			call()
		}
	}
	return err
}

// commitBatch commits consecutive blocks. It returns an error only if the ledger has failed.
func (cm *committer) commitBatch(blocks []*chain.Checked) error {
	blocks, err := cm.withSeals(blocks)
	if err != nil {
		cm.discardStale(err)
		return nil
	}

	if len(blocks) > 1 {
		blocks, err = cm.commitTogether(blocks)
		if err != nil {
			return err
		}
	}

	// What remains is a single block, or an invalid one and those above it.
	for i, c := range blocks {
		isValid, err := cm.commit(c)
		if errors.Is(err, chain.ErrHeader) { // its producer is no orderer any more
			cm.discardStale(err)
			return nil
		}
		if err != nil {
			return err
		}

		// The blocks above an invalid one return to the loop's queue, where a halt holds them back.
		above := blocks[i+1:]
		if !isValid && len(above) > 0 {
			cm.inLoop(func(l *loop, _ time.Time) { l.commitQueue = slices.Concat(above, l.commitQueue) })
			return nil
		}
	}
	return nil
}

// commitTogether commits blocks with shared syncs. If the ledger refuses one, it returns that block and those above it.
func (cm *committer) commitTogether(blocks []*chain.Checked) (rest []*chain.Checked, err error) {
	first := blocks[0].Block.Height
	rules := cm.cfg.Ledger.State().Rules()

	// Other errors concern one block. The caller meets them again when it commits that block alone.
	err = cm.cfg.Ledger.CommitAll(blocks)
	if errors.Is(err, ledger.ErrFailed) || errors.Is(err, ledger.ErrClosed) {
		return nil, fmt.Errorf("appending the blocks from height %d on: %w", first, err)
	}

	acceptedAt := time.Now()
	committed := max(int(cm.cfg.Ledger.Tip().Height+1)-int(first), 0)
	for _, c := range blocks[:committed] {
		cm.post(func(l *loop, now time.Time) { l.handleAccepted(now, c.Block, acceptedAt) })
		cm.finishCommit(rules, c.Block)
	}
	return blocks[committed:], nil
}

// withSeals returns the blocks with the seals that they need. An error means that the rules have changed since a block
// was queued.
func (cm *committer) withSeals(blocks []*chain.Checked) (sealed []*chain.Checked, err error) {
	for _, c := range blocks {
		r, _ := cm.cfg.Ledger.State().RulesAt(c.Block.Height)
		seal := cm.blocks.seal(c.Block.ID())
		switch {
		case c.Seal != nil:
			// The block has come with its seal.
		case seal != nil:
			c, err = c.WithSeal(seal)
			if err != nil {
				return nil, err
			}
		case r.NeedsSeal():
			return nil, fmt.Errorf("the seal of the block at height %d is missing", c.Block.Height)
		}
		sealed = append(sealed, c)
	}
	return sealed, nil
}

// discardStale forgets all blocks above the ledger's tip, because one of them was checked by rules that no longer apply.
func (cm *committer) discardStale(reason error) {
	tip := cm.cfg.Ledger.Tip()
	cm.log.Info("the blocks above the tip are fetched again", "height", tip.Height, "reason", reason)
	cm.inLoop(func(l *loop, now time.Time) { l.rejectAbove(now, tip) })
}

// commit checks a block against the chain below it, reports the block as accepted, and writes it to the ledger. The
// block counts as accepted as soon as the ledger has checked it, before the synced write.
func (cm *committer) commit(c *chain.Checked) (isValid bool, err error) {
	b := c.Block
	if p2p.PeerIDFromKey(b.Producer) == cm.cfg.Self {
		// The goroutines that send the block go first: a thread keeps its queue of goroutines for a while when it syncs.
		runtime.Gosched()
	}

	prepared, err := cm.cfg.Ledger.Prepare(c)
	isFork := errors.Is(err, ledger.ErrFork)
	if isFork || errors.Is(err, ledger.ErrInvalid) {
		cm.inLoop(func(l *loop, now time.Time) { l.handleRejected(now, b, err) })
		if isFork {
			cm.view.showTip() // a neighbour on the other branch then has two headers at one height, which is evidence
		}
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("checking the block at height %d: %w", b.Height, err)
	}

	acceptedAt := time.Now()
	cm.post(func(l *loop, now time.Time) { l.handleAccepted(now, b, acceptedAt) })

	rules := cm.cfg.Ledger.State().Rules()
	if err := cm.cfg.Ledger.Commit(prepared); err != nil {
		return false, fmt.Errorf("appending the block at height %d: %w", b.Height, err)
	}
	cm.finishCommit(rules, b)
	return true, nil
}

// finishCommit tells all others that the ledger has a block. Before are the rules before the block.
func (cm *committer) finishCommit(before *chain.Rules, b *block.Block) {
	// An orderer produces the next block as soon as the pool has removed this block's transactions. The orderer must
	// know the new rules before that.
	if r := cm.cfg.Ledger.State().Rules(); b.Closing && r != before {
		cm.rulesChanged(before, r, b.Tip())
	}

	cm.cfg.Pool.Committed(time.Now(), b.Height, b.Txs)
	cm.publisher.with(func(c *txroute.Core, now time.Time) {
		c.Committed(now, p2p.PeerIDFromKey(b.Producer), b.Height, b.Txs)
	})
	cm.admission.onCommitted(time.Now(), cm.createdAt(b), b)
	cm.post(func(l *loop, now time.Time) { l.handleDurable(now, b) })
}

// rulesChanged passes the rules after a closing block to the cores and to the node. It returns when the loop has
// rejected all blocks above the closing block, so that the committer receives none of them.
func (cm *committer) rulesChanged(before, r *chain.Rules, closing block.Tip) {
	cm.log.Info("the network's rules have changed", "number", r.Number, "from_height", closing.Height+1)
	header := cm.view.sealedHeader(closing.Height)

	// A renewal only begins a new life of an orderer. What was checked above its closing block remains valid.
	isRenewal := r.Number == before.Number

	cm.inLoop(func(l *loop, now time.Time) {
		if header != nil {
			l.finality.Closed(header)
			l.publishFinality()
			l.drainFinality(now)
		}

		l.setRules(r)
		if !isRenewal {
			l.rejectAbove(now, closing)
		}
		l.updateAdmitted(now)
	})

	if cm.cfg.OnRules != nil {
		cm.cfg.OnRules(r)
	}
}

// rejectAbove forgets all blocks above the tip. Catch-up requests them again. No block may be on the way to the
// committer.
func (l *loop) rejectAbove(now time.Time, tip block.Tip) {
	l.commitQueue = nil
	l.blocks.rejectAbove(tip.Height)
	l.finality.Restart(tip.Height, l.view.producerAt(tip.Height))
	l.core.RulesChanged(now, tip)
}

// createdAt returns the time at which a block was created, converted to this machine's clock.
func (e *env) createdAt(b *block.Block) time.Time {
	return e.localTime(b.Time(), p2p.PeerIDFromKey(b.Producer))
}

// localTime converts a time by a peer's clock to this machine's clock.
func (e *env) localTime(t time.Time, peer wire.PeerID) time.Time {
	return t.Add(-e.cfg.Host.ClockOffset(peer))
}

// handleAccepted records and reports a block that the ledger has checked, and has not stored yet.
func (l *loop) handleAccepted(now time.Time, b *block.Block, acceptedAt time.Time) {
	l.finality.Accepting(&b.Header)
	id := b.ID()
	if pending := l.blocks.get(id); pending != nil {
		pending.txs = b.Txs // pending.txs may be incomplete if catch-up fetched the block
	}

	// Paths are measured again, since the first round-trip time includes the handshake's computations.
	for _, p := range l.neighbours {
		l.core.SetPath(p, l.cfg.Host.Path(p))
	}

	producer := p2p.PeerIDFromKey(b.Producer)
	createdAt := l.localTime(b.Time(), producer)
	facts := l.core.Accepted(now, b.Header.Tip())
	l.finality.Accepted(b.Tip(), b.Producer)
	l.updatePacing(now)

	a := arrival.Accepted{
		Height:  b.Height,
		ID:      id,
		Txs:     len(b.Txs),
		Bytes:   int(b.BodySize),
		Latency: acceptedAt.Sub(createdAt),
		At:      acceptedAt,
		Facts:   facts,

		Producer: producer,
		Newcomer: createdAt.Before(l.cfg.JoinedAt),
	}
	l.core.ReportArrival(now, a)
	l.metrics.accepted(a)
	if l.cfg.OnAccepted != nil {
		l.cfg.OnAccepted(a)
	}
}

// handleDurable records that the ledger has stored a block. From now on the block is served from the ledger.
func (l *loop) handleDurable(now time.Time, b *block.Block) {
	id := b.ID()
	if proposed := l.blocks.store(id); proposed != nil {
		proposed <- nil // it is this peer's own block, for which Propose may be waiting
	}

	l.core.Durable(id)
	l.finality.Durable()
	l.blocks.rejectOthers(b)
}

// handleRejected halts this peer because of a block that is valid by itself, but not in this chain.
func (l *loop) handleRejected(now time.Time, b *block.Block, reason error) {
	if pending := l.blocks.get(b.ID()); pending != nil && pending.proposed != nil {
		pending.proposed <- fmt.Errorf("the chain refuses the block: %w", reason)
		pending.proposed = nil
	}

	l.core.Refused(now, b.ID())
	l.finality.Refused(&b.Header, errors.Is(reason, ledger.ErrFork), reason)
}
