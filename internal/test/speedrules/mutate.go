package speedrules

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/internal/files/dirglob"
)

// SwitchVariable is the variable of the environment that has the ID of the rule which the mutated source leaves out.
const SwitchVariable = "GRAPEVINE_RULE_OFF"

// switchFile is added to each mutated package.
const switchFile = `package %s

import "os"

var omittedRule = os.Getenv(%q)

func ifOmitted[T any](rule string, without, with T) T {
	if omittedRule == rule {
		return without
	}
	return with
}
`

// Mutate returns the files of a copy of the source in which each rule can be switched off, by their paths. It leaves out the unchanged ones.
func Mutate(root string, rules []Rule) (map[string]string, error) {
	packages := map[string]*source{}
	for _, r := range rules {
		if packages[r.Dir] == nil {
			s, err := parsePackage(filepath.Join(root, r.Dir))
			if err != nil {
				return nil, err
			}
			packages[r.Dir] = s
		}

		values := map[string]string{r.Name: r.Off}
		maps.Copy(values, r.With)
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if err := packages[r.Dir].addSwitch(r.ID(), name, values[name]); err != nil {
				return nil, fmt.Errorf("rule %s: %w", r.ID(), err)
			}
		}
	}

	files := map[string]string{}
	for dir, s := range packages {
		files[filepath.Join(root, dir, "omittedrule.go")] = fmt.Sprintf(switchFile, s.files[0].Name.Name, SwitchVariable)
		if err := s.render(files); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// source is a package without its tests, and the text that is to be inserted into it.
type source struct {
	positions  *token.FileSet
	files      []*ast.File
	insertions []insertion
}

type insertion struct {
	at   token.Pos
	text string
}

func parsePackage(dir string) (*source, error) {
	paths, err := dirglob.Match(dir, "*.go")
	if err != nil {
		return nil, err
	}

	s := &source{positions: token.NewFileSet()}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(s.positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		s.files = append(s.files, file)
	}
	if len(s.files) == 0 {
		return nil, fmt.Errorf("%s is no package", dir)
	}
	return s, nil
}

// addSwitch makes a name yield a value while a rule is omitted.
func (s *source) addSwitch(rule, name, value string) error {
	var found []definition
	for _, d := range s.definitions() {
		if d.hasName(name) {
			found = append(found, d)
		}
	}
	if len(found) != 1 {
		return fmt.Errorf("%s is defined %d times, want once: adapt the row to the source", name, len(found))
	}

	d := found[0]
	switch node := d.node.(type) {
	case *ast.FuncDecl:
		s.insert(node.Body.Lbrace+1, " if omittedRule == %q { return %s };", rule, value)
	case *ast.AssignStmt:
		s.insert(node.End(), "; if omittedRule == %q { %s = %s }", rule, d.name, value)
	default:
		uses := s.usesOf(d.name)
		if len(uses) == 0 {
			return fmt.Errorf("no function uses the constant %s", name)
		}
		for _, use := range uses {
			s.insert(use.Pos(), "ifOmitted(%q, %s, ", rule, value)
			s.insert(use.End(), ")")
		}
	}
	return nil
}

func (s *source) insert(at token.Pos, format string, args ...any) {
	s.insertions = append(s.insertions, insertion{at, fmt.Sprintf(format, args...)})
}

// definition is a function, a local variable or a constant.
type definition struct {
	name  string
	owner string // the type of a method, or the function of a variable
	node  ast.Node
}

func (d definition) hasName(name string) bool { return name == d.name || name == d.fullName() }

func (d definition) fullName() string {
	if d.owner == "" {
		return d.name
	}
	return d.owner + "." + d.name
}

func (s *source) definitions() (list []definition) {
	for _, file := range s.files {
		function := ""
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				function = n.Name.Name
				list = append(list, definition{function, receiverOf(n), n})
			case *ast.AssignStmt:
				if n.Tok == token.DEFINE && len(n.Lhs) == 1 {
					list = append(list, definition{types.ExprString(n.Lhs[0]), function, n})
				}
			case *ast.ValueSpec:
				list = append(list, definition{name: n.Names[0].Name, node: n})
			}
		}
	}
	return list
}

func receiverOf(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
}

// usesOf returns the uses of a constant outside declarations.
func (s *source) usesOf(name string) (uses []*ast.Ident) {
	for _, file := range s.files {
		ast.Inspect(file, func(n ast.Node) bool {
			if ident, ok := n.(*ast.Ident); ok && ident.Name == name {
				uses = append(uses, ident)
			}
			_, isDeclaration := n.(*ast.GenDecl)
			return !isDeclaration
		})
	}
	return uses
}

// render adds the files that have insertions. All lines keep their numbers.
func (s *source) render(files map[string]string) error {
	slices.SortStableFunc(s.insertions, func(a, b insertion) int { return cmp.Compare(b.at, a.at) }) // from the end, so that offsets hold
	for _, x := range s.insertions {
		at := s.positions.Position(x.at)
		if files[at.Filename] == "" {
			text, err := os.ReadFile(at.Filename)
			if err != nil {
				return err
			}
			files[at.Filename] = string(text)
		}

		text := files[at.Filename]
		files[at.Filename] = text[:at.Offset] + x.text + text[at.Offset:]
	}
	return nil
}
