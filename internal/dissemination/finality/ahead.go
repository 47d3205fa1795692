package finality

import (
	"slices"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// A peer keeps no seal that is more than MaxAhead above its tip. But with its header, such a seal proves that the peer is behind.

// aheadHeader is a verified header that was more than MaxAhead above the tip.
type aheadHeader struct {
	id block.ID
	header
}

// WantsAhead reports whether a seal with a claimed height is worth verifying as such a proof. Proven is the height of the best one
// so far, and signed that of the last verified header: a peer that lacks a change of the rules can verify no new header.
func WantsAhead(tip, proven, signed, height uint64) bool {
	return signed > tip && height > max(tip, proven)
}

// keepAhead keeps the last headers of each orderer, so that a faulty one displaces only its own.
func (c *Core) keepAhead(id block.ID, h *block.Header) {
	list := c.ahead[h.Producer]
	if slices.ContainsFunc(list, func(x aheadHeader) bool { return x.id == id }) {
		return
	}

	if len(list) == MaxAhead {
		list = slices.Delete(list, 0, 1)
	}
	put(&c.ahead, h.Producer, append(list, aheadHeader{id, header{h.Height, h.Params, h.Producer}}))
}

// proveAhead reports the height of a seal, if keepAhead has its header.
func (c *Core) proveAhead(from wire.PeerID, claim Claim) {
	for _, list := range c.ahead {
		for _, x := range list {
			if x.id == claim.Seal.Block && x.rules == claim.Rules {
				c.emit(Ahead{from, x.height})
			}
		}
	}
}
