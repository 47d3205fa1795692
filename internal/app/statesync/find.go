package statesync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

const (
	// askedForSnapshots is the number of plain members that a search asks, besides the orderers.
	askedForSnapshots = 16
	// blockTimeout is how long a search waits while none of the blocks above a snapshot arrives.
	blockTimeout = 30 * time.Second
	// connectTimeout is how long after its start a peer waits for other peers' answers.
	connectTimeout = 15 * time.Second
)

// search looks for one snapshot.
type search struct {
	*Keeper
	need        execution.Need
	hasDiverged bool
	choice      choice
	// isAboveLedger means that the ledger is stranded, and gets the snapshot's blocks only afterwards.
	isAboveLedger bool
}

func (k *Keeper) newSearch(need execution.Need) *search {
	hasDiverged := k.cfg.Runner.Diverged() != nil
	failed := cmp.Or(k.failed.Load(), &failedRestore{})
	return &search{Keeper: k, need: need, hasDiverged: hasDiverged, choice: choice{
		above:        need.Above,
		below:        need.Below,
		vouched:      k.cfg.Vouched,
		rejected:     need.Rejected,
		avoided:      failed.triedLast(k.cfg.Store.All()),
		doubtsOwn:    hasDiverged || need.IsRepeated || failed.Avoided != "",
		needsWitness: hasDiverged && k.certifiesAlone(),
		tried:        map[optionKey]bool{},
		failures:     map[block.PublicKey]int{},
	}}
}

// Find implements execution.Snapshots.
func (k *Keeper) Find(ctx context.Context, need execution.Need) (*snapshots.Snapshot, error) {
	s := k.newSearch(need)
	if !k.mayDownload() {
		if found := s.onDisk(ctx); found != nil {
			return found, nil
		}
		return nil, errors.New("this peer has no snapshot: if the network has them, set snapshot_interval")
	}

	// An ABCI application takes only one snapshot, so it waits until the ledger is known to reach the network's height from there.
	isCaughtUp := k.cfg.IsCaughtUp()
	hasVouched := k.cfg.Vouched != block.ID{}
	prefersOwn := !hasVouched && !s.choice.doubtsOwn
	if prefersOwn && (isCaughtUp || need.Support == transfer.OnRequest) {
		if found := s.onDisk(ctx); found != nil {
			return found, nil
		}
	}

	if !isCaughtUp {
		return nil, execution.Progress("the ledger catches up first, which shows whether there is a snapshot")
	}
	if k.cfg.Ledger.Tip().Height < firstHeight {
		return nil, errors.New("the chain is too short for a snapshot")
	}

	// A state that blocks can advance is not replaced, since the results of these blocks would be missing.
	if need.Above > 0 && s.awaitBlocks(ctx, need.Above) == nil {
		return nil, execution.Progress("the ledger has fetched its next blocks")
	}
	return s.inNetwork(ctx)
}

// held returns the stored snapshots that need no further signatures.
func (s *search) held() map[optionKey]presence {
	held := map[optionKey]presence{}
	for _, stored := range s.cfg.Store.All() {
		isTrusted := s.wasCertified(stored) || s.choice.vouchesFor(stored.Hash)
		isAboveLedger := stored.Height() > s.cfg.Ledger.Tip().Height
		if !isTrusted || s.check(stored.Manifest) != nil || isAboveLedger != s.isAboveLedger {
			continue
		}

		key := optionKey{stored.Height(), stored.Hash}
		switch continues := isAboveLedger || s.continuesFrom(stored.Manifest.State); {
		case continues && stored.IsComplete():
			held[key] = whole
		case continues:
			held[key] = partial
		default:
			held[key] = detached
		}
	}
	return held
}

// onDisk returns the best snapshot for which this peer needs no other, or nil.
func (s *search) onDisk(ctx context.Context) *snapshots.Snapshot {
	for ctx.Err() == nil {
		rules := s.rules()
		options := s.choice.options(rules, s.held(), nil)
		best := s.choice.best(rules, slices.DeleteFunc(options, func(o *option) bool { return o.presence != whole }))
		if best == nil {
			break
		}
		if stored := s.cfg.Store.Find(best.manifest); stored != nil && s.verify(ctx, stored) {
			return stored
		}
	}
	return nil
}

// verify reads a snapshot, so that damage does not show only in the middle of a restore. It reports whether the snapshot is complete.
func (s *search) verify(ctx context.Context, stored *snapshots.Snapshot) bool {
	s.report("the peer verifies its snapshot at height %d", stored.Height())
	wasComplete := stored.IsComplete()
	err := stored.Verify(ctx)
	if err != nil && wasComplete && ctx.Err() == nil {
		s.cfg.Logger.Warn("a stored snapshot is damaged", "err", err)
	}
	return err == nil
}

// inNetwork tries the options until one is complete. It asks again after each failure, since the members may have newer snapshots by then.
func (s *search) inNetwork(ctx context.Context) (*snapshots.Snapshot, error) {
	var failure error
	for ctx.Err() == nil {
		answers := slices.Collect(s.survey(ctx, s.whomToAsk(askedForSnapshots, true)))
		state := s.cfg.Ledger.State()
		options := s.choice.options(state.Rules(), s.held(), answers)
		best := s.choice.best(state.Rules(), options)
		if mayHaveNewOrderers := s.isAboveLedger && best == nil && len(options) > 0; mayHaveNewOrderers {
			state = s.cfg.LaterState()
			options = s.choice.options(state.Rules(), s.held(), answers)
			best = s.choice.best(state.Rules(), options)
		}

		if best == nil && s.mayHearMore(answers, state.Rules()) {
			return nil, execution.Progress("the peer connects to the orderers, to ask them for a snapshot")
		}
		if best == nil && s.mayFindEarlier() {
			return nil, execution.Progress("the peer connects to the members, to ask them for a snapshot below the block of --app-trust")
		}
		if best == nil {
			return nil, cmp.Or(failure, s.errNone(options, state.Rules()))
		}

		found, err := s.fetch(ctx, best, state)
		if err == nil {
			return found, nil
		}
		s.choice.failed(best)
		if isOutdated := best.presence == detached && len(best.sources) == 0; !isOutdated { // that failure would hide the remedy
			failure = cmp.Or(failure, fmt.Errorf("the snapshot at height %d cannot be used: %w", best.height, err))
		}
	}
	return nil, ctx.Err()
}

// mayHearMore reports whether the peer has just started, and no quorum of the orderers has answered. After a quick restart its ledger
// is at the network's height before it has a neighbour, and it would replay the whole chain.
func (s *search) mayHearMore(answers []answer, rules *chain.Rules) bool {
	unheard := 0
	for _, a := range answers {
		_, isRefusal := errors.AsType[exchange.Refusal](a.err)
		hasAnswered := a.err == nil || isRefusal || errors.Is(a.err, exchange.ErrOldPeer)
		if !hasAnswered && rules.IsOrderer(a.member) {
			unheard++
		}
	}
	hasQuorum := len(rules.Orderers)-unheard >= rules.Threshold
	return !hasQuorum && time.Since(s.started) < connectTimeout
}

// mayFindEarlier reports whether a pruned peer has just started, and has to execute a block again. A plain member may have the only
// snapshot below that block. To advise a later one before all have connected would bring the wrong state back.
func (s *search) mayFindEarlier() bool {
	needsEarlier := s.need.Below > 0 && s.cfg.Ledger.Base() > 1
	return needsEarlier && time.Since(s.started) < connectTimeout
}

// errNone says why no option will do. It names no manifest, since an operator must not vouch for what some member claims.
func (s *search) errNone(options []*option, rules *chain.Rules) error {
	switch {
	case s.need.Below > 0:
		return fmt.Errorf("--app-trust asks for a replay of block %d, and there is no snapshot below it: omit the flag to use a later one", s.need.Below)
	case s.choice.needsWitness:
		return errors.New("no other member holds a snapshot that this orderer has certified")
	case len(options) == 0 && len(s.need.Rejected) > 0:
		return errors.New("the peer has found no other snapshot to try")
	case len(options) == 0:
		return errors.New("no member offers a snapshot: check snapshot_interval and the status of the other peers")
	}
	return fmt.Errorf("no offered snapshot is certified by %d of the current orderers: unless as many have a state already, "+
		"start once with --app-snapshot and the hash in the status of a peer that you trust", rules.Threshold)
}

func (s *search) report(format string, args ...any) {
	s.need.Report(execution.Progress(fmt.Sprintf(format, args...)))
}
