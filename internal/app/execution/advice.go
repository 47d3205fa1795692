package execution

import (
	"fmt"

	"grapevine/internal/app/transfer"
)

const resetAdvice = "reset the application by moving its state aside"

// restoresAfterReset reports whether the runner looks for a snapshot in the network if the application is empty.
func (r *Runner) restoresAfterReset() bool { return r.snapshots.IsOn && r.support() != transfer.None }

// RebuildAdvice says how to replace the application's state. It advises a reset only if a replay or a snapshot can follow, and
// never a deletion: the state may be the last copy of what the ledger has lost.
func (r *Runner) RebuildAdvice() string {
	base := r.cfg.Ledger.Base()
	switch {
	case base <= 1:
		return resetAdvice
	case r.restoresAfterReset():
		return resetAdvice + ", and the peer restores it if the network has a certified snapshot"
	}
	return fmt.Sprintf("replace the state only by a correct copy, since the ledger begins at block %d and cannot rebuild it", base)
}

// errMayBePartial is the error for a state above height 0 that the marker covers. The peer neither uses nor overwrites it: only the
// operator knows whether a restore has left it, or whether it was put back and is the last copy.
func (r *Runner) errMayBePartial(height uint64) error {
	err := fmt.Errorf("its restore from a snapshot is incomplete, and it reports height %d: if you have put a whole state back, "+
		"start once with --app-trust %[1]d; otherwise %s", height, resetAdvice)

	last := r.rounds.lastFailure()
	if last == nil {
		return err
	}
	return fmt.Errorf("%w; the last attempt: %w; if no snapshot works, put its last state back; %s", err, last, replayAdvice(r.cfg.Ledger.Base()))
}

// errIncomplete is the error for a partial state that no snapshot has replaced.
func (r *Runner) errIncomplete(cause error) error {
	return fmt.Errorf("its restore from a snapshot is incomplete: %w; put its last state back, or %s; %s",
		cause, resetAdvice, replayAdvice(r.cfg.Ledger.Base()))
}

// replayAdvice says how to do without snapshots that the application cannot restore, given the ledger's first height.
func replayAdvice(base uint64) string {
	if base > 1 {
		return "the ledger is pruned, so the program must be able to read a snapshot"
	}
	return "to replay the chain instead, stop the peer, reset the application, run peer reset snapshots, " +
		"and start once with --snapshot-interval 0 --keep all" // without snapshots, the peer prunes what the application releases
}
