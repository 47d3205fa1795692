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
	"grapevine/internal/app/certificate"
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
	// connectTimeout is how long after its start a peer waits for the orderers' answers.
	connectTimeout = 15 * time.Second
)

// search is one call of Find.
type search struct {
	*Keeper
	need        execution.Need
	hasDiverged bool
	choice      choice
}

// Find implements execution.Snapshots.
func (k *Keeper) Find(ctx context.Context, need execution.Need) (*snapshots.Snapshot, error) {
	rules := k.rules()
	certifiesAlone := rules.Threshold == 1 && rules.IsOrderer(k.cfg.Key.Public())
	hasDiverged := k.cfg.Runner.Diverged() != nil
	s := search{k, need, hasDiverged, choice{
		above:        need.Above,
		below:        need.Below,
		vouched:      k.cfg.Vouched,
		rejected:     need.Rejected,
		doubtsOwn:    hasDiverged || need.IsRepeated,
		needsWitness: hasDiverged && certifiesAlone,
		tried:        map[optionKey]bool{},
		failures:     map[block.PublicKey]int{},
	}}

	hasVouched := k.cfg.Vouched != block.ID{}
	if !k.isOn() && !hasVouched {
		if found := s.onDisk(ctx); found != nil {
			return found, nil
		}
		return nil, errors.New("this peer has no snapshot: if the network has them, set snapshot_interval")
	}

	// An ABCI application takes only one snapshot, so it waits until the ledger is known to reach the network's height from there.
	isCaughtUp := k.cfg.IsCaughtUp()
	prefersOwn := !hasVouched && !s.choice.doubtsOwn
	if prefersOwn && (isCaughtUp || need.Support == transfer.OnRequest) {
		if found := s.onDisk(ctx); found != nil {
			return found, nil
		}
	}

	if !isCaughtUp {
		k.cfg.Ledger.Retain(0) // so that it may skip blocks that no peer has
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
		if !isTrusted || s.check(stored.Manifest) != nil || stored.Height() > s.cfg.Ledger.Tip().Height {
			continue
		}

		key := optionKey{stored.Height(), stored.Hash}
		switch continues := s.continuesFrom(stored.Manifest.State); {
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
		if best == nil && s.mayHearMore(answers, state.Rules()) {
			return nil, execution.Progress("the peer connects to the orderers, to ask them for a snapshot")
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

// errNone says why no option will do. It names no manifest, since an operator must not vouch for what some member claims.
func (s *search) errNone(options []*option, rules *chain.Rules) error {
	switch {
	case s.need.Below > 0:
		return fmt.Errorf("--app-trust asks for a replay of block %d, and there is no snapshot below it: omit the flag to use a later one", s.need.Below)
	case s.choice.needsWitness:
		return errors.New("no other member holds a snapshot that this orderer has certified")
	case len(options) == 0:
		return errors.New("no member offers a snapshot: check snapshot_interval and the status of the other peers")
	}
	return fmt.Errorf("no offered snapshot is certified by %d of the current orderers: unless as many have a state already, "+
		"start once with --app-snapshot and the hash in the status of a peer that you trust", rules.Threshold)
}

// fetch gets what this peer lacks of an option. The blocks come before the chunks, since the others may prune them during a long download.
func (s *search) fetch(ctx context.Context, o *option, state *chain.State) (*snapshots.Snapshot, error) {
	m, err := s.manifestOf(ctx, o)
	if err != nil {
		return nil, err
	}
	if m.State.Height != o.height {
		return nil, fmt.Errorf("its manifest has the height %d", m.State.Height)
	}
	if err := s.awaitBlocks(ctx, o.height); err != nil {
		return nil, err
	}
	if err := s.check(m); err != nil {
		return nil, err
	}

	stored := s.cfg.Store.Find(o.manifest)
	switch {
	case stored != nil && s.wasCertified(stored):
	case len(o.signatures) >= state.Rules().Threshold:
		stored, err = s.cfg.Store.Add(m, snapshots.Signed{At: max(state.Tip.Height+1, o.height), Signatures: o.signatures})
	case s.choice.vouchesFor(o.manifest):
		stored, err = s.cfg.Store.Add(m, s.signAlone(o.manifest))
	default:
		err = errors.New("it has just been deleted")
	}
	if err != nil {
		return nil, err
	}

	if s.verify(ctx, stored) {
		return stored, nil
	}
	return stored, s.download(ctx, stored, o.sources)
}

// manifestOf returns an option's manifest, from the disk or from the first source that has it.
func (s *search) manifestOf(ctx context.Context, o *option) (*certificate.Manifest, error) {
	if stored := s.cfg.Store.Find(o.manifest); stored != nil {
		return stored.Manifest, nil
	}

	failure := errors.New("no member offers it")
	for _, source := range o.sources {
		m, err := s.cfg.Peers.Manifest(ctx, source, o.manifest)
		if err == nil {
			return m, nil
		}
		failure = fmt.Errorf("no member sends its manifest: %w", err)
	}
	return nil, failure
}

// check returns an error if a snapshot is known to be of no use here.
func (s *search) check(m *certificate.Manifest) error {
	if isStream := len(m.Descriptor) == 0; isStream != (s.need.Support == transfer.OnRequest) {
		return errors.New("another kind of application has made it")
	}
	if s.isAbandoned(m.State) {
		return fmt.Errorf("its block %s is on another branch of the chain", m.State.Block.Short())
	}

	// A certificate may be older than a repair, or come from a single orderer whose replica is wrong. So it overrules no results
	// without a verdict.
	if !s.hasDiverged && s.isContradicted(m.State) && !s.choice.vouchesFor(m.Hash()) {
		return errors.New("this peer has computed another state for that block: compare the hashes with other peers, " +
			"and if this peer's are wrong, stop it and delete its results directory")
	}
	return nil
}

// awaitBlocks has the ledger fetch the blocks above a height, and waits for them.
func (s *search) awaitBlocks(ctx context.Context, height uint64) error {
	l := s.cfg.Ledger
	l.Retain(height) // that block too, if a neighbour has it: see KeepFrom

	type position struct{ base, tip, backfilled uint64 }
	var last position
	var movedAt time.Time
	for {
		if _, isKnown := s.blockAt(height); isKnown && l.Base() <= height+1 {
			return nil
		}

		if now := (position{l.Base(), min(l.Tip().Height, height), s.cfg.Backfilled()}); now != last {
			last, movedAt = now, time.Now()
		}
		if time.Since(movedAt) > blockTimeout {
			return fmt.Errorf("the ledger has the blocks %d to %d, and does not get those between it and the snapshot: wait for the next snapshot, "+
				"or if this peer has pruned them, stop it and move its ledger away (peer ledger reset)", l.Base(), l.Tip().Height)
		}

		s.report("the peer fetches the blocks above height %d, and has those from %d on", height, l.Base())
		if !sleep(ctx, firstPause) {
			return ctx.Err()
		}
	}
}

// download fetches the missing chunks.
func (s *search) download(ctx context.Context, stored *snapshots.Snapshot, sources []block.PublicKey) error {
	if len(sources) == 0 {
		return fmt.Errorf("%d of its chunks are damaged or missing, and no member offers it", len(stored.Missing()))
	}

	// Unfinished downloads must not pile up. A newer one stays, since its sources may return.
	for _, other := range s.cfg.Store.All() {
		isUseless := !other.IsComplete() || !s.continuesFrom(other.Manifest.State)
		if other.Height() < stored.Height() && isUseless {
			s.remove(other)
		}
	}

	chunks := len(stored.Manifest.Chunks)
	mebibytes := float64(stored.Manifest.Size()) / (1 << 20)
	report := func() {
		s.report("the peer downloads the snapshot at height %d (%.1f MiB), and has %d of %d chunks",
			stored.Height(), mebibytes, chunks-len(stored.Missing()), chunks)
	}
	report()
	return s.cfg.Peers.Download(ctx, stored, sources, report)
}

func (s *search) report(format string, args ...any) {
	s.need.Report(execution.Progress(fmt.Sprintf(format, args...)))
}
