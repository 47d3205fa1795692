package genesis

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestSpecificationShowsTheKeys compares the specification's table of the file's keys with the code. Package internal/test/spectest checks the limits.
func TestSpecificationShowsTheKeys(t *testing.T) {
	page, err := os.ReadFile("../docs/spec/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Genesis\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var shown, want []string
	for _, cell := range regexp.MustCompile("(?m)^\\| `([^|]+)` \\|").FindAllStringSubmatch(section, -1) {
		shown = append(shown, strings.Split(cell[1], "`, `")...)
	}
	for object, names := range fileKeys {
		for _, name := range names {
			key := strings.TrimPrefix(object+"."+name, ".")
			if _, isObject := fileKeys[key]; !isObject {
				want = append(want, key)
			}
		}
	}
	slices.Sort(shown)
	slices.Sort(want)
	if !slices.Equal(shown, want) {
		t.Errorf("docs/spec/formats.md, Genesis: the table has the keys %q, want %q", shown, want)
	}
}
