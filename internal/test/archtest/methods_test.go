package archtest

import (
	"go/ast"
	"go/types"
	"maps"
	"strings"
	"testing"
)

// maxMethods is how many methods a type may have, with those of the types of its package that it embeds. Exported methods of one statement
// only delegate, and do not count.
const maxMethods = 100

func TestTypesHaveFewMethods(t *testing.T) {
	type name struct{ dir, typ string }
	own, embedded := map[name][]string{}, map[name][]name{}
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
				if n.Recv != nil && !(n.Name.IsExported() && len(n.Body.List) == 1) {
					of := nameOf(n.Recv.List[0].Type)
					own[of] = append(own[of], n.Name.Name)
				}
			case *ast.TypeSpec:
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
	var methodsOf func(name) map[string]bool
	methodsOf = func(of name) map[string]bool {
		all := map[string]bool{}
		for _, method := range own[of] {
			all[method] = true
		}
		for _, inner := range embedded[of] {
			maps.Copy(all, methodsOf(inner))
		}
		return all
	}
	for of := range own {
		if count := len(methodsOf(of)); count > maxMethods {
			t.Errorf("%s: %s has %d methods, want at most %d: give one of its jobs a type that owns its state", of.dir, of.typ, count, maxMethods)
		}
	}
}
