package node

import "fmt"

// cannotVoteYet returns an error while one of several orderers lacks the blocks on which the others vote. A rolling
// restart stops the next orderer as soon as this one is ready, and the chain would then wait for this one.
func (w *catchupWatch) cannotVoteYet() error {
	if !w.isOrderer() || len(w.rules().Orderers) == 1 {
		return nil
	}

	// Once it has been at the tip, a short gap is usual.
	progress := w.driver.Progress()
	tip := w.ledger.Tip().Height
	staysLive := w.hasRejoined.Load() && !progress.Behind
	canVote := staysLive || progress.IsAtTip(tip)

	w.hasRejoined.Store(canVote)
	if canVote {
		return nil
	}
	return w.explain(fmt.Errorf("this node catches up, and cannot vote yet: it is at height %d of %d", tip, max(progress.Confirmed, tip)))
}
