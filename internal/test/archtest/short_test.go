package archtest

import (
	"go/ast"
	"regexp"
	"testing"
)

func TestShortRunsLeaveOutLongTests(t *testing.T) {
	long := regexp.MustCompile("^Test(Large|Soak)[A-Z]")
	hasLong, leavesOut := map[string]bool{}, map[string]bool{}
	for _, f := range readModule(t) {
		leavesOut[f.dir] = leavesOut[f.dir] || f.uses("internal/test/testkit", "Run") || f.uses("cmd/internal/cli/clitest", "Main")
		for _, d := range f.syntax.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && long.MatchString(fn.Name.Name) {
				hasLong[f.dir] = true
			}
		}
	}
	for dir := range hasLong {
		if !leavesOut[dir] {
			t.Errorf("%s has tests named TestLarge… or TestSoak…: let its TestMain call testkit.Run", dir)
		}
	}
}

// Without testkit.Run, the campaign would pass a package whose bounds it has not enforced.
func TestFiguresReachTheCampaign(t *testing.T) {
	records, enforces := map[string]bool{}, map[string]bool{}
	for _, f := range readModule(t) {
		enforces[f.dir] = enforces[f.dir] || f.uses("internal/test/testkit", "Run") || f.uses("cmd/internal/cli/clitest", "Main")
		for _, name := range []string{"AtMost", "AtMostInRealTime", "AtLeast", "MedianAtMost"} {
			if f.uses("internal/test/testkit", name) {
				records[f.dir] = true
			}
		}
	}

	for dir := range records {
		if !enforces[dir] {
			t.Errorf("%s records figures: let its TestMain call testkit.Run", dir)
		}
	}
}
