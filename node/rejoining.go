package node

import (
	"context"
	"fmt"
	"time"

	"grapevine/dissemination"
)

// Package catchup decides whether a node is behind. This file shows that state, and says when the opposite is certain: a node
// that has seen no proof of a longer chain need not be at its tip.

// blocksOnTheirWay is how many blocks of a busy chain a node at its tip may lack.
const blocksOnTheirWay = 2

// behind returns an error while this node is behind.
func (w *catchupWatch) behind() error {
	p := w.driver.Progress()
	switch {
	case !p.Behind:
		return nil
	case w.isOff:
		return errCatchupOff(w.ledger.Tip().Height, p.ChainHeight)
	}
	return fmt.Errorf("this node is behind, and catches up: it is at height %d of %d; if this lasts, its link, disk or processor is too slow for the load",
		w.ledger.Tip().Height, p.ChainHeight)
}

func errCatchupOff(tip, chain uint64) error {
	return fmt.Errorf("this node is at height %d of %d, and fetches no old blocks, since the setting catchup is false: set it to true, and restart the node", tip, chain)
}

// logBehind logs one line each time that this node falls behind, and one when it has caught up.
func (w *catchupWatch) logBehind(ctx context.Context) {
	var since time.Time // zero: it is live
	for ticks := time.Tick(progressInterval); await(ctx, ticks); {
		switch reason := w.behind(); {
		case reason != nil && since.IsZero():
			since = time.Now()
			if !w.disk.IsSlow() { // that cause has its own line
				w.log.Warn("this node is behind", "why", reason)
			}
		case reason == nil && !since.IsZero():
			w.log.Info("caught up", "height", w.ledger.Tip().Height, "took", time.Since(since).Round(time.Second))
			since = time.Time{}
		}
	}
}

// isAtTip reports whether this node is live, and has the blocks that the orderers are known to have.
func (w *catchupWatch) isAtTip() bool {
	if p := w.driver.Progress(); p.Behind || p.Resuming || w.notCaughtUp() != nil {
		return false
	}

	// Just after a start the node has no neighbours, and so seems to be at the tip. It first needs the orderers' heights, or a
	// block that they have signed since its start.
	now, tip := time.Now(), w.ledger.Tip()
	height, isKnown := w.chainHeight(now, tip.Height)
	hasNewBlock := tip.TimeNano > w.started.UnixNano() && len(w.host.Neighbours()) > 0
	if !isKnown && !hasNewBlock {
		return false
	}

	isBusy := now.Sub(time.Unix(0, tip.TimeNano)).Abs() <= maxTipAge && tip.Height > dissemination.CatchupGap
	if isBusy {
		return tip.Height+blocksOnTheirWay >= height
	}
	return tip.Height >= height
}

// hasCurrentRules reports whether this node is at the tip, and hears enough orderers to be sure of that.
func (n *Node) hasCurrentRules() bool {
	if n.isOrderer() && n.monitor.ready() != nil {
		return false
	}
	return n.monitor.hearsQuorum() && n.catchup.isAtTip()
}

// cannotVoteYet returns an error while one of several orderers lacks the blocks on which the others vote. A rolling
// restart stops the next orderer as soon as this one is ready, and the chain would then wait for this one.
func (w *catchupWatch) cannotVoteYet() error {
	if !w.isOrderer() || len(w.rules().Orderers) == 1 {
		return nil
	}

	// An orderer that has caught up stays ready while it lags by a few blocks, which is normal under load. Without
	// catch-up it may never get them, or see their seals.
	isLive := w.hasRejoined.Load() && !w.driver.Progress().Behind && !w.isOff
	canVote := isLive || w.isAtTip()
	w.hasRejoined.Store(canVote)
	if canVote {
		return nil
	}

	tip := w.ledger.Tip().Height
	height, isKnown := w.chainHeight(time.Now(), tip)
	if !isKnown && height <= tip {
		return errHeightUnknown
	}
	return w.explain(fmt.Errorf("this node catches up, and cannot vote yet: it is at height %d of %d", tip, max(height, tip)))
}

// updateStanding tells the driver and the pool what this node knows of the orderers.
func (n *Node) updateStanding(ctx context.Context) error {
	for ticks := time.Tick(ordererCheckInterval); await(ctx, ticks); {
		n.pressure.isOutage.Store(n.driver.IsOutage())

		isCurrent := n.hasCurrentRules()
		n.isCurrent.Store(isCurrent)
		n.driver.SetAtTip(isCurrent)
		if isCurrent {
			n.pool.DropForbidden() // on an idle chain no block does that
		}
	}
	return nil
}
