package txpace

import (
	"time"

	"grapevine/dissemination/txs"
)

// IsNew reports whether a neighbour may have missed the gossip of recent transactions, so that a comparison considers all of them.
// ConnectedAt is zero if the driver has not added the neighbour yet.
func IsNew(now, connectedAt time.Time) bool {
	return connectedAt.IsZero() || now.Sub(connectedAt) < txs.SettleAge
}

// MayWant reports whether a peer requests what it lacks of a neighbour's inventory. It leaves that of a new neighbour which claims to be more
// than gap blocks ahead to a later comparison, since the proof that this peer is behind is on its way.
func MayWant(isNew bool, tip, neighbourTip, gap uint64) bool {
	return !isNew || neighbourTip <= tip+gap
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
