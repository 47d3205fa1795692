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

const disputeRemedy = "keep all states, find out which replica is wrong, and repair it; " +
	"to drop the other replica's objection, stop this peer and run peer reset verdict"

func errObjection(member block.PublicKey, height uint64) error {
	return fmt.Errorf("member %s has computed another state than the only orderer, at or below block %d", genesis.PeerID(member), height)
}

// isDisputed reports whether an objection stands between the only orderer and another replica, and this peer is one of the two.
func (k *Keeper) isDisputed() bool {
	objectors := k.cfg.Objectors()
	if k.certifiesAlone() {
		return len(objectors) > 0
	}
	return slices.ContainsFunc(objectors, k.rules().IsOrderer)
}

// dissentFromOwn is dissent for a state that this replica has just computed. Earlier objections count too.
func (k *Keeper) dissentFromOwn(ctx context.Context, state certificate.State) error {
	if objectors := k.cfg.Objectors(); len(objectors) > 0 {
		return errObjection(objectors[0], state.Height)
	}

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
	return k.dissent(ctx, state, awaitState)
}

// question returns a member's state at a height.
type question func(ctx context.Context, member block.PublicKey, height uint64) (certificate.State, error)

// dissent returns an error if a neighbour objects to a state, unless a quorum of several orderers decides.
func (k *Keeper) dissent(ctx context.Context, state certificate.State, ask question) error {
	if divergence.CanConvict(k.rules().Threshold) {
		return nil
	}

	asking, ctx := errgroup.WithContext(ctx)
	for _, member := range k.whomToAsk(askedForSnapshots, false) {
		asking.Go(func() error {
			theirs, err := ask(ctx, member, state.Height)
			if err == nil && contradict(state, theirs) {
				return errObjection(member, state.Height)
			}
			return nil
		})
	}
	return asking.Wait()
}

// contradict reports whether two states have different hashes for one block.
func contradict(a, b certificate.State) bool {
	isComparable := a.Block == b.Block && len(a.Hash) > 0 && len(b.Hash) > 0
	return isComparable && !bytes.Equal(a.Hash, b.Hash)
}

// stateAt asks a member for the state that it has computed for a block. A member that has only restored that state refuses, and
// so does one that the others have outvoted.
func (k *Keeper) stateAt(ctx context.Context, member block.PublicKey, height uint64) (certificate.State, error) {
	outcome, _, err := k.cfg.Peers.Outcome(ctx, member, height)
	if unsigned, ok := errors.AsType[*exchange.Unsigned](err); ok {
		return unsigned.Outcome.State, nil
	}
	return outcome.State, err
}
