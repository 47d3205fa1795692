package dissemination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/ordering/gas"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
)

// Intake accepts transactions from clients. It checks the transactions, adds them to the pool, and passes them to the
// driver. Ledger, Pool and Driver are required, and no field may change. Its methods are safe for concurrent use.
type Intake struct {
	Ledger *ledger.Ledger
	Pool   *mempool.Pool
	Driver *Driver
	// Check returns an error for a transaction that this node's policy refuses. It is called after all other checks,
	// and not for configuration transactions and markers. Optional.
	Check func(*block.Tx) error
	// CheckBatch is called after Check with the remaining payloads of a call of Submit. It returns an error for each,
	// or nil if it refuses none. A transaction that the pool has already is not refused. Optional.
	CheckBatch func(context.Context, []*block.Tx) []error

	// Genesis is not needed any more, since the ledger knows the rules.
	//
	// Deprecated: leave it out.
	Genesis *genesis.Genesis
}

// Submit checks transactions, adds the valid ones to the pool and sends them to all members, or to the orderers. The
// verdict Accepted means that a transaction is in the journal, and stays in the pool until it is committed or expires.
// An error means that this node has failed, or is stopping. Then some of the transactions may have been accepted.
//
// A transaction that the ledger knows is Committed, whatever else speaks against it. A refusal matches block.ErrExpired
// only if the transaction is signed for this network, no block has it, and none ever will.
//
// Admission control comes before the verification of signatures, which is the most expensive check. So an overloaded
// node does not verify transactions that it then refuses. A change of the rules or a marker that is submitted alone is
// exempt: it may be the remedy for the overload, it is valid only with the signatures of administrators or of an
// orderer, and the pool holds only a few.
func (in *Intake) Submit(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	verdicts, err := in.submit(ctx, txs)
	in.reviewRefusals(txs, verdicts)
	return verdicts, err
}

// submit is Submit without the review of refusals. Each step leaves fewer candidates for the next.
func (in *Intake) submit(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	s := in.checkUnverified(txs)
	if len(s.txs) == 0 {
		return s.verdicts, nil
	}
	if reason := in.Driver.cannotPublish(); reason != nil {
		s.refuseAll(reason)
		return s.verdicts, nil
	}

	bytes := sizeOf(s.txs)
	isExempt := len(txs) == 1 && txs[0].Kind != block.KindPayload // see Submit
	if isExempt {
		in.Driver.admission.admitAtOnce(bytes)
	} else {
		err := in.Driver.admission.await(ctx, bytes)
		if errors.Is(err, ErrBusy) {
			s.refuseAll(err)
			return s.verdicts, nil
		}
		if err != nil {
			return nil, err
		}
	}
	defer in.Driver.admission.release(bytes)

	// This check follows the admission, so that Drain waits for every submission that gets further.
	if in.Driver.admission.draining.Load() {
		return nil, ErrStopped
	}

	groups := &in.Driver.admission.groups
	in.checkVerified(s, groups.verify(s.txs, in.verifySignatures))
	in.checkBatch(ctx, s)
	if len(s.txs) == 0 {
		return s.verdicts, nil
	}

	// A node without neighbours syncs its journal before it sends: if its disk has failed, it then refuses the
	// transactions and keeps running, whereas the write of their block would end it.
	sendsEarly := in.Driver.peers.hasNeighbours.Load()
	verdicts, err := in.Pool.SubmitAndSend(time.Now(), s.txs, sendsEarly, in.send)
	if err != nil {
		return nil, err
	}

	for i, v := range verdicts {
		s.verdicts[s.indexes[i]] = v
	}
	return s.verdicts, nil
}

// send sends new transactions of this node's clients to other peers.
func (in *Intake) send(txs []*block.Tx) {
	in.Driver.prepareCodingIfNeeded()
	in.Driver.inflow.reportPooled(txs...)
	in.Driver.Publish(txs)
}

// Offer checks transactions and adds the valid ones to the pool, like transactions that arrive by gossip: they are
// neither journaled nor sent to other members. At is their time of arrival.
func (in *Intake) Offer(at time.Time, txs []*block.Tx) []mempool.Verdict {
	s := in.checkUnverified(txs)
	in.checkVerified(s, in.verifySignatures(s.txs))

	for i, v := range in.Pool.Offer(at, s.txs) {
		s.verdicts[s.indexes[i]] = v
		if v.Status == mempool.Accepted {
			in.Driver.inflow.reportPooled(s.txs[i])
		}
	}

	in.reviewRefusals(txs, s.verdicts)
	return s.verdicts
}

// candidates holds the transactions of a submission that have passed all checks so far, and the verdicts on all
// transactions of the submission.
type candidates struct {
	verdicts []mempool.Verdict // by index in the submission
	txs      []*block.Tx
	indexes  []int // index in the submission of each transaction in txs
}

// refuseIf calls check with the index of each transaction in txs, and refuses those for which it returns an error.
func (s *candidates) refuseIf(check func(i int) error) {
	// The lists are filtered in place: an element is overwritten only after its check.
	txs, indexes := s.txs[:0], s.indexes[:0]
	for i, t := range s.txs {
		if err := check(i); err != nil {
			s.verdicts[s.indexes[i]] = mempool.Verdict{Status: mempool.Refused, Err: err}
			continue
		}
		txs = append(txs, t)
		indexes = append(indexes, s.indexes[i])
	}
	s.txs, s.indexes = txs, indexes
}

// refuseAll refuses all remaining transactions.
func (s *candidates) refuseAll(reason error) {
	s.refuseIf(func(int) error { return reason })
}

// checkUnverified makes the cheap checks, which need no signature. It refuses transactions that break a limit or cannot
// be in the next block.
func (in *Intake) checkUnverified(txs []*block.Tx) *candidates {
	s := &candidates{
		verdicts: make([]mempool.Verdict, len(txs)),
		txs:      slices.Clone(txs),
		indexes:  make([]int, len(txs)),
	}
	for i := range txs {
		s.indexes[i] = i
	}

	state := in.Ledger.State()
	s.refuseIf(func(i int) error { return in.checkEligible(state, s.txs[i]) })
	s.refuseIf(func(i int) error { return in.checkGas(state.Rules(), s.txs[i]) })
	return s
}

// checkEligible returns an error if a transaction breaks the rules of the next block, or may be in a block that this
// peer lacks.
func (in *Intake) checkEligible(state *chain.State, t *block.Tx) error {
	err := checkTx(state, t)
	isNotWriter := errors.Is(err, block.ErrNotWriter)
	switch {
	case errors.Is(err, block.ErrExpired):
		// checkVerified refuses it, since only a transaction that is signed for this network may be called expired.
		return nil
	case isNotWriter && in.mayLackRules(state):
		return refusal.With(refusal.CatchingUp, fmt.Errorf(
			"transaction %s: its sender is not a writer at height %d, and this peer lacks later blocks, "+
				"which may add it: submit the same bytes again later, or to another peer",
			t.ID().Short(), state.Tip.Height+1))
	case err != nil && !isNotWriter:
		return err
	}

	// This error goes before ErrNotWriter: a block may have included the transaction before its writer was removed.
	if err := in.Driver.view.checkUncommitted(t); err != nil {
		return err
	}
	return err
}

// mayLackRules reports whether missing blocks may have changed the rules. A peer cannot verify the headers of later rules, so the
// claim of most neighbours suffices. It only makes a refusal temporary.
func (in *Intake) mayLackRules(state *chain.State) bool {
	p := in.Driver.Progress()
	return p.Joining || p.Confirmed > state.Tip.Height+CatchupGap
}

// checkGas returns an error if a new transaction needs more gas than a block has.
func (in *Intake) checkGas(rules *chain.Rules, t *block.Tx) error {
	if rules.MaxBlockGas == 0 {
		return nil
	}

	limit := gas.Limit(t)
	if limit <= rules.MaxBlockGas || in.Pool.Has(t.ID()) { // a pending one gets a block, although the limit was lowered
		return nil
	}
	return fmt.Errorf("transaction %s: %w: its gas limit is %d, and the network's max_block_gas is %d: sign it with less gas",
		t.ID().Short(), block.ErrTooLarge, limit, rules.MaxBlockGas)
}

// checkTx returns an error if the next block must not include a transaction. An expiry beyond max_lifetime matches
// mempool.ErrEarly, which tells the client to retry: this node may be behind.
func checkTx(state *chain.State, t *block.Tx) error {
	rules, next := state.Rules(), state.Tip.Height+1
	err := rules.CheckTx(t, next)
	if !errors.Is(err, block.ErrMalformed) {
		return err
	}

	// If the transaction is well-formed by itself, the rules can have objected only to its expiry.
	expiresTooLate := t.Kind == block.KindPayload && t.Expiry > next && t.Check(rules.Limits) == nil
	if expiresTooLate {
		return fmt.Errorf("transaction %s: %w: expiry height %d is %d ahead of %d, the network's limit is %d",
			t.ID().Short(), mempool.ErrEarly, t.Expiry, t.Expiry-next, next, rules.Limits.MaxLifetime)
	}
	return err
}

// verifySignatures returns an error for each transaction, which is nil if its signatures are valid.
func (in *Intake) verifySignatures(txs []*block.Tx) []error {
	return in.Ledger.State().Rules().VerifyTxs(txs)
}

// checkVerified refuses the transactions with an error of verifySignatures, then the expired ones, and then those that
// Check refuses.
func (in *Intake) checkVerified(s *candidates, errs []error) {
	state := in.Ledger.State()
	s.refuseIf(func(i int) error {
		t := s.txs[i]
		if t.Kind == block.KindConfig {
			return errs[i] // a change has no lifetime, and this node's policy does not apply to it
		}
		if errs[i] != nil {
			return refusal.With(refusal.BadSignature, errs[i])
		}

		isExpired := t.Expiry <= state.Tip.Height
		hasPolicy := in.Check != nil && t.Kind != block.KindMarker
		if isExpired || !hasPolicy {
			return checkTx(state, t)
		}

		err := in.Check(t)
		if errors.Is(err, block.ErrExpired) {
			// Only the chain decides what has expired, so the refusal keeps just the error's text.
			return refusal.With(refusal.Rejected, errors.New(err.Error()))
		}
		return err
	})
}

// checkBatch refuses the payloads that CheckBatch refuses.
func (in *Intake) checkBatch(ctx context.Context, s *candidates) {
	payloads := slices.DeleteFunc(slices.Clone(s.txs), func(t *block.Tx) bool { return t.Kind != block.KindPayload })
	if in.CheckBatch == nil || len(payloads) == 0 {
		return
	}

	errs := in.CheckBatch(ctx, payloads)
	if errs == nil {
		return
	}

	next := 0 // index in payloads and errs
	s.refuseIf(func(i int) error {
		t := s.txs[i]
		if t.Kind != block.KindPayload {
			return nil
		}
		err := errs[next]
		next++

		if err != nil && in.Pool.Has(t.ID()) {
			return nil // it is pending, so a block may include it whatever the check says now
		}
		return err
	})
}

// reviewRefusals looks the refused transactions up in the ledger, and corrects their verdicts. It comes last, since a
// block may include a transaction during any other check.
func (in *Intake) reviewRefusals(txs []*block.Tx, verdicts []mempool.Verdict) {
	// A change has no lifetime, so its look-up reads the whole index. A request may cause only one of these.
	hasReviewedChange := false

	for i, v := range verdicts {
		if v.Status != mempool.Refused {
			continue
		}

		switch {
		case txs[i].Kind != block.KindConfig:
			verdicts[i] = in.reviewRefusal(txs[i], v)
		case !hasReviewedChange:
			hasReviewedChange = true
			verdicts[i] = in.reviewRefusal(txs[i], v)
		case errors.Is(v.Err, chain.ErrOutdated): // its own commit may have outdated it
			verdicts[i].Err = refusal.With(refusal.Undetermined,
				fmt.Errorf("%w: submit it alone to learn whether it has been committed", v.Err))
		}
	}
}

// reviewRefusal returns the final verdict on a refused transaction.
func (in *Intake) reviewRefusal(t *block.Tx, v mempool.Verdict) mempool.Verdict {
	committed, unknownBelow, err := in.Ledger.EverCommitted(t)
	if committed {
		return mempool.Verdict{Status: mempool.Committed}
	}
	if !errors.Is(v.Err, block.ErrExpired) {
		return v
	}

	// ErrExpired promises that no block has the transaction. In these cases the peer cannot know that.
	halt := in.Driver.Halted()
	switch {
	case halt != nil: // the chain may continue on another branch, which has the transaction
		v.Err = refusal.With(refusal.Halted, errors.New(halt.Error()))
	case err != nil:
		v.Err = refusal.With(refusal.Undetermined, fmt.Errorf(
			"transaction %s is past its expiry height, and may have been committed: %w", t.ID().Short(), err))
	case unknownBelow > 0:
		v.Err = fmt.Errorf("transaction %s is past its expiry height, and may have been committed: it is %w",
			t.ID().Short(), refusal.UnknownBelow(unknownBelow))
	}
	return v
}
