package execution

import "fmt"

// RebuildAdvice says how to replace the application's state. It advises a reset only if the ledger can replay the chain, and
// never a deletion: the state may be the last copy of what the ledger has lost.
func (r *Runner) RebuildAdvice() string {
	if base := r.cfg.Ledger.Base(); base > 1 {
		return fmt.Sprintf("replace the state only by a correct copy, since the ledger begins at block %d and cannot rebuild it", base)
	}
	return "reset the application by moving its state aside"
}
