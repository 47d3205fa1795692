package node

import (
	"fmt"
	"time"
)

// cannotVoteYet returns an error while one of several orderers lacks the blocks on which the others vote. A rolling
// restart stops the next orderer as soon as this one is ready, and the chain would then wait for this one.
func (w *catchupWatch) cannotVoteYet() error {
	if !w.isOrderer() || len(w.rules().Orderers) == 1 {
		return nil
	}

	// An orderer that has caught up stays ready while it lags by a few blocks, which is normal under load.
	progress := w.driver.Progress()
	if w.hasRejoined.Load() && !progress.Behind {
		return nil
	}

	// Just after a start the node has no neighbours, and so seems to be at the tip. It first needs the other orderers'
	// heights, or a block that they have signed since its start.
	tip := w.ledger.Tip().Height
	height, isKnown := w.chainHeight(time.Now(), tip)
	hasNewBlock := w.ledger.Tip().TimeNano > w.started.UnixNano() && len(w.host.Neighbours()) > 0
	isKnown = isKnown || hasNewBlock

	progress.Confirmed = max(progress.Confirmed, height, tip)
	canVote := isKnown && progress.IsAtTip(tip)
	w.hasRejoined.Store(canVote)

	switch {
	case canVote:
		return nil
	case !isKnown:
		return errHeightUnknown
	}
	return w.explain(fmt.Errorf("this node catches up, and cannot vote yet: it is at height %d of %d", tip, progress.Confirmed))
}
