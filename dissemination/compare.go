package dissemination

import (
	"time"

	"grapevine/block"
	"grapevine/chain"
)

// Old blocks are not announced, so that peers on two branches would never see each other's headers. They show each other one, as an
// inquiry: when they connect, and when a block has another parent than the tip. See finality.Decisions.ComparedHeight.

// headerToShow returns the inquiry for a neighbour whose chain ends at a height, or nil. It reads the ledger, so the loop must not call it.
func (v *chainView) headerToShow(tip uint64) []byte {
	height := v.decisions.Load().ComparedHeight(v.cfg.Ledger.State(), tip)
	if height == 0 {
		return nil
	}
	h, err := v.cfg.Ledger.Header(height)
	if err != nil {
		return nil // the block is pruned, or the ledger has logged the error
	}
	return chain.EncodeInquiry(&h)
}

// showTip shows the last header to all neighbours.
func (v *chainView) showTip() {
	inquiry := v.headerToShow(v.cfg.Ledger.Tip().Height)
	v.post(func(l *loop, _ time.Time) {
		for _, to := range l.neighbours {
			l.sendIfCurrent(to, inquiry)
		}
	})
}

// compare compares a neighbour's header with the ledger. One that does not verify is ignored, since an inquiry need not have a signature,
// and the sender's chain may have other rules.
func (v *chainView) compare(h *block.SignedHeader) {
	if v.decisions.Load().ComparedHeight(v.cfg.Ledger.State(), h.Height) > 0 && !v.loadCommitted(h) && v.checkHeader(h) == nil {
		v.checkAgainstChain(h, h.Header.ID())
	}
}
