package spectest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

const (
	moduleDir   = "../../.."
	specDir     = moduleDir + "/docs/spec"
	testdataDir = specDir + "/testdata"
)

// readPages returns the text of each page of the specification, by its file name.
func readPages() map[string]string {
	pages := map[string]string{}
	for _, path := range testkit.Must(dirglob.Match(specDir, "*.md")) {
		pages[filepath.Base(path)] = string(testkit.Must(os.ReadFile(path)))
	}
	return pages
}

var nextHeading = regexp.MustCompile(`(?m)^#+ `)

// section returns the text between a heading and the next one.
func section(text, heading string) (body string, found bool) {
	_, body, found = strings.Cut(text, "# "+heading+"\n")
	return nextHeading.Split(body, 2)[0], found
}

// firstTable returns the cells of the first table in a text, without its head.
func firstTable(text string) (rows [][]string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "|") {
			if len(rows) > 0 {
				break
			}
			continue
		}
		cells := strings.Split(strings.Trim(line, "|\n"), "|")
		for i := range cells {
			cells[i] = strings.Trim(cells[i], " `")
		}
		rows = append(rows, cells)
	}
	return rows[min(2, len(rows)):]
}

func TestIndexHasEveryPageAndVector(t *testing.T) {
	pages := readPages()
	var names []string
	for name := range pages {
		names = append(names, name)
	}
	for _, entry := range testkit.Must(os.ReadDir(testdataDir)) {
		names = append(names, "testdata/"+entry.Name())
	}
	for _, name := range names {
		if name != "README.md" && !strings.Contains(pages["README.md"], "]("+name+")") {
			t.Errorf("docs/spec/README.md has no link to %s", name)
		}
	}
}
