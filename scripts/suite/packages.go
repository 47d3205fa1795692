package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// longName matches the names of the tests that are jobs of their own.
var longName = regexp.MustCompile(`^Test(Large|Soak)[A-Z]`)

// concurrentImport matches the import paths that reveal concurrency.
var concurrentImport = regexp.MustCompile(`^(sync|net$|net/http|testing/synctest|golang.org/x/sync)`)

// What the text of a file reveals.
var (
	slowMark    = regexp.MustCompile(`testkit\.Slow\(|testing\.Short\(\)`)
	programUse  = regexp.MustCompile(`clitest\.|CLITEST_PROGRAMS|cmd/peer"`)
	outsidePath = regexp.MustCompile(`"\.\.[/"]`)
)

// goPackage is a package of this module. Packages are named by their directories, from the module's root.
type goPackage struct {
	dir         string
	importPath  string
	imports     []string
	testImports []string

	hasTests bool
	long     []string // the tests named TestLarge… or TestSoak…
	slow     []string // patterns of the other tests that -short leaves out

	isConcurrent bool // it or its tests use goroutines, locks or sockets
	hasBubbles   bool // its tests use virtual time
	runsPrograms bool // its tests run peer or lab
	readsOutside bool // its tests read files of other directories
}

// listed is what go list says about a package.
type listed struct {
	ImportPath                         string
	Module                             struct{ Path string }
	GoFiles, TestGoFiles, XTestGoFiles []string
	Imports, TestImports, XTestImports []string
}

// listPackages reads the module in the working directory.
func listPackages(ctx context.Context) ([]*goPackage, error) {
	const fields = "ImportPath,Module,GoFiles,TestGoFiles,XTestGoFiles,Imports,TestImports,XTestImports"
	out, err := outputOf(ctx, "go", "list", "-json="+fields, "./...")
	if err != nil {
		return nil, err
	}

	var packages []*goPackage
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var l listed
		if err := list.Decode(&l); err != nil {
			return nil, fmt.Errorf("reading the output of go list: %w", err)
		}
		p, err := l.read()
		if err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func outputOf(ctx context.Context, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return out, nil
}

func (l listed) read() (*goPackage, error) {
	p := &goPackage{
		dir:         l.dirsOf(l.ImportPath)[0],
		importPath:  l.ImportPath,
		imports:     l.dirsOf(l.Imports...),
		testImports: l.dirsOf(slices.Concat(l.TestImports, l.XTestImports)...),
	}
	p.isConcurrent = slices.ContainsFunc(slices.Concat(l.Imports, l.TestImports, l.XTestImports), concurrentImport.MatchString)

	for _, name := range slices.Concat(l.GoFiles, l.TestGoFiles, l.XTestGoFiles) {
		file := filepath.Join(p.dir, name)
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}

		p.isConcurrent = p.isConcurrent || usesGoroutines(text)
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		if err := p.addTests(file, text); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// usesGoroutines reports whether Go source has a go statement or a channel, outside its strings and comments.
func usesGoroutines(text []byte) bool {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(text)), text, nil, 0)
	for {
		_, next, _ := s.Scan()
		switch next {
		case token.GO, token.CHAN, token.ARROW:
			return true
		case token.EOF:
			return false
		}
	}
}

// dirsOf returns the directories of those import paths that are in the module.
func (l listed) dirsOf(importPaths ...string) []string {
	var dirs []string
	for _, importPath := range importPaths {
		rest, isOwn := strings.CutPrefix(importPath+"/", l.Module.Path+"/")
		if isOwn {
			dirs = append(dirs, path.Clean(rest))
		}
	}
	return dirs
}

// addTests notes what a file of tests has.
func (p *goPackage) addTests(file string, text []byte) error {
	p.hasTests = true
	p.hasBubbles = p.hasBubbles || bytes.Contains(text, []byte(`"testing/synctest"`))
	p.runsPrograms = p.runsPrograms || programUse.Match(text)
	p.readsOutside = p.readsOutside || outsidePath.Match(text)

	syntax, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, declaration := range syntax.Decls {
		var name string
		if f, isFunc := declaration.(*ast.FuncDecl); isFunc && f.Recv == nil {
			name = f.Name.Name
		}
		isTest := strings.HasPrefix(name, "Test") && name != "TestMain"
		isSlow := slowMark.Match(text[declaration.Pos()-syntax.FileStart : declaration.End()-syntax.FileStart])

		switch {
		case longName.MatchString(name):
			p.long = append(p.long, name)
		case isSlow && isTest:
			p.slow = append(p.slow, name)
		case isSlow:
			p.slow = append(p.slow, ".*") // any test may call this helper
		}
	}
	return nil
}

// where filters packages by a predicate. It also drops those without tests.
func where(packages []*goPackage, holds func(*goPackage) bool) []*goPackage {
	return slices.DeleteFunc(slices.Clone(packages), func(p *goPackage) bool { return !p.hasTests || !holds(p) })
}
