package statesync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/divergence"
	"grapevine/internal/app/exchange"
)

// A certificate by a single orderer is the word of one replica, which may be the wrong one. So that orderer asks the members before it
// certifies a snapshot, and a peer asks them before it downloads one. A member that lies can delay joins and pruning, but destroys nothing.

// executionTimeout is how long the only orderer waits until the members have executed a snapshot's block. A slower member is not ready.
const executionTimeout = 5 * time.Second

// certifiesAlone reports whether this peer's signature is a certificate.
func (k *Keeper) certifiesAlone() bool {
	rules := k.rules()
	return !divergence.CanConvict(rules.Threshold) && rules.IsOrderer(k.cfg.Key.Public())
}

// dissentFromOwn is dissent for a state that this replica has just computed. It also asks the members that have differed from it.
func (k *Keeper) dissentFromOwn(ctx context.Context, state certificate.State) error {
	ctx, cancel := context.WithTimeout(ctx, min(executionTimeout, k.cfg.Interval/2))
	defer cancel()

	awaitState := func(ctx context.Context, member block.PublicKey, height uint64) (certificate.State, error) {
		for {
			theirs, err := k.stateAt(ctx, member, height)
			if !errors.Is(err, exchange.NotYet) || !sleep(ctx, firstPause) {
				return theirs, err
			}
		}
	}
	differing := k.cfg.Differing()
	return k.dissent(ctx, state, differing[:min(len(differing), askedForSnapshots)], awaitState)
}

// question returns a member's state at a height.
type question func(ctx context.Context, member block.PublicKey, height uint64) (certificate.State, error)

// dissent returns an error if a neighbour or a differing member objects to a state, unless a quorum of several orderers decides.
func (k *Keeper) dissent(ctx context.Context, state certificate.State, differing []block.PublicKey, ask question) error {
	if divergence.CanConvict(k.rules().Threshold) {
		return nil
	}
	hasDiffered := func(member block.PublicKey) bool { return slices.Contains(differing, member) }
	others := slices.DeleteFunc(k.whomToAsk(askedForSnapshots, false), hasDiffered)

	asking, ctx := errgroup.WithContext(ctx)
	for _, member := range slices.Concat(differing, others) {
		asking.Go(func() error {
			theirs, err := ask(ctx, member, state.Height)
			if !contradicts(state, theirs, err, hasDiffered(member)) {
				return nil
			}
			return fmt.Errorf("member %s has computed another state than the only orderer, at or below block %d: "+
				"keep all states, find out which replica is wrong, and repair it", genesis.PeerID(member), state.Height)
		})
	}
	return asking.Wait()
}

// contradicts reports whether a member's answer objects to a state. A member that has differed before still objects while it restarts
// or replays. One that the others have outvoted does not.
func contradicts(state, answer certificate.State, err error, hasDiffered bool) bool {
	if err == nil {
		isComparable := answer.Block == state.Block && len(answer.Hash) > 0 && len(state.Hash) > 0
		return isComparable && !bytes.Equal(answer.Hash, state.Hash)
	}
	hasWithdrawn := errors.Is(err, exchange.Diverged) || errors.Is(err, exchange.NoApplication)
	return hasDiffered && !hasWithdrawn
}

// stateAt asks a member for the state that it has computed for a block. A member that has only restored that state refuses.
func (k *Keeper) stateAt(ctx context.Context, member block.PublicKey, height uint64) (certificate.State, error) {
	outcome, _, err := k.cfg.Peers.Outcome(ctx, member, height)
	if unsigned, ok := errors.AsType[*exchange.Unsigned](err); ok {
		return unsigned.Outcome.State, nil
	}
	return outcome.State, err
}
