package txpace

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/txs"
)

// maxBehind is the number of blocks by which a peer may be behind the orderer and still compare pools. While its last block is younger than
// recentBlock it may be Standing.Gap behind, since many blocks are on their way in a fast network (guesses).
const (
	maxBehind   = 4
	recentBlock = time.Second
)

// behindTTL is how long the highest header shows that a peer is behind (a guess). A faulty orderer can sign one that the chain never reaches.
const behindTTL = 10 * time.Second

// Header describes the highest header that has been announced to a peer.
type Header struct {
	Height    uint64
	At        time.Time // when it was first announced
	NeedsSeal bool      // it is only a proposal
}

// Proven returns the height of the chain that the header proves. A proposal proves the height of its parent, which is decided, but with
// BFT may still lack its seal.
func (h Header) Proven() uint64 {
	if h.Height > 0 && h.NeedsSeal {
		return h.Height - 1
	}
	return h.Height
}

// Standing is what a peer knows of its distance from the end of the chain.
type Standing struct {
	Tip       block.Tip // of its ledger
	Highest   Header
	BFT       bool
	Confirmed uint64 // see catchup.Progress
	Gap       uint64 // catchup.Gap
}

// IsBehind reports whether the orderer has signed several blocks that this peer does not have. The pool of such a peer has many
// transactions that others have committed. So to compare pools would cost it much, and find little. With BFT most neighbours have
// to be that far ahead instead, since a faulty orderer can sign one higher header after another.
func (s Standing) IsBehind(now time.Time) bool {
	limit := s.Tip.Height + maxBehind
	if now.Sub(time.Unix(0, s.Tip.TimeNano)).Abs() < recentBlock {
		limit = s.Tip.Height + s.Gap
	}
	if s.BFT {
		return s.Confirmed > limit
	}
	return s.Highest.Proven() > limit && now.Sub(s.Highest.At) < behindTTL
}

// IsNew reports whether a neighbour may have missed the gossip of recent transactions, so that a comparison considers all of them.
// ConnectedAt is zero if the driver has not added the neighbour yet.
func IsNew(now, connectedAt time.Time) bool {
	return connectedAt.IsZero() || now.Sub(connectedAt) < txs.SettleAge
}

// ordererComparisons is the maximum number of orderers that OrderersToCompare chooses.
const ordererComparisons = 4

// OrderersToCompare returns the indexes of a few random orderers, if the pool has transactions that gossip should have delivered by now.
// Oldest is the arrival of its oldest transaction, or zero. Perm returns a random permutation.
func OrderersToCompare(now, oldest time.Time, orderers int, perm func(n int) []int) []int {
	if oldest.IsZero() || now.Sub(oldest) < txs.SettleAge {
		return nil
	}
	return perm(orderers)[:min(orderers, ordererComparisons)]
}
