package mempool

import (
	"testing"

	"grapevine/block"
)

// The second of three transactions expires. A leader that lacks all gets the third first, since reconciliation proceeds
// by ranges of hashes.
func TestNeighbourKeepsTheOrderAcrossAnExpiredTx(t *testing.T) {
	first, brief, last := newTx(1, 1, 100, 1), newTx(1, 2, 1, 1), newTx(1, 3, 100, 1)
	neighbour, leader := mustOpen(t, Config{}), mustOpen(t, Config{Height: 1})
	deliver(neighbour, "origin", sentBy(t, mustOpen(t, Config{}), first, brief, last)...)
	neighbour.Committed(orderTime, 1, nil)

	var key block.SipKey
	for _, wanted := range []*block.Tx{last, first} {
		deliver(leader, "neighbour", neighbour.BySaltedHashInTurns(key, []uint64{key.Sum64(wanted.ID())}, 1<<20)...)
	}
	wantNextBlock(t, leader, first, last)
}
