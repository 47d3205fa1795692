package statesync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

// fetch gets what this peer lacks of an option. The blocks come before the chunks, since the others may prune them during a long download.
func (s *search) fetch(ctx context.Context, o *option, state *chain.State) (*snapshots.Snapshot, error) {
	m, err := s.manifestOf(ctx, o)
	if err != nil {
		return nil, err
	}
	if m.State.Height != o.height {
		return nil, fmt.Errorf("its manifest has the height %d", m.State.Height)
	}
	if err := s.check(m); err != nil {
		return nil, err
	}
	if !s.choice.vouchesFor(o.manifest) {
		if err := s.dissent(ctx, m.State, s.stateAt); err != nil {
			return nil, fmt.Errorf("%w: wait until the wrong replica is repaired, or start once with --app-snapshot and a hash that you trust", err)
		}
	}

	if !s.isAboveLedger {
		if err := s.awaitBlocks(ctx, o.height); err != nil {
			return nil, err
		}
		if err := s.check(m); err != nil { // again, since the ledger now knows its block
			return nil, err
		}
	}
	return s.store(ctx, o, m, state)
}

// store saves the manifest and the certificate of a snapshot, and downloads its missing chunks.
func (s *search) store(ctx context.Context, o *option, m *certificate.Manifest, state *chain.State) (_ *snapshots.Snapshot, err error) {
	select {
	case s.fetching <- struct{}{}:
		defer func() { <-s.fetching }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil { // then the members may not have been heard either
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
	if s.need.Support == transfer.OwnHeights {
		listed := transfer.Listed{Height: m.State.Height, Descriptor: m.Descriptor}
		if err := s.cfg.App.(transfer.Remote).Refuses(listed); err != nil {
			return err
		}
	}
	if s.isAbandoned(m.State) {
		return fmt.Errorf("its block %s is on another branch of the chain", m.State.Block.Short())
	}

	// A certificate may be older than a repair, or come from a single orderer whose replica is wrong. So it overrules no results
	// without a verdict.
	if !s.hasDiverged && s.isContradicted(m.State) && !s.choice.vouchesFor(m.Hash()) {
		return errors.New("this peer has computed another state for that block: compare the hashes with other peers, " +
			"and if this peer's are wrong, stop it and run peer reset results")
	}
	return nil
}

// awaitBlocks has the ledger fetch the blocks above a height, and waits for them.
func (s *search) awaitBlocks(ctx context.Context, height uint64) error {
	l := s.cfg.Ledger
	s.cfg.Runner.Fetch(height) // that block too, if a neighbour has it: see KeepFrom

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

	// Downloads must not pile up. A newer one stays, since its sources may return. So does the newest complete snapshot, even if
	// the ledger lacks its blocks: it may be the last copy of the state.
	hasComplete := false
	for _, other := range s.cfg.Store.All() {
		isUseless := !other.IsComplete() || (hasComplete && !s.continuesFrom(other.Manifest.State))
		if other.Height() < stored.Height() && isUseless {
			s.remove(other)
		}
		hasComplete = hasComplete || other.IsComplete()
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
