package ordering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/auditlog"
)

// FrozenOrderer is the answer of an orderer that signs nothing more in its set.
type FrozenOrderer struct {
	*chain.Frozen
	Blocks []*block.Block // the unsealed blocks in its log
	// Certificate has the Commits by which an orderer of BFT has decided its unsealed block. It is nil if there is no such block.
	Certificate []byte
}

// freezing is a request that the core has not answered.
type freezing struct {
	request *chain.FreezeRequest
	result  chan freezeResult // has room for the result
}

type freezeResult struct {
	frozen   *FrozenOrderer
	err      error
	isFrozen bool // the orderer signs nothing more in its set, even if err is not nil
}

// maxFreeze is how long Freeze waits: much longer than a synced write.
const maxFreeze = 10 * time.Second

// Freeze makes this orderer sign nothing more in its set, at the request of the administrators. Only a closing block of theirs can
// end that. Freeze can be repeated, also after a restart. It may be called only during Run.
func (r *Replica) Freeze(ctx context.Context, request *chain.FreezeRequest) (*FrozenOrderer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, maxFreeze, errors.New("the orderer's disk does not answer"))
	defer cancel()
	f := freezing{request, make(chan freezeResult, 1)}
	select {
	case r.freezes <- f:
		auditlog.Note(ctx, auditlog.Unknown)
	case <-r.ended:
		return nil, errors.New("the node is stopping")
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	select {
	case result := <-f.result:
		if result.isFrozen {
			auditlog.Note(ctx, auditlog.Done)
		} else {
			auditlog.Note(ctx, auditlog.Failed)
		}
		return result.frozen, result.err
	case <-r.ended:
		return nil, errors.New("the node is stopping")
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// freeze begins to freeze this orderer.
func (r *Replica) freeze(now time.Time, f freezing) {
	err := r.checkFreeze(f.request)
	if err == nil {
		err = r.member.freeze(now)
	}
	if err != nil {
		f.result <- freezeResult{err: err}
		return
	}
	r.frozen = append(r.frozen, f)
}

func (r *Replica) checkFreeze(f *chain.FreezeRequest) error {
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
	}
	return nil
}

// errTakesNoPart is why a peer without a part in the set cannot be frozen.
var errTakesNoPart = errors.New("this peer takes no part in ordering")

// errSetEnded is the answer to a request during which a closing block has ended the set.
var errSetEnded = errors.New("the rules have changed meanwhile: try again")

// answerFrozen answers all requests after the core has been frozen. The answer needs its lock and its place in Raft's log. Unsealed are the
// blocks that the core has stored above the ledger.
func (r *Replica) answerFrozen(frozen chain.Frozen, unsealed []block.ID, certificate []byte) error {
	state := r.cfg.State()
	start, err := r.startOfSet(state)
	if err != nil {
		return err
	}
	last := state.Tip
	answer := &FrozenOrderer{Frozen: &frozen, Certificate: certificate}
	for _, id := range unsealed {
		b := r.proposed[id]
		if b == nil { // it was sealed, and the ledger has lost it
			r.answerAll(freezeResult{err: fmt.Errorf("this orderer signs nothing more, but its ledger lacks block %d and has to catch up: try again then", last.Height+1)})
			return nil
		}
		answer.Blocks, last = append(answer.Blocks, b), b.Tip()
	}
	frozen.Set, frozen.LastHeight, frozen.LastID = start.ID, last.Height, last.ID
	answer.Sign(r.cfg.Key, state.Rules().Network)
	r.cfg.Logger.Warn("this orderer signs nothing more until a block of the administrators names the next orderers", "height", state.Tip.Height, "signed", frozen.SignedHeight)
	r.answerAll(freezeResult{frozen: answer})
	return nil
}

// answerAll sends a result to all callers of Freeze that wait for it.
func (r *Replica) answerAll(result freezeResult) {
	result.isFrozen = true
	for _, f := range r.frozen {
		f.result <- result
	}
	r.frozen = nil
}
