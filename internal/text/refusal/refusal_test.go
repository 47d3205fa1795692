package refusal

import (
	"maps"
	"os"
	"regexp"
	"testing"
)

// The lists in docs/clients.md have exactly the codes of this package, and say rightly whether to retry.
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
	for _, list := range find("../../../docs/clients.md", `The flag is (true|false) for these codes:\n\n((?:.+\n)+)`) {
		for _, m := range regexp.MustCompile("(?m)^- `(\\w+)`:").FindAllStringSubmatch(list[2], -1) {
			got[Code(m[1])] = list[1] == "true"
		}
	}
	if len(want) == 0 || !maps.Equal(got, want) {
		t.Errorf("the page has the codes %v, want %v", got, want)
	}
}
