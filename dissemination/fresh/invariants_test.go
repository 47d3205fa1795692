package fresh

import (
	"strings"
	"testing"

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
