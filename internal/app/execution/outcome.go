package execution

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"grapevine/internal/app/results"
)

// storeOutcome stores the record of an executed block where that is needed. stored is the store's record for that
// height, or nil. The block may be committed if storeOutcome returns nil. It never does once the runner's calls have
// been cancelled, even if there is nothing to store.
func (r *Runner) storeOutcome(ctx context.Context, record, stored *results.Record) error {
	r.health.begin("") // an error from here on is not the application's

	if stored == nil {
		// The store can only append, so a replay fills in no missing results.
		if r.precedesKeptRecords(record.Height) {
			return r.calls.Err()
		}
		return r.store(ctx, record) // the usual case: a new block
	}

	if stored.Block != record.Block { // the stored record belongs to an abandoned branch
		return r.replace(ctx, record)
	}

	// This is a replay, which must give the same outcome as before.
	difference := describeDifference(record, stored)
	if difference == "" {
		return r.calls.Err()
	}
	if !r.mayReplace(record.Height) {
		return r.refuseReplay(record.Height, difference)
	}

	r.cfg.Logger.Warn("a replayed block gives another hash than before",
		"height", record.Height, "before", hexOf(stored.Hash), "now", hexOf(record.Hash))
	return r.replace(ctx, record)
}

// describeDifference says how a replay differs from the stored record of the same block. It returns "" if they agree.
func describeDifference(replayed, stored *results.Record) string {
	if !bytes.Equal(stored.Hash, replayed.Hash) {
		return fmt.Sprintf("the hash %x instead of %x", replayed.Hash, stored.Hash)
	}

	hasResults := !stored.Adopted
	if hasResults && stored.Digest() != replayed.Digest() {
		return "other codes or data"
	}
	return ""
}

// refuseReplay records that the replay of a block contradicts its stored record, and returns that as an error.
func (r *Runner) refuseReplay(height uint64, difference string) error {
	refusal := fmt.Errorf("the replay of block %d gives %s, so it is not committed: "+
		"run the program that executed the block first; "+
		"if that program was wrong, start the peer once with --app-trust %[1]d", height, difference)
	saveErr := r.refused.set(height)

	r.contradicted = errors.Join(refusal, saveErr)
	return r.contradicted
}

// mayReplace reports whether this chain's records from a height on may be deleted, because they are known to be wrong.
func (r *Runner) mayReplace(height uint64) bool {
	s, _ := r.health.now()
	hasDivergedFromOthers := s.diverged != nil
	operatorVouches := r.cfg.Trust == height
	return hasDivergedFromOthers || operatorVouches
}

// precedesKeptRecords reports whether storing a record at a height would delete later ones that must stay. Those stay
// whose blocks the ledger has, and those that cannot be read.
func (r *Runner) precedesKeptRecords(height uint64) bool {
	if r.mayReplace(height) {
		return false
	}
	isKept := func(height uint64) bool {
		record, err := r.Record(height)
		return record != nil || err != nil
	}

	// A replay asks at every height of a gap. The record that was found last time saves a search through that gap.
	if r.keptAt > height && isKept(r.keptAt) {
		return true
	}

	// The first later record decides, since the blocks after an abandoned one are abandoned too.
	for r.keptAt = height + 1; r.keptAt < r.cfg.Store.Next(); r.keptAt++ {
		record, err := r.cfg.Store.Get(r.keptAt)
		if record != nil || err != nil {
			return isKept(r.keptAt)
		}
	}
	return false
}

// replace stores a record in place of those from its height on.
func (r *Runner) replace(ctx context.Context, record *results.Record) error {
	if err := r.store(ctx, record); err != nil {
		return err
	}
	r.noteReplacement(record.Height)
	return nil
}

// store makes a record durable. It retries while the disk is full or fails, so that an application that applies a block
// at once need not undo it.
func (r *Runner) store(ctx context.Context, record *results.Record) error {
	// An abandoned call may return after Run, when another node may have opened the store.
	if err := r.calls.Err(); err != nil {
		return err
	}

	r.health.begin("") // the loop now waits for the disk, not for the application
	r.health.storing(record.Height)
	for {
		err := r.cfg.Store.Put(record)
		if err == nil || ctx.Err() != nil {
			return err
		}

		r.health.fail(err)
		sleep(ctx, infoInterval)
	}
}

// prune deletes the results of deleted blocks.
func (r *Runner) prune() {
	// The record below the ledger's first block remains, since the application may be at that height.
	s, _ := r.health.now()
	firstKept := min(r.cfg.Ledger.Base()-1, s.height)
	if firstKept <= r.prunedBelow {
		return
	}

	r.prunedBelow = firstKept
	if err := r.cfg.Store.Prune(firstKept); err != nil {
		r.cfg.Logger.Error("cannot delete old results", "err", err)
	}
}

func hexOf(hash []byte) string { return fmt.Sprintf("%x", hash) }
