package archtest

import (
	"go/ast"
	"slices"
	"strings"
)

// fsGlobUsers are the files that may use fs.Glob: they match patterns of their own, in embedded files or below a directory.
const fsGlobUsers = "internal/files/dirglob/dirglob.go web/web.go testnet/scenario/parse.go"

const globWhy = "a path is never a pattern, and any path may have a bracket: use dirglob.Match"

// brokenGlobs returns where a file could take a path for a pattern.
func brokenGlobs(f file) (out []string) {
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Glob" {
			x, ok := sel.X.(*ast.Ident)
			if ok && (f.names[x.Name] == "path/filepath" || f.names[x.Name] == "io/fs" && !slices.Contains(strings.Fields(fsGlobUsers), f.path)) {
				out = append(out, f.path+": uses "+x.Name+".Glob: "+globWhy)
			}
		}
		return true
	})
	return out
}
