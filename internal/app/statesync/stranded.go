package statesync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/internal/app/execution"
	"grapevine/internal/app/transfer"
)

// A ledger is stranded if no peer has its next block any more. It can continue only by discarding its blocks, which may be the last
// copy of the state. So the peer first gets a snapshot that replaces them.

// strandedPause is the time between two searches of a stranded peer.
const strandedPause = 3 * time.Second

// fetchReplacements gets a snapshot above the ledger's tip whenever the ledger is stranded, until ctx is done.
func (k *Keeper) fetchReplacements(ctx context.Context) {
	for sleep(ctx, pollInterval) {
		support := transfer.SupportOf(k.cfg.App)
		if support == transfer.None || !k.cfg.IsStranded() || k.HoldsReplacement() {
			k.tracker.stranded("")
			continue
		}

		if err := k.Distrust(); err != nil {
			k.tracker.stranded(err.Error())
			continue
		}

		report := func(p execution.Progress) { k.tracker.stranded(string(p)) }
		s := k.newSearch(execution.Need{Above: k.cfg.Ledger.Tip().Height, Support: support, Report: report})
		s.isAboveLedger = true
		found, err := s.inNetwork(ctx)
		if err != nil {
			k.tracker.stranded(err.Error())
			sleep(ctx, strandedPause)
			continue
		}

		k.cfg.Logger.Info("a snapshot of the state can replace the ledger's blocks", "height", found.Height(), "manifest", found.Hash)
		k.replacement.Store(found)
	}
}

// Distrust implements execution.Snapshots.
func (k *Keeper) Distrust() error {
	if k.isDisputed() {
		return errors.New("the only orderer has computed another state than this replica: " + disputeRemedy)
	}
	if failed := k.failed.Load(); failed != nil {
		return fmt.Errorf("a restore has failed (%s), so the program must be able to read a snapshot first: "+
			"then stop the peer, run peer ledger reset, and reset the application by moving its state aside", failed.Error)
	}
	return nil
}

// HoldsReplacement implements execution.Snapshots.
func (k *Keeper) HoldsReplacement() bool {
	s := k.replacement.Load()
	if s == nil || k.Distrust() != nil {
		return false
	}
	return s.Height() > k.cfg.Ledger.Tip().Height && s.IsComplete() && k.cfg.Store.Find(s.Hash) == s
}

// Stranded says why a stranded ledger keeps its blocks, or is nil.
func (k *Keeper) Stranded() error { return k.tracker.whyStranded() }
