package fresh

import (
	"slices"
	"testing"

	"grapevine/block"
)

func TestLateTransactionsAreSoughtOnlyForTheNextBlocks(t *testing.T) {
	e := engine("a")
	for n := range byte(maxLateBlocks + 1) {
		hear(e, start, "a", ann(n+1, uint64(n+1), 1, 2))
	}
	var asked []block.ID
	pool := lacking(2)
	match := func(id block.ID, _ []uint32) PoolSize {
		asked = append(asked, id)
		return pool
	}
	if !e.MatchLate(start, match) || len(asked) != maxLateBlocks || slices.Contains(asked, blockID(maxLateBlocks+1)) || e.Stage(blockID(1)) != Gathering {
		t.Errorf("asked for %v, and the first block is %v: want the first %d, which still lack a transaction", asked, e.Stage(blockID(1)), maxLateBlocks)
	}
	pool = lacking()
	if e.MatchLate(start, match); e.Stage(blockID(1)) != Verifying {
		t.Errorf("with all its transactions the first block is %v", e.Stage(blockID(1)))
	}
}
