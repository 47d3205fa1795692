package catchup

import "time"

// Near the tip of a busy chain, catch-up works beside slices and repair. Each block has to come in only one of these ways:
// a peer whose link is half full would never reach the tip if it got the new blocks twice.

// SetAwaited sets the function that reports whether the block at a height waits for transactions that are on their way.
// Such a block is not requested, so the wait must be bounded.
func (e *Engine) SetAwaited(isAwaited func(now time.Time, height uint64) bool) {
	e.isAwaited = isAwaited
}

// Brings reports whether the block at a height has been received or requested, so that it needs no repair. A request
// counts only while the chain is well ahead, since a neighbour could attract it with a false height.
func (e *Engine) Brings(height uint64) bool {
	if _, isHere := e.pending[height]; isHere || e.standing.isBehind {
		return true
	}

	isWellBehind := e.standing.chain > e.tip+smallGap
	hasHeight := func(r *request) bool {
		isTrusted := r.isSole || isWellBehind
		isInRange := r.next <= height && height <= r.to
		return isTrusted && !r.snapshot && isInRange
	}
	return len(e.peers.openRequests(hasHeight)) > 0
}
