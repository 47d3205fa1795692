package archtest

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// maxMethods is how many methods a type may have, with those of the types of its package that it embeds. Exported methods that only
// delegate do not count.
const maxMethods = 100

// delegates reports whether a body is a single call or return.
func delegates(body *ast.BlockStmt) bool {
	if len(body.List) == 1 {
		switch body.List[0].(type) {
		case *ast.ReturnStmt, *ast.ExprStmt:
			return true
		}
	}
	return false
}

func TestTypesHaveFewMethods(t *testing.T) {
	type name struct{ dir, typ string }
	own, embedded := map[name][]string{}, map[name][]name{}
	var declared []name
	for _, f := range readModule(t) {
		if f.test || f.generated {
			continue
		}
		nameOf := func(typ ast.Expr) name {
			text, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(typ), "*"), "[")
			return name{f.dir, text}
		}
		for n := range ast.Preorder(f.syntax) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil && !(n.Name.IsExported() && delegates(n.Body)) {
					of := nameOf(n.Recv.List[0].Type)
					own[of] = append(own[of], n.Name.Name)
				}
			case *ast.TypeSpec:
				declared = append(declared, nameOf(n.Name))
				if a, b := nameOf(n.Name), nameOf(n.Type); n.Assign.IsValid() { // an alias and its type share their methods
					embedded[a], embedded[b] = append(embedded[a], b), append(embedded[b], a)
				}
				if s, ok := n.Type.(*ast.StructType); ok {
					for _, field := range s.Fields.List {
						if of := nameOf(n.Name); field.Names == nil {
							embedded[of] = append(embedded[of], nameOf(field.Type))
						}
					}
				}
			}
		}
	}
	for _, of := range declared {
		methods := map[string]bool{}
		for parts, i := []name{of}, 0; i < len(parts); i++ {
			for _, method := range own[parts[i]] {
				methods[method] = true
			}
			for _, inner := range embedded[parts[i]] {
				if !slices.Contains(parts, inner) {
					parts = append(parts, inner)
				}
			}
		}
		if count := len(methods); count > maxMethods {
			t.Errorf("%s: %s has %d methods, want at most %d: give one of its jobs a type that owns its state", of.dir, of.typ, count, maxMethods)
		}
	}
}
