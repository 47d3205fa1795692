package speedrules

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/seeds"
	"grapevine/internal/test/testkit"
)

var root = testkit.Must(filepath.Abs("../../.."))

func readTable(t *testing.T) []Rule {
	t.Helper()
	rules, err := Table(root)
	testkit.NoError(t, err)
	return rules
}

func TestEveryRowFitsTheSourceAndHasItsScenario(t *testing.T) {
	rules := readTable(t)
	if _, err := Mutate(root, rules); err != nil {
		t.Error(err)
	}

	seen := map[string]bool{}
	for _, r := range rules {
		if seen[r.ID()] {
			t.Errorf("%s has two rows", r.ID())
		}
		seen[r.ID()] = true

		if r.Scenario == "" && !r.ClaimsGain() {
			continue
		}
		if _, err := FindScenario(root, r.Scenario); err != nil {
			t.Errorf("%s: %v", r.ID(), err)
		}
		if _, isKnown := seeds.Figures[r.Figure]; !isKnown {
			t.Errorf("%s: seeds.Figures has no %q", r.ID(), r.Figure)
		}
	}
}

// writeOverlay writes the mutated source, and returns the flag that makes the go command use it.
func writeOverlay(t *testing.T) string {
	t.Helper()
	files, err := Mutate(root, readTable(t))
	testkit.NoError(t, err)

	dir := t.TempDir()
	copies := map[string]string{}
	for path, text := range files {
		copies[path] = filepath.Join(dir, fmt.Sprint(len(copies), ".go"))
		testkit.NoError(t, os.WriteFile(copies[path], []byte(text), 0o644))
	}

	overlay := filepath.Join(dir, "overlay.json")
	testkit.NoError(t, os.WriteFile(overlay, testkit.Must(json.Marshal(map[string]any{"Replace": copies})), 0o644))
	return "-overlay=" + overlay
}

// runGo runs the go command in the module's root.
func runGo(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestLargeMutatedSourceCompiles(t *testing.T) {
	var packages []string
	for _, r := range readTable(t) {
		packages = append(packages, "./"+r.Dir)
	}
	runGo(t, append([]string{"build", writeOverlay(t)}, slices.Compact(packages)...)...)
}

func TestMutationSwitchesFunctionsVariablesAndConstants(t *testing.T) {
	const text = `package p

const limit = 4

func (c *core) isFast() bool { return true }

func step(n int) bool {
	isLong := n > limit // a comment
	return isLong
}
`
	dir := t.TempDir()
	file := filepath.Join(dir, "p.go")
	testkit.NoError(t, os.WriteFile(file, []byte(text), 0o644))

	files, err := Mutate(filepath.Dir(dir), []Rule{
		{Dir: filepath.Base(dir), Name: "core.isFast", Off: "false"},
		{Dir: filepath.Base(dir), Name: "isLong", Off: "false", With: map[string]string{"limit": "0"}},
	})
	testkit.NoError(t, err)

	got := strings.ReplaceAll(files[file], filepath.Base(dir), "p")
	for _, want := range []string{
		"const limit = 4\n",
		`bool { if omittedRule == "p.core.isFast" { return false }; return true }`,
		`isLong := n > ifOmitted("p.isLong", 0, limit); if omittedRule == "p.isLong" { isLong = false } // a comment`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the mutated source lacks %s:\n%s", want, got)
		}
	}

	if _, err := Mutate(filepath.Dir(dir), []Rule{{Dir: filepath.Base(dir), Name: "renamed"}}); err == nil {
		t.Error("a row applies although the source lacks its name")
	}
}

func TestEveryScenarioForRulesHasARow(t *testing.T) {
	rules := readTable(t)
	for _, file := range testkit.Must(dirglob.Match(filepath.Join(root, "testnet/bench/rules"), "*.toml")) {
		name := strings.TrimSuffix(filepath.Base(file), ".toml")
		if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Scenario == name }) {
			t.Errorf("no row names %s", file)
		}
	}
}
