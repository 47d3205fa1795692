package fresh

import (
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/dissemination/message"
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

func TestBlockThatCatchUpBringsIsNeitherFetchedNorPulled(t *testing.T) {
	for _, isBrought := range []bool{false, true} {
		e := engine("a", "b")
		e.SetCatchUp(func(uint64) bool { return isBrought })

		hear(e, at(0), "a", ann(2, 2, 0)) // it lacks a transaction, and its parent is unknown
		e.Tick(at(100))

		effects := e.Effects()
		isFetched := len(messages[*message.Fetch](effects)) > 0
		isPulled := len(messages[*message.Pull](effects)) > 0
		if isFetched == isBrought || isPulled == isBrought {
			t.Errorf("catch-up brings the blocks: %v, but fetched: %v, and pulled: %v", isBrought, isFetched, isPulled)
		}
	}
}

// After a time-out the answer is probably queued on a slow link, and a pull would bring a second copy.
func TestBlockIsNoGapWhileALateAnswerMayArrive(t *testing.T) {
	e := engine("a", "b")
	hear(e, at(0), "a", ann(1, 1, 0))
	request := only[*message.Fetch](t, e)

	timeout := start.Add(request.Msg.Wait)
	e.Tick(timeout)
	e.Tick(timeout.Add(gapDelay))

	if pulls := messages[*message.Pull](e.Effects()); len(pulls) > 0 {
		t.Errorf("sent the pull %+v, want none", pulls[0].Msg)
	}
}
