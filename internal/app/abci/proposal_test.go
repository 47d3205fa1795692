package abci

import (
	"slices"
	"strings"
	"testing"
)

func TestProcessProposalDecidesOnlyAtHeightsWhoseRulesSkip(t *testing.T) {
	judged := 0 // block 2; the fake also does so in FinalizeBlock
	f := &fake{rejects: func(txs []string) bool {
		if slices.Contains(txs, "b7") {
			judged++
		}
		return slices.Contains(txs, "a7")
	}}
	c, _ := connect(t, f.dial, t.TempDir())
	c.Chain.SkipsNothing = func(height uint64) bool { return height > 1 }

	executeAndCommit(t, c, blockOf(1, "a0", "a7"))
	executeAndCommit(t, c, blockOf(2, "b0", "b7"))
	if got, want := strings.Join(f.written, " "), "a0 b0 b7"; got != want {
		t.Errorf("the application has executed %q, want %q", got, want)
	}
	if judged != 1 {
		t.Errorf("block 2 is in %d calls, want only FinalizeBlock", judged)
	}
}
