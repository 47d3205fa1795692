package archtest

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
)

var (
	route       = regexp.MustCompile(`"(?:GET|POST) (/v1/[^"]+)"`)
	routeOnPage = regexp.MustCompile(`^(?:(?:GET|POST) )?(/v1/\S+)$`)
	variable    = regexp.MustCompile(`\{[^}]*\}`)
)

// routePath returns a URL's path, without its query and the names of its variables.
func routePath(url string) string {
	path, _, _ := strings.Cut(variable.ReplaceAllString(url, "{}"), "?")
	return path
}

// TestReferenceHasEveryRoute holds the API's list of endpoints against the URLs that the API serves.
func TestReferenceHasEveryRoute(t *testing.T) {
	served, shown := map[string]bool{}, map[string]bool{}
	files, err := dirglob.Match("api", "*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			for _, m := range route.FindAllStringSubmatch(string(text), -1) {
				served[routePath(m[1])] = true
			}
		}
	}
	page, err := os.ReadFile("docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## The API\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for line := range strings.Lines(section) {
		if strings.HasPrefix(line, "- ") {
			for _, code := range codeOf(line) {
				if m := routeOnPage.FindStringSubmatch(code); m != nil {
					shown[routePath(m[1])] = true
				}
			}
		}
	}
	if len(served) == 0 || !maps.Equal(served, shown) {
		t.Errorf("docs/reference.md, The API: the list has %q, and the API serves %q", slices.Sorted(maps.Keys(shown)), slices.Sorted(maps.Keys(served)))
	}
}
