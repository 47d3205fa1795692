package archtest

import (
	"go/ast"
	"strings"
	"testing"
)

func TestShortRunsLeaveOutLongTests(t *testing.T) {
	hasLong, leavesOut := map[string]bool{}, map[string]bool{}
	for _, f := range readModule(t) {
		leavesOut[f.dir] = leavesOut[f.dir] || f.uses("internal/test/testkit", "Run") || f.uses("cmd/internal/cli/clitest", "Main")
		for _, d := range f.syntax.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && (strings.HasPrefix(fn.Name.Name, "TestLarge") || strings.HasPrefix(fn.Name.Name, "TestSoak")) {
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
