package refusal

import (
	"maps"
	"os"
	"regexp"
	"testing"
)

// The table in docs/clients.md has exactly the codes of this package, and says rightly whether to retry.
func TestThePageHasEveryCode(t *testing.T) {
	find := func(path, pattern string) [][]string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
	}
	want, got := map[Code]bool{}, map[Code]bool{}
	for _, m := range find("refusal.go", `Code = "(\w+)"`) {
		want[Code(m[1])] = Code(m[1]).Retry()
	}
	for _, m := range find("../../docs/clients.md", "(?m)^\\| `(\\w+)` \\| (true|false) \\|") {
		got[Code(m[1])] = m[2] == "true"
	}
	if len(want) == 0 || !maps.Equal(got, want) {
		t.Errorf("the page has the codes %v, want %v", got, want)
	}
}
