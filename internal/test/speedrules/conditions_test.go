package speedrules

import (
	"go/ast"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"grapevine/internal/test/testkit"
)

// exemptPackages need not list their boolean functions, since few of those are heuristics: two do I/O, and one is the BFT consensus.
var exemptPackages = []string{"dissemination", "p2p", "internal/ordering/bft"}

// Each boolean function has a row or is among other_conditions, so that a new heuristic is not forgotten.
func TestEveryConditionIsARuleOrIsListedAsNone(t *testing.T) {
	for _, p := range testkit.Must(Packages(root)) {
		if slices.Contains(exemptPackages, p.Dir) {
			continue
		}

		withoutRow := conditionsWithoutRow(t, p)
		for _, name := range withoutRow {
			if !slices.Contains(p.OtherConditions, name) {
				t.Errorf("%s: %s is not in the table. Give it a row if it exists only for speed, and otherwise add it to other_conditions", p.Dir, name)
			}
		}
		for _, name := range p.OtherConditions {
			if !slices.Contains(withoutRow, name) {
				t.Errorf("%s: %s has a row, or is no condition. Remove it from other_conditions", p.Dir, name)
			}
		}
	}
}

func conditionsWithoutRow(t *testing.T, p Package) (names []string) {
	t.Helper()
	s, err := parsePackage(filepath.Join(root, p.Dir))
	testkit.NoError(t, err)

	var inRows []string
	for _, r := range p.Rules {
		inRows = append(inRows, r.Name)
		inRows = slices.AppendSeq(inRows, maps.Keys(r.With))
	}

	for _, d := range s.definitions() {
		isInvariant := filepath.Base(s.positions.Position(d.node.Pos()).Filename) == "invariants.go"
		hasRow := slices.ContainsFunc(inRows, d.hasName)
		if returnsBool(d.node) && !isInvariant && !hasRow {
			names = append(names, d.fullName())
		}
	}
	return names
}

func returnsBool(node ast.Node) bool {
	function, isFunction := node.(*ast.FuncDecl)
	if !isFunction || function.Type.Results.NumFields() != 1 {
		return false
	}
	return types.ExprString(function.Type.Results.List[0].Type) == "bool"
}
