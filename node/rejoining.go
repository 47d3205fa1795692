package node

import "fmt"

// votingGap is the number of blocks that are on their way to an orderer which takes part in the votes.
const votingGap = 2

// cannotVoteYet returns an error while one of several orderers lacks the blocks on which the others vote. A rolling
// restart stops the next orderer as soon as this one is ready, and the chain would then wait for this one.
func (w *catchupWatch) cannotVoteYet() error {
	if !w.isOrderer() || len(w.rules().Orderers) == 1 {
		return nil
	}

	// Once it has been at the tip, a short gap is usual.
	progress := w.driver.Progress()
	tip := w.ledger.Tip().Height
	isAtTip := w.hasRejoined.Load() || progress.Confirmed <= tip+votingGap
	canVote := isAtTip && !progress.Behind

	w.hasRejoined.Store(canVote)
	if canVote {
		return nil
	}
	return w.explain(fmt.Errorf("this node catches up, and cannot vote yet: it is at height %d of %d", tip, max(progress.Confirmed, tip)))
}
