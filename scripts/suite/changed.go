package main

import (
	"context"
	"path"
	"slices"
	"strings"
)

var (
	// programs are the packages that tests run without importing them.
	programs = []string{"cmd/peer", "cmd/lab", "examples/kvstore"}
	// sourceReaders are the packages whose tests read all sources and pages.
	sourceReaders = []string{"internal/test/archtest", "internal/test/spectest"}
)

// changedFiles returns the files that differ from a commit, whether they are committed or not.
func changedFiles(ctx context.Context, commit string) ([]string, error) {
	changed, err := outputOf(ctx, "git", "diff", "--name-only", "--no-renames", "--relative", "-z", commit, "--")
	if err != nil {
		return nil, err
	}
	added, err := outputOf(ctx, "git", "ls-files", "--others", "--exclude-standard", "-z")
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(string(changed)+string(added), func(r rune) bool { return r == 0 }), nil
}

// change is what some changed files mean for the packages.
type change struct {
	edited     map[string]bool // the packages that have the files
	rebuilt    map[string]bool // the packages whose code differs, or that of an import
	hasData    bool            // a file is no Go source
	hasModules bool            // the dependencies differ
}

func newChange(packages []*goPackage, files []string) change {
	c := change{edited: map[string]bool{}, rebuilt: map[string]bool{}}
	for _, file := range files {
		c.hasData = c.hasData || path.Ext(file) != ".go"
		c.hasModules = c.hasModules || file == "go.mod" || file == "go.sum"

		owner := ownerOf(packages, file)
		c.edited[owner] = true

		// Other files may be embedded.
		isForTests := strings.HasSuffix(file, "_test.go") || strings.Contains("/"+file, "/testdata/")
		if !isForTests && path.Ext(file) != ".md" {
			c.rebuild(packages, owner)
		}
	}
	return c
}

// ownerOf returns a Go file's directory, even if that has been deleted, and the nearest package above any other file.
func ownerOf(packages []*goPackage, file string) string {
	dir := path.Dir(file)
	if path.Ext(file) == ".go" && !strings.Contains(file, "testdata/") {
		return dir
	}
	for dir != "." && !slices.ContainsFunc(packages, func(p *goPackage) bool { return p.dir == dir }) {
		dir = path.Dir(dir)
	}
	return dir
}

// rebuild notes that the code of a package differs, and so that of its importers.
func (c change) rebuild(packages []*goPackage, dir string) {
	if c.rebuilt[dir] {
		return
	}
	c.rebuilt[dir] = true

	for _, p := range packages {
		if slices.Contains(p.imports, dir) {
			c.rebuild(packages, p.dir)
		}
	}
}

// affects reports whether the change can make a package's tests fail.
func (c change) affects(p *goPackage) bool {
	isRebuilt := func(dir string) bool { return c.rebuilt[dir] }
	linksIt := c.hasModules || isRebuilt(p.dir) || slices.ContainsFunc(p.testImports, isRebuilt)
	runsIt := p.runsPrograms && slices.ContainsFunc(programs, isRebuilt)
	readsIt := (p.readsOutside && c.hasData) || slices.Contains(sourceReaders, p.dir)
	return c.edited[p.dir] || linksIt || runsIt || readsIt
}

// stepsFor returns the steps of scripts/test.sh that a change of the file needs in addition to go test.
func stepsFor(file string) []string {
	var steps []string
	switch path.Ext(file) {
	case ".go":
		steps = []string{"format", "vet", "lint"}
	case ".proto":
		steps = []string{"generated"}
	case ".mod", ".sum":
		steps = []string{"modules"}
	case ".py", ".js", ".mjs", ".cjs", ".sh":
		steps = []string{"scripting"}
	}

	for prefix, step := range map[string]string{
		"client":             "clients",
		"internal/client/":   "clients",
		clientSuite:          "clients",
		"web/":               "browser",
		"scripts/demo.sh":    "demo",
		"scripts/package.sh": "package",
		"deploy/helm/":       "chart",
	} {
		if strings.HasPrefix(file, prefix) {
			steps = append(steps, step)
		}
	}
	return steps
}
