package recovery

import (
	"math"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/chain"
)

// A recovery keeps the block that may have a seal, whatever heights and terms the orderers report, and in whichever order they answer.
func TestRecoveryChoosesTheLogWithTheSignedBlocks(t *testing.T) {
	at := func(height uint64, timeNano int64) *block.Block {
		return block.New(block.SignedHeader{Header: block.Header{Height: height, TimeNano: timeNano}}, nil)
	}
	answer := func(signed *block.Block, term uint64, blocks ...*block.Block) Log {
		return Log{Frozen: &chain.Frozen{SignedHeight: signed.Height, SignedID: signed.ID(), Term: term}, Blocks: blocks}
	}
	tip, next, rival := at(7, 1), at(8, 2), at(8, 3)
	for name, logs := range map[string][]Log{
		"the signer has lost the block":       {answer(next, 0), answer(tip, 1, next)},
		"a height is claimed without a block": {answer(next, 1, next), answer(at(math.MaxInt64, 4), 9)},
		"fewer orderers have signed a rival":  {answer(next, 1, next), answer(next, 1, next), answer(rival, 9, rival)},
		"most orderers are behind":            {answer(tip, 1, tip), answer(tip, 1, tip), answer(next, 1, next)},
		"nobody has signed the block":         {answer(tip, 1, rival), answer(tip, 2, next)},
	} {
		for range 2 {
			if got := furthestLog(logs, tip.Height); !slices.Equal(got, []*block.Block{next}) {
				t.Errorf("%s: the recovery continues with %d blocks, and not with block %s alone", name, len(got), next.ID().Short())
			}
			slices.Reverse(logs)
		}
	}
}
