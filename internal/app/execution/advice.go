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
