package archtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
)

// record writes what this code offers beside what releases offered: for a new release.
var record = flag.String("record", "", "a release, such as 3-0a1b2c3, whose offer is written into testdata/released")

// A program that was written against a release compiles: whatever its packages exported is there, with the same type.
// What has a better name now stays, deprecated. Where two releases gave one name two types, the later one counts.
func TestReleasedAPI(t *testing.T) {
	now := exportedAPI(t)
	if *record != "" {
		path := filepath.Join("testdata", "released", *record, "api.txt")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(strings.Join(now, "\n")+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	releases, err := dirglob.Match("testdata/released", "*/api.txt")
	if err != nil || len(releases) < 3 {
		t.Fatalf("releases are %q, %v: want three or more", releases, err)
	}
	offered := map[string]string{} // what it is and its name, and its type
	for _, path := range releases {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			what, name, _ := strings.Cut(publicNames.Replace(strings.TrimSpace(line)), " ")
			name, of, _ := strings.Cut(name, " ")
			offered[what+" "+name] = of
		}
	}
	for _, name := range slices.Sorted(maps.Keys(offered)) {
		if line := strings.TrimSpace(name + " " + offered[name]); !slices.Contains(now, line) && !slices.Contains(superseded, name) {
			t.Errorf("a release had this, and it is gone or has another type:\n\t%s", line)
		}
	}
}

// publicNames has the public names of the types that a release recorded by hidden ones.
var publicNames = strings.NewReplacer("internal/cutting.Peers", "ordering.Peers", "internal/cutting.Network", "ordering.Network",
	"membership.chainLink", "membership.ChainLink", "membership.anchor", "membership.Anchor", "membership.rangeSet", "membership.RangeSet", "membership.shares", "membership.Shares")

// Programs cannot name an internal or unexported type, and a record of its name would keep it from moving.
func TestExposedTypesHavePublicNames(t *testing.T) {
	for _, line := range exportedAPI(t) {
		for _, name := range qualifiedName.FindAllString(line, -1) {
			if hiddenType.MatchString(name) && !notForUsers.MatchString(name) {
				t.Errorf("%s has no public name: declare an alias in a public package. It is exposed by\n\t%s", name, line)
			}
		}
	}
}

var (
	qualifiedName = regexp.MustCompile(`\w[\w./-]*\.\w+`)
	hiddenType    = regexp.MustCompile(`\binternal/|\.[a-z]\w*$`)
	notForUsers   = regexp.MustCompile(`pb\.is[A-Z]|fabric\.neighbour$`) // the interface of a oneof; a parameter of an unexported method
)

// superseded lists what the first release exported and the second had already replaced by other types, so that no deprecated
// name can bring it back: how a block arrived is described by arrival.Accepted now.
var superseded = []string{
	"type api.Fact", "field api.Fact.At", "field api.Fact.Bytes", "field api.Fact.Duplicates", "field api.Fact.From", "field api.Fact.Height", "field api.Fact.Hop",
	"field api.Fact.ID", "field api.Fact.Latency", "field api.Fact.Missing", "field api.Fact.Txs", "field api.Fact.Via",
	"field node.Accepted.Via",
}

// isPublic reports whether programs can import a package of this module.
func isPublic(dir, name string) bool {
	parts := strings.Split(dir, "/")
	return name != "main" && parts[0] != "cmd" && !slices.Contains(parts, "internal")
}

// apiLines is the result of exportedAPI, which the tests share.
var apiLines []string

// exportedAPI returns a line for each thing that the public packages export, sorted. A hidden type is written as its public alias.
func exportedAPI(t *testing.T) []string {
	t.Helper()
	if apiLines != nil {
		return apiLines
	}
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-json=ImportPath,Name,Export", "./...")
	cmd.Stderr = os.Stderr
	listed, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var public []string
	files := map[string]string{}
	for in := json.NewDecoder(bytes.NewReader(listed)); ; {
		var p struct{ ImportPath, Name, Export string }
		if err := in.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		files[p.ImportPath] = p.Export
		if dir, isOwn := strings.CutPrefix(p.ImportPath, modulePrefix); isOwn && p.Export != "" && isPublic(dir, p.Name) {
			public = append(public, dir)
		}
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	var lines []string
	aliases := map[string]string{}
	for _, dir := range public {
		pkg, err := from.Import(modulePrefix + dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			if o := pkg.Scope().Lookup(name); o.Exported() {
				lines = append(lines, described(dir, o)...)
				if t, is := o.(*types.TypeName); is && t.IsAlias() {
					if target := written(types.Unalias(t.Type())); hiddenType.MatchString(target) {
						aliases[target] = dir + "." + name
					}
				}
			}
		}
	}
	for i, line := range lines {
		lines[i] = qualifiedName.ReplaceAllStringFunc(line, func(name string) string { return cmp.Or(aliases[name], name) })
	}
	slices.Sort(lines)
	apiLines = slices.Compact(lines)
	return apiLines
}

// described returns the lines of an object: a type has one for each field and method.
func described(dir string, o types.Object) []string {
	name := dir + "." + o.Name()
	switch o := o.(type) {
	case *types.Const:
		return []string{"const " + name + " " + written(o.Type())}
	case *types.Var:
		return []string{"var " + name + " " + written(o.Type())}
	case *types.Func:
		return []string{"func " + name + " " + written(o.Type())}
	}
	lines := []string{"type " + name}
	if i, is := o.Type().Underlying().(*types.Interface); is { // whoever implements it must have all of it, and no more
		var methods []string
		for m := range i.Methods() {
			methods = append(methods, m.Name()+" "+written(m.Type()))
		}
		if strings.HasSuffix(dir, "connect") { // generated from a service, which may gain methods
			for _, m := range methods {
				lines = append(lines, "method "+name+"."+m)
			}
			return lines
		}
		return []string{"interface " + name + " " + strings.Join(methods, "; ")}
	}
	if s, is := o.Type().Underlying().(*types.Struct); is {
		lines = append(lines, fields(name, s)...)
		if types.Comparable(s) {
			lines = append(lines, "comparable "+name)
		}
	} else {
		lines = append(lines, "type "+name+" "+written(o.Type().Underlying()))
	}
	methods := types.NewMethodSet(types.NewPointer(o.Type()))
	for m := range methods.Methods() {
		if m.Obj().Exported() {
			lines = append(lines, "method "+name+"."+m.Obj().Name()+" "+written(m.Type()))
		}
	}
	return lines
}

// fields returns the lines of a struct's fields, those of what is embedded in it included.
func fields(name string, s *types.Struct) (lines []string) {
	for f := range s.Fields() {
		if !f.Exported() {
			continue
		}
		lines = append(lines, "field "+name+"."+f.Name()+" "+written(f.Type()))
		if inner, is := f.Type().Underlying().(*types.Struct); is && f.Embedded() {
			lines = append(lines, fields(name, inner)...)
		}
	}
	return lines
}

// written writes a type with the paths of its packages, and without the names of parameters, which no caller writes.
func written(t types.Type) string {
	if s, is := t.(*types.Signature); is {
		t = types.NewSignatureType(nil, nil, nil, nameless(s.Params()), nameless(s.Results()), s.Variadic())
	}
	return types.TypeString(t, func(p *types.Package) string { return strings.TrimPrefix(p.Path(), modulePrefix) })
}

func nameless(params *types.Tuple) *types.Tuple {
	var vars []*types.Var
	for v := range params.Variables() {
		vars = append(vars, types.NewParam(token.NoPos, nil, "", v.Type()))
	}
	return types.NewTuple(vars...)
}
