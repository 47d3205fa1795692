package ordering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ordering/raft"
)

// FrozenOrderer is the answer of an orderer that signs nothing more in its set.
type FrozenOrderer struct {
	*chain.Frozen
	Blocks []*block.Block // the unsealed blocks in its log
}

// freezing is a request that the core has not answered.
type freezing struct {
	request *chain.FreezeRequest
	result  chan freezeResult // has room for the result
}

type freezeResult struct {
	frozen *FrozenOrderer
	err    error
}

// maxFreeze is how long Freeze waits: much longer than a synced write.
const maxFreeze = 10 * time.Second

// Freeze makes this orderer sign nothing more in its set, at the request of the administrators. Only a closing block of theirs can
// end that. Freeze can be repeated, also after a restart. It may be called only during Run.
func (r *Raft) Freeze(ctx context.Context, request *chain.FreezeRequest) (*FrozenOrderer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, maxFreeze, errors.New("the orderer's disk does not answer"))
	defer cancel()
	f := freezing{request, make(chan freezeResult, 1)}
	select {
	case r.freezes <- f:
	case <-r.ended:
		return nil, errors.New("the node is stopping")
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	select {
	case result := <-f.result:
		return result.frozen, result.err
	case <-r.ended:
		return nil, errors.New("the node is stopping")
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// freeze begins to freeze this orderer.
func (r *Raft) freeze(now time.Time, f freezing) {
	if err := r.checkFreeze(now, f.request); err != nil {
		f.result <- freezeResult{err: err}
		return
	}
	r.frozen = append(r.frozen, f)
	r.core.Freeze(now)
}

func (r *Raft) checkFreeze(now time.Time, f *chain.FreezeRequest) error {
	state := r.cfg.State()
	if err := state.Rules().VerifyFreeze(f); err != nil {
		return err
	}
	start, err := r.startOfSet(state)
	switch {
	case err != nil:
		return err
	case f.Set != start.ID:
		return fmt.Errorf("the request is for the orderers after block %s, and the current ones began after block %s", f.Set.Short(), start.ID.Short())
	case r.core == nil:
		return errors.New("this peer takes no part in ordering")
	}
	if !r.core.KnowsLock() {
		return fmt.Errorf("this orderer does not know what it has signed: %s", r.core.Status(now).Halted)
	}
	return nil
}

// answerFrozen answers all requests after the core has been frozen.
func (r *Raft) answerFrozen(e raft.Frozen) error {
	state := r.cfg.State()
	start, err := r.startOfSet(state)
	if err != nil {
		return err
	}
	last := state.Tip
	answer := &FrozenOrderer{}
	for _, h := range e.Blocks {
		b := r.proposed[h.Header.ID()]
		if b == nil { // it was sealed, and the ledger has lost it
			r.answerAll(freezeResult{err: fmt.Errorf("this orderer signs nothing more, but its ledger lacks block %d and has to catch up: try again then", h.Height)})
			return nil
		}
		answer.Blocks, last = append(answer.Blocks, b), h.Tip()
	}
	answer.Frozen = &chain.Frozen{
		Set: start.ID, SignedHeight: e.Lock.Height, SignedID: e.Lock.ID, Term: e.Term, Index: e.Index, LastHeight: last.Height, LastID: last.ID,
	}
	answer.Sign(r.cfg.Key, state.Rules().Network)
	r.cfg.Logger.Warn("this orderer signs nothing more until a block of the administrators names the next orderers", "height", state.Tip.Height, "signed", e.Lock.Height)
	r.answerAll(freezeResult{frozen: answer})
	return nil
}

func (r *Raft) answerAll(result freezeResult) {
	for _, f := range r.frozen {
		f.result <- result
	}
	r.frozen = nil
}
