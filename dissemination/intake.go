package dissemination

import (
	"cmp"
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
	// Check returns an error for a transaction that this node's policy refuses. It is called after all other checks, and not for
	// configuration transactions and markers. Optional.
	Check func(*block.Tx) error
	// CheckBatch is called after Check with the remaining payloads of a call of Submit. It returns an error for each, or nil if it
	// refuses none. A transaction that the pool has already is not refused. Optional.
	CheckBatch func(context.Context, []*block.Tx) []error

	// Genesis is not needed any more, since the ledger knows the rules.
	//
	// Deprecated: leave it out.
	Genesis *genesis.Genesis
}

// Submit checks transactions, adds the valid ones to the pool and sends them to all members, or to the orderers. The verdict Accepted
// means that a transaction is in the journal, and stays in the pool until it is committed or expires. An error means
// that this node has failed, or is stopping. Then some of the transactions may have been accepted.
//
// A transaction that the ledger knows is Committed, whatever else speaks against it. A refusal matches block.ErrExpired only if the
// transaction is signed for this network, no block has it, and none ever will.
//
// Admission control comes before the verification of signatures, which is the most expensive check. So an overloaded
// node does not verify transactions that it then refuses. A change of the rules or a marker that is submitted alone is exempt: it may be
// the remedy for the overload, it is valid only with the signatures of administrators or of an orderer, and the pool holds
// only a few.
func (in *Intake) Submit(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	verdicts, err := in.submit(ctx, txs)
	in.reviewRefusals(txs, verdicts)
	return verdicts, err
}

// reviewRefusals looks the refused transactions up in the ledger, and corrects their verdicts. It comes last, since a block may
// include a transaction during any other check.
func (in *Intake) reviewRefusals(txs []*block.Tx, verdicts []mempool.Verdict) {
	searchedAll := false
	for i, v := range verdicts {
		if v.Status != mempool.Refused {
			continue
		}
		// A change has no lifetime, so its look-up reads the whole index. A request may cause only one of these.
		isChange := txs[i].Kind == block.KindConfig
		if isChange && searchedAll {
			if errors.Is(v.Err, chain.ErrOutdated) {
				verdicts[i].Err = refusal.With(refusal.Undetermined, fmt.Errorf("%w: submit it alone to learn whether it has been committed", v.Err))
			}
			continue
		}
		searchedAll = searchedAll || isChange
		committed, unknownBelow, err := in.Ledger.EverCommitted(txs[i])
		switch isExpired, halt := errors.Is(v.Err, block.ErrExpired), in.Driver.Halted(); {
		case committed:
			verdicts[i] = mempool.Verdict{Status: mempool.Committed}
		case isExpired && halt != nil: // the chain may continue on another branch, which has the transaction
			verdicts[i].Err = refusal.With(refusal.Halted, errors.New(halt.Error()))
		case isExpired && err != nil:
			verdicts[i].Err = refusal.With(refusal.Undetermined, fmt.Errorf("transaction %s is past its expiry height, and may have been committed: %w", txs[i].ID().Short(), err))
		case isExpired && unknownBelow > 0:
			verdicts[i].Err = fmt.Errorf("transaction %s is past its expiry height, and may have been committed: it is %w", txs[i].ID().Short(), refusal.UnknownBelow(unknownBelow))
		}
	}
}

func (in *Intake) submit(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	s := in.checkStateless(txs)
	if len(s.txs) == 0 {
		return s.verdicts, nil
	}
	bytes, reason := sizeOf(s.txs), in.Driver.cannotPublish()
	if isExempt := len(txs) == 1 && txs[0].Kind != block.KindPayload; reason == nil && isExempt {
		in.Driver.admission.release(-bytes)
	} else if reason == nil {
		if reason = in.Driver.AwaitAdmission(ctx, bytes); reason != nil && !errors.Is(reason, ErrBusy) {
			return nil, reason
		}
	}
	if reason != nil {
		s.refuseIf(func(int) error { return reason })
		return s.verdicts, nil
	}
	defer in.Driver.admission.release(bytes)
	if in.Driver.admission.draining.Load() { // after the admission, so that Drain waits for every submission that gets further
		return nil, ErrStopped
	}
	in.verifySignatures(s)
	if in.checkBatch(ctx, s); len(s.txs) == 0 {
		return s.verdicts, nil
	}
	// A node without neighbours syncs its journal before it sends: if its disk has failed, it then refuses the transactions and keeps
	// running, whereas the write of their block would end it.
	verdicts, err := in.Pool.SubmitAndSend(time.Now(), s.txs, in.Driver.peers.hasNeighbours.Load(), in.send)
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
	s := in.checkStateless(txs)
	in.verifySignatures(s)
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
	txs, indexes := s.txs[:0], s.indexes[:0]
	for i, t := range s.txs {
		if err := check(i); err != nil {
			s.verdicts[s.indexes[i]] = mempool.Verdict{Status: mempool.Refused, Err: err}
			continue
		}
		txs, indexes = append(txs, t), append(indexes, s.indexes[i])
	}
	s.txs, s.indexes = txs, indexes
}

// checkStateless refuses transactions that break a limit or cannot be in the next block. It leaves expired ones to verifySignatures.
func (in *Intake) checkStateless(txs []*block.Tx) *candidates {
	s := &candidates{verdicts: make([]mempool.Verdict, len(txs)), txs: slices.Clone(txs), indexes: make([]int, len(txs))}
	for i := range txs {
		s.indexes[i] = i
	}
	state := in.Ledger.State()
	s.refuseIf(func(i int) error {
		err := checkTx(state, txs[i])
		switch {
		case errors.Is(err, block.ErrExpired):
			return nil
		case errors.Is(err, block.ErrNotWriter) && in.Driver.view.isCatchingUp(CatchupGap):
			return refusal.With(refusal.CatchingUp, fmt.Errorf("transaction %s: its sender is not a writer at height %d, and this peer lacks later blocks, which may add it: submit the same bytes again later, or to another peer", txs[i].ID().Short(), state.Tip.Height+1))
		case err != nil && !errors.Is(err, block.ErrNotWriter):
			return err
		}
		return cmp.Or(in.Driver.view.checkUncommitted(txs[i]), err) // a block may have included it before its writer was removed
	})
	s.refuseIf(func(i int) error { return in.checkGas(state.Rules(), s.txs[i]) })
	return s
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

// checkTx returns an error if the next block must not include a transaction. An expiry beyond max_lifetime matches mempool.ErrEarly,
// which tells the client to retry: this node may be behind.
func checkTx(state *chain.State, t *block.Tx) error {
	rules, next := state.Rules(), state.Tip.Height+1
	err := rules.CheckTx(t, next)
	if errors.Is(err, block.ErrMalformed) && t.Kind == block.KindPayload && t.Expiry > next && t.Check(rules.Limits) == nil {
		return fmt.Errorf("transaction %s: %w: expiry height %d is %d ahead of %d, the network's limit is %d",
			t.ID().Short(), mempool.ErrEarly, t.Expiry, t.Expiry-next, next, rules.Limits.MaxLifetime)
	}
	return err
}

// verifySignatures refuses transactions with an invalid signature, then the expired ones, and then those that Check refuses.
func (in *Intake) verifySignatures(s *candidates) {
	state := in.Ledger.State()
	errs := state.Rules().VerifyTxs(s.txs)
	s.refuseIf(func(i int) error {
		switch {
		case s.txs[i].Kind == block.KindConfig:
			return errs[i]
		case errs[i] != nil || s.txs[i].Expiry <= state.Tip.Height || in.Check == nil || s.txs[i].Kind == block.KindMarker:
			return cmp.Or(refusal.With(refusal.BadSignature, errs[i]), checkTx(state, s.txs[i]))
		}
		err := in.Check(s.txs[i])
		if errors.Is(err, block.ErrExpired) { // only the chain decides that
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
	s.refuseIf(func(i int) (err error) {
		if errs == nil || s.txs[i].Kind != block.KindPayload {
			return nil
		}
		if err, errs = errs[0], errs[1:]; err != nil && in.Pool.Has(s.txs[i].ID()) {
			return nil
		}
		return err
	})
}
