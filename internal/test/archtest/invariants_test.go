package archtest

import (
	"go/ast"
	"path"
	"slices"
	"strings"
	"testing"
)

// Checks of invariants are slow, and no message may end a process. So apart from tests only the files invariants.go know of
// them, and only the event world, which the node's program does not link, calls into such a file.
func TestOnlyTheEventWorldChecksInvariants(t *testing.T) {
	const hook = "internal/hooks/invariants"
	files := slices.DeleteFunc(slices.Clone(readModule(t)), func(f file) bool { return f.test })
	isChecks := func(f file) bool { return path.Base(f.path) == "invariants.go" }

	declared := map[string][]string{} // the functions of each core's checks, by directory
	for _, f := range files {
		if isChecks(f) && f.core() {
			declared[f.dir] = functionsOf(f)
		}
	}
	if len(declared) == 0 {
		t.Fatal("no core has a file invariants.go")
	}

	for _, f := range files {
		if isChecks(f) && (f.core() || f.dir == "testnet/events") {
			continue
		}
		if slices.Contains(f.imports, modulePrefix+hook) {
			t.Errorf("%s imports %s", f.path, hook)
		}
		for n := range ast.Preorder(f.syntax) {
			name, ok := n.(*ast.Ident)
			if ok && (strings.EqualFold(name.Name, "CheckInvariants") || slices.Contains(declared[f.dir], name.Name)) {
				t.Errorf("%s uses %s, which is a name of invariants.go", f.path, name.Name)
			}
		}
	}
}

func functionsOf(f file) (names []string) {
	for _, d := range f.syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Name.Name != "init" {
			names = append(names, fn.Name.Name)
		}
	}
	return names
}
