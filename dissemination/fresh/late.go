package fresh

import (
	"slices"
	"time"

	"grapevine/block"
)

// A transaction whose packet was lost reaches the pool after the announcement of its block, but often before the answer to the Fetch.
// The limits keep the search for such transactions cheap, whatever blocks an orderer signs.
const (
	maxLateBlocks = 4   // from the tip on
	maxLateTxs    = 256 // that a block lacks
)

// MatchLate completes blocks with transactions that have just entered the pool. Match returns which of a block's missing transactions
// are among them. MatchLate reports whether a later call could find more.
func (e *Engine) MatchLate(now time.Time, match func(id block.ID, missing []uint32) PoolSize) (awaitsMore bool) {
	for _, b := range e.above[:min(len(e.above), maxLateBlocks)] {
		if b.stage != Gathering || b.asShards || b.missingCount > maxLateTxs {
			continue
		}
		var found prefill
		poolSize := match(b.block.ID, b.missing())
		for _, index := range b.missing() {
			if size := poolSize(index); size > 0 {
				found.indexes, found.sizes = append(found.indexes, index), append(found.sizes, size)
			}
		}
		e.onTxs(now, b, 0, found.indexes, found.sizes, nil)
	}
	return slices.ContainsFunc(e.above, func(b *entry) bool { return b.stage == Gathering && !b.asShards })
}
