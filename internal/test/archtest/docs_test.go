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
	"grapevine/internal/test/testkit"
)

var (
	fenced  = regexp.MustCompile("(?ms)^```.*?^```$")
	alias   = regexp.MustCompile(`<a id="([^"]+)"></a>`)
	linked  = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	unnamed = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// deadLinks returns the links of a page that lead to no file, or to no heading of one.
func deadLinks(page, text string, read func(string) ([]byte, error)) []string {
	var out []string
	for _, m := range linked.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		if strings.Contains(m[1], "://") {
			continue
		}
		to, anchor, _ := strings.Cut(m[1], "#")
		target := page
		if to != "" {
			target = path.Join(path.Dir(page), to)
		}
		found, err := read(target)
		if err != nil || anchor != "" && !slices.Contains(anchors(string(found)), anchor) {
			out = append(out, fmt.Sprintf("%s: the link to %s leads nowhere", page, m[1]))
		}
	}
	return out
}

// anchors returns the names that GitHub gives to a page's headings, and the former names that the page keeps.
func anchors(text string) []string {
	var out []string
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		out = append(out, strings.ReplaceAll(unnamed.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	for _, m := range alias.FindAllStringSubmatch(text, -1) {
		out = append(out, m[1])
	}
	return out
}

// readPath reads a file; a folder is there, and has no text.
func readPath(name string) ([]byte, error) {
	if info, err := os.Stat(name); err != nil || info.IsDir() {
		return nil, err
	}
	return os.ReadFile(name)
}

func TestDocumentsLinkToWhatIsThere(t *testing.T) {
	pages, err := dirglob.Match("docs", "*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found %d pages in docs, %v", len(pages), err)
	}
	index, err := os.ReadFile("docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if name := filepath.Base(page); name != "README.md" && !strings.Contains(string(index), "]("+name+")") {
			t.Errorf("docs/README.md, the manual's index, has no link to %s", name)
		}
	}
	specification, err := dirglob.Match("docs/spec", "*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range append(slices.Concat(pages, specification), "README.md", "CONTRIBUTING.md", "SECURITY.md", "deploy/helm/grapevine/README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, dead := range deadLinks(filepath.ToSlash(page), string(text), readPath) {
			t.Error(dead)
		}
	}
}

// Others have linked to the sections of a release's manual. A section that is renamed keeps its name as <a id="NAME"></a>.
func TestReleasedLinks(t *testing.T) {
	var now []string
	pages := slices.Concat([]string{"README.md"}, testkit.Must(dirglob.Match("docs", "*.md")), testkit.Must(dirglob.Match("docs/spec", "*.md")))
	for _, page := range pages {
		for _, anchor := range anchors(string(testkit.Must(os.ReadFile(page)))) {
			now = append(now, filepath.ToSlash(page)+"#"+anchor)
		}
	}
	if *record != "" {
		dir := filepath.Join("testdata", "released", *record)
		testkit.NoError(t, os.MkdirAll(dir, 0o755))
		testkit.NoError(t, os.WriteFile(filepath.Join(dir, "links.txt"), []byte(strings.Join(now, "\n")+"\n"), 0o644))
	}

	releases := testkit.Must(dirglob.Match("testdata/released", "*/links.txt"))
	if len(releases) == 0 {
		t.Fatal("no release has recorded its links")
	}
	for _, release := range releases {
		for link := range strings.FieldsSeq(string(testkit.Must(os.ReadFile(release)))) {
			if !slices.Contains(now, link) {
				t.Errorf("%s has %s, which leads nowhere now", release, link)
			}
		}
	}
}

func TestLinksCanBeDead(t *testing.T) {
	read := func(name string) ([]byte, error) {
		if name != "docs/a.md" {
			return nil, os.ErrNotExist
		}
		return []byte("# The orderer's lock\n```\n# no heading\n```\n"), nil
	}
	for link, dead := range map[string]bool{
		"a.md": false, "#the-orderers-lock": false, "../docs/a.md#the-orderers-lock": false, "https://example.org/x": false,
		"b.md": true, "docs/a.md": true, "#no-heading": true, "a.md#else": true,
	} {
		if got := deadLinks("docs/a.md", "see [it]("+link+")", read); (len(got) > 0) != dead {
			t.Errorf("of %s: %q, want a complaint: %v", link, got, dead)
		}
	}
}
