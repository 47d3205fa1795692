package spectest

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"grapevine/internal/test/testkit"
)

// specified has the directories of the packages whose constants the specification may name.
var specified = strings.Fields(`api archive block chain coding genesis home ledger mempool proof
	app internal/app/certificate internal/app/exchange internal/app/execution internal/app/outcomes internal/app/statesync internal/files/homefile internal/app/snapshots
	dissemination dissemination/arrival dissemination/catchup dissemination/fresh dissemination/message dissemination/observe
	dissemination/spread dissemination/txs ordering ordering/internal/logfile ordering/raft ordering/wal p2p p2p/membership p2p/wire
	internal/app/abci internal/ordering/bft internal/ordering/cutting internal/admin/change internal/app/divergence internal/app/backlog
	internal/dissemination/finality internal/api/gateway internal/admin/recovery internal/app/results internal/dissemination/txroute internal/dissemination/txslice internal/dissemination/txpace internal/p2p/address internal/p2p/reach internal/p2p/visit internal/p2p/fec internal/p2p/penalty`)

// modulePrefix is the prefix of this module's import paths.
var modulePrefix = strings.TrimSuffix(reflect.TypeFor[source]().PkgPath(), "internal/test/spectest")

// source type-checks the declarations of packages, as far as their constants need it. It implements types.Importer.
type source struct {
	files    *token.FileSet
	packages map[string]*types.Package
}

func newSource() *source { return &source{token.NewFileSet(), map[string]*types.Package{}} }

// named returns a specified package by the last element of its path.
func (s *source) named(name string) (*types.Package, error) {
	i := slices.IndexFunc(specified, func(dir string) bool { return path.Base(dir) == name })
	if i < 0 {
		return nil, errors.New("the list in source_test.go has no package " + name)
	}
	return s.Import(modulePrefix + specified[i])
}

// standard has the declarations of the standard library that constants use. A test built with -trimpath cannot find their source.
var standard = map[string]string{
	"crypto/sha256": "package sha256; const Size = 32",
	"time": `package time; type Duration int64
		const (Microsecond Duration = 1e3; Millisecond Duration = 1e6; Second Duration = 1e9; Minute = 60 * Second; Hour = 60 * Minute)`,
}

// Import loads a specified or a standard package. The errors that follow from all other imports are ignored.
func (s *source) Import(importPath string) (*types.Package, error) {
	if p := s.packages[importPath]; p != nil {
		return p, nil
	}
	var files []*ast.File
	switch dir, isOwn := strings.CutPrefix(importPath, modulePrefix); {
	case isOwn && slices.Contains(specified, dir):
		found := testkit.Must(build.ImportDir(filepath.Join(moduleDir, dir), 0))
		for _, name := range found.GoFiles {
			files = append(files, testkit.Must(parser.ParseFile(s.files, filepath.Join(found.Dir, name), nil, parser.SkipObjectResolution)))
		}
	case standard[importPath] != "":
		files = append(files, testkit.Must(parser.ParseFile(s.files, importPath, standard[importPath], 0)))
	default:
		return nil, errors.New("not needed for constants")
	}
	config := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	s.packages[importPath], _ = config.Check(importPath, s.files, files, nil)
	return s.packages[importPath], nil
}
