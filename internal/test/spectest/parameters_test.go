package spectest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// declaringFile returns the file that declares a constant, relative to the module.
func declaringFile(packageName, name string) string {
	s := sharedSource()
	declared := testkit.Must(s.named(packageName)).Scope().Lookup(name)
	if declared == nil {
		return "no file"
	}
	return testkit.Must(filepath.Rel(moduleDir, s.files.Position(declared.Pos()).Filename))
}

// wrongParameter returns a complaint for each value and file of a parameter that the code contradicts.
func wrongParameter(value, files string) []string {
	citations := citation.FindAllStringSubmatch(value, -1)
	if len(citations) == 0 {
		return []string{"the value cites no constant"}
	}
	complaints := wrongConstants(value)
	if len(complaints) > 0 {
		return complaints
	}

	for _, m := range citations {
		if file := declaringFile(m[2], m[3]); !strings.Contains(files, file) {
			complaints = append(complaints, fmt.Sprintf("%s.%s is declared in %s", m[2], m[3], file))
		}
	}
	return complaints
}

func TestParametersAreThoseOfTheCode(t *testing.T) {
	rows := firstTable(string(testkit.Must(os.ReadFile(moduleDir + "/docs/parameters.md"))))
	if len(rows) == 0 {
		t.Fatal("docs/parameters.md has no table")
	}
	for _, row := range rows {
		for _, complaint := range wrongParameter(row[1], row[3]) {
			t.Errorf("docs/parameters.md, %s: %s", row[0], complaint)
		}
	}
}

func TestWrongParametersAreFound(t *testing.T) {
	for _, c := range []struct {
		value, files string
		want         int
	}{
		{"8 KiB<!--block.CodedAbove-->", "block/coded.go", 0},
		{"9 KiB<!--block.CodedAbove-->", "block/coded.go", 1},
		{"8 KiB<!--block.CodedAbove-->", "block/block.go", 1},
		{"8 KiB<!--block.noSuchConstant-->", "block/coded.go", 1},
		{"8 KiB", "block/coded.go", 1},
	} {
		if got := wrongParameter(c.value, c.files); len(got) != c.want {
			t.Errorf("%s in %s: %q, want %d complaints", c.value, c.files, got, c.want)
		}
	}
}
