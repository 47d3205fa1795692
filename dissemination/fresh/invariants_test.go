package fresh

import (
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	for name, corrupt := range map[string]func(*Engine, *entry){
		"neighboursAreIndexed":           func(e *Engine, _ *entry) { delete(e.byID, "b") },
		"preferredAreCounted":            func(e *Engine, _ *entry) { e.preferred++ },
		"blocksAreIndexed":               func(e *Engine, b *entry) { delete(e.blocks, b.block.ID) },
		"tipSeparatesBlocks":             func(e *Engine, _ *entry) { e.tip.Height = 2 },
		"oneOrdererHasOneBlockPerHeight": func(e *Engine, b *entry) { b.block.Height = 3 },
		"laterBlocksFitTheRoom":          func(e *Engine, _ *entry) { e.room = 1 },
		"blocksNameOnlyNeighbours":       func(_ *Engine, b *entry) { b.request.to = "gone" },
		"missingTxsAreCounted":           func(_ *Engine, b *entry) { b.missingCount++ },
		"prefillIsSummed":                func(_ *Engine, b *entry) { b.prefill.bytes++ },
		"incompleteBlocksHaveADeadline":  func(_ *Engine, b *entry) { b.request = nil },
		"completeBlocksAreIdle":          func(_ *Engine, b *entry) { b.stage = Complete },
	} {
		e := engine("a", "b")
		hear(e, at(0), "a", ann(2, 2, 1))
		hear(e, at(0), "a", ann(3, 3, 1))
		testkit.NoError(t, invariants.Fresh(e))

		corrupt(e, e.above[0])
		if err := invariants.Fresh(e); err == nil || !strings.Contains(err.Error(), "fresh."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}

// A block waits for slices, and one of them brings a transaction whose short ID collides.
func TestCollisionEndsTheWaitForSlices(t *testing.T) {
	e := engine("a")
	e.SetSliceWait(func(time.Time) time.Duration { return time.Second })
	hear(e, at(0), "a", ann(1, 1, 2))
	want(t, e)
	e.MatchLate(at(1), func(block.ID, []uint32) PoolSize { return lacking() })
	want(t, e, effect.Assemble{Block: blockID(1)})

	e.BodyMismatched(at(2), blockID(1))
	want(t, e, fetched("a", 1, 1, 500*time.Millisecond))
	e.FullIDsVerified(at(3), blockID(1), lacking(2))
	testkit.NoError(t, invariants.Fresh(e))
	want(t, e, fetched("a", 1, 2, 500*time.Millisecond, 2))
}
