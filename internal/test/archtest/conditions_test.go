package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"testing"
)

// maxOperands is how many operands a condition in a core may have, with those in its parentheses.
const maxOperands = 4

// asLogical returns an expression if its operator is && or ||, and otherwise nil.
func asLogical(n ast.Node) *ast.BinaryExpr {
	if e, ok := n.(*ast.BinaryExpr); ok && (e.Op == token.LAND || e.Op == token.LOR) {
		return e
	}
	return nil
}

// operandsOf returns the operands of a condition, and whether it mixes && and || without parentheses.
func operandsOf(e ast.Expr) (operands []ast.Expr, isMixed bool) {
	e = ast.Unparen(e)
	if not, ok := e.(*ast.UnaryExpr); ok && not.Op == token.NOT {
		return operandsOf(not.X)
	}
	condition := asLogical(e)
	if condition == nil {
		return []ast.Expr{e}, false
	}

	for _, side := range []ast.Expr{condition.X, condition.Y} {
		inner, mixesInside := operandsOf(side)
		operands = append(operands, inner...)

		bare := asLogical(side)
		isMixed = isMixed || mixesInside || (bare != nil && bare.Op != condition.Op)
	}
	return operands, isMixed
}

// denseConditions describes the conditions below a node that are hard to read.
func denseConditions(positions *token.FileSet, root ast.Node) (out []string) {
	ast.Inspect(root, func(n ast.Node) bool {
		condition := asLogical(n)
		if condition == nil {
			return true
		}

		operands, isMixed := operandsOf(condition)
		at := positions.Position(n.Pos())
		if len(operands) > maxOperands {
			out = append(out, fmt.Sprintf("%s: %d operands, want at most %d: name the condition's parts", at, len(operands), maxOperands))
		} else if isMixed {
			out = append(out, fmt.Sprintf("%s: && and || without parentheses: name the condition's parts", at))
		}

		for _, operand := range operands {
			out = append(out, denseConditions(positions, operand)...)
		}
		return false
	})
	return out
}

func TestConditionsInCoresAreShort(t *testing.T) {
	for _, f := range readModule(t) {
		if f.core() && !f.test && !f.generated {
			for _, text := range denseConditions(f.positions, f.syntax) {
				t.Error(text)
			}
		}
	}
}

func TestDenseConditionsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"a && b && c && d":              0,
		"a || (b && c)":                 0,
		"a && f(b && c && d && e)":      0,
		"a || b && c":                   1,
		"a && !(b && c || d)":           1,
		"a && b && c && d && e":         1,
		"a && b && !(c || d || e)":      1,
		"a && f(b || c && d)":           1,
		"a && b || f(b || c && d) == e": 2,
	} {
		positions := token.NewFileSet()
		e, err := parser.ParseExprFrom(positions, "", text, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := denseConditions(positions, e); len(got) != want {
			t.Errorf("%s: %q, want %d findings", text, got, want)
		}
	}
}
