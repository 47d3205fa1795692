package archtest

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
)

var (
	codeSpan = regexp.MustCompile("`([^`\n]+)`")
	pathLike = regexp.MustCompile(`^[\w.-]+/([\w.-]+/)*([\w.-]+\.\w+)?$`)
	testRun  = regexp.MustCompile(`^go test (\..*?)(?: -run (\S+))?(?: -\w.*)?$`)
	testFunc = regexp.MustCompile(`(?m)^func (Test\w*)\(`)
)

// codeOf returns what stands as code in the lines of a page.
func codeOf(text string) (spans []string) {
	for _, m := range codeSpan.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		spans = append(spans, m[1])
	}
	return spans
}

// stalePaths returns the files and folders, named from the module's root, that do not exist.
func stalePaths(text string, exists func(string) bool) (out []string) {
	for _, code := range codeOf(text) {
		if pathLike.MatchString(code) && !exists(code) {
			out = append(out, code+" does not exist")
		}
	}
	return out
}

// staleTests returns the commands that run no test of a package that they name.
func staleTests(text string, testsOf func(dir string) []string) (out []string) {
	for _, code := range codeOf(text) {
		command := testRun.FindStringSubmatch(code)
		if command == nil {
			continue
		}
		wanted, err := regexp.Compile(command[2])
		if err != nil {
			out = append(out, fmt.Sprintf("%s: %v", code, err))
			continue
		}
		for _, dir := range strings.Fields(command[1]) {
			found := dir == "./..." && command[2] == "" // all tests of the module, whose root has none
			for _, name := range testsOf(path.Clean(strings.TrimSuffix(dir, "/..."))) {
				found = found || wanted.MatchString(name)
			}
			if !found {
				out = append(out, fmt.Sprintf("%s: %s has no such test", code, dir))
			}
		}
	}
	return out
}

// testsOf returns the names of a folder's tests.
func testsOf(t *testing.T, dir string) (names []string) {
	files, err := dirglob.Match(dir, "*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testFunc.FindAllStringSubmatch(string(text), -1) {
			names = append(names, m[1])
		}
	}
	return names
}

// contributorPages name only files of the repository. Other pages also name files of a peer's home.
var contributorPages = []string{"CONTRIBUTING.md", "source.md", "changing.md", "testing.md"}

// TestDocumentsNameWhatExists: whoever moves a file or renames a test corrects the pages that lead to it.
func TestDocumentsNameWhatExists(t *testing.T) {
	pages, err := dirglob.Match("docs", "*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range append(pages, "CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		stale := staleTests(string(text), func(dir string) []string { return testsOf(t, dir) })
		if slices.Contains(contributorPages, filepath.Base(page)) {
			stale = append(stale, stalePaths(string(text), func(name string) bool { _, err := os.Stat(name); return err == nil })...)
		}
		for _, s := range stale {
			t.Errorf("%s: %s: name what has taken its place", page, s)
		}
	}
}

func TestStaleNamesAreFound(t *testing.T) {
	exists := func(name string) bool { return name == "ledger/" || name == "ledger/store.go" }
	tests := func(dir string) []string { return map[string][]string{"ledger": {"TestVerify"}}[dir] }
	for text, want := range map[string]int{
		"`ledger/`": 0, "`ledger/store.go`": 0, "`ledger/disk.go`": 1, "`disk/`": 1, "`OnBlock`": 0, "`ordering.type`": 0, "ledger/disk.go": 0,
		"`go test ./ledger`": 0, "`go test ./ledger -run Verify`": 0, "`go test ./ledger -run Verify -rewrite`": 0, "`go test ./ledger/...`": 0,
		"`go test ./ledger -run Repair`": 1, "`go test ./ledger ./disk -run Verify`": 1, "`go test ./disk/...`": 1, "`go test ./ledger -run (`": 1,
	} {
		if got := append(stalePaths(text, exists), staleTests(text, tests)...); len(got) != want {
			t.Errorf("of %s: %q, want %d complaints", text, got, want)
		}
	}
}

// TestEmbeddingNamesWhatIsExported: what the page for embedders names of the package node is there.
func TestEmbeddingNamesWhatIsExported(t *testing.T) {
	page, err := os.ReadFile("docs/embedding.md")
	if err != nil {
		t.Fatal(err)
	}
	api := strings.Join(exportedAPI(t), "\n") + "\n"
	named := 0
	for _, code := range codeOf(string(page)) {
		if strings.HasPrefix(code, "Node.") || strings.HasPrefix(code, "Config.") {
			named++
			if !strings.Contains(api, " node."+code+" ") {
				t.Errorf("docs/embedding.md: the package node has no %s", code)
			}
		}
	}
	if named == 0 {
		t.Error("docs/embedding.md names nothing of the package node")
	}
}
