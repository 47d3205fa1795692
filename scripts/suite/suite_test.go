package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/test/testkit"
)

// inModule makes a module with some files the working directory. It adds the package clause to Go files.
func inModule(t *testing.T, files map[string]string) planner {
	t.Chdir(t.TempDir())
	files["go.mod"] = "module example.org/m\ngo 1.26\n"
	for name, text := range files {
		if filepath.Ext(name) == ".go" {
			text = "package p\n" + text
		}
		testkit.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		testkit.NoError(t, os.WriteFile(name, []byte(text), 0o755))
	}

	packages, err := listPackages(t.Context())
	testkit.NoError(t, err)
	return planner{packages: packages, work: t.TempDir()}
}

func TestEveryTestRunsOnceAndEveryFailureIsShown(t *testing.T) {
	testkit.Slow(t)
	p := inModule(t, map[string]string{
		"core/a_test.go": `import "testing"
			func TestQuick(t *testing.T)      { t.Log("is not shown") }
			func TestSlow(t *testing.T)       { if testing.Short() { t.Skip() }; t.Error("a slow fault") }
			func TestLargeOne(t *testing.T)   { if testing.Short() { t.Skip() } }
			func TestLargeOnes(t *testing.T)  { if testing.Short() { t.Skip() }; t.Error("a large fault") }
			func TestSoakOne(t *testing.T)    { if testing.Short() { t.Skip() }; panic("a panic") }
			func TestSoakCampaign(t *testing.T) { t.Skip() }`,
		"broken/a_test.go":       `import "testing"; func TestLargeOne(t *testing.T) { missing() }`,
		"scripts/suite/steps.sh": "#!/bin/sh\n[ $1 = lint ] || exit 77\necho a complaint; exit 1\n",
	})

	var out testkit.Buffer
	results := runQueue(t.Context(), p.ofSteps([]string{"short", "race", "large", "soak", "large", "lint", "browser"}), 2, &out)
	err := summarize(&out, results)

	for _, want := range []string{"short: go test", "core TestSlow", "core TestLargeOnes", "core TestSoakOne", "broken TestLargeOne", "lint: "} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the failures lack %q: %v", want, err)
		}
	}
	for _, want := range []string{"a slow fault", "a large fault", "a panic", "undefined: missing", "a complaint", "browser    skipped", "2 passed, 3 failed, 6 skipped"} {
		if !out.HasLine(want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
	if out.HasLine("is not shown") {
		t.Errorf("the output has the log of a test that has passed:\n%s", &out)
	}
}

func TestConcurrentPackagesAreRecognized(t *testing.T) {
	p := inModule(t, map[string]string{
		"goroutine/a.go": "func f() { go f() }",
		"channel/a.go":   "var c chan int",
		"lock/a_test.go": `import _ "sync"`,
		"quoting/a.go":   `const name = "sync" // a <- b`,
	})

	for _, got := range p.packages {
		want := got.dir != "quoting"
		if got.isConcurrent != want {
			t.Errorf("%s: isConcurrent is %v", got.dir, got.isConcurrent)
		}
	}
}

func TestHelperMakesAllTestsSlow(t *testing.T) {
	var p goPackage
	testkit.NoError(t, p.addTests("a_test.go", []byte("package p\nfunc helper() { testkit.Slow(t) }")))
	if !slices.Equal(p.slow, []string{".*"}) {
		t.Errorf("the slow tests are %q", p.slow)
	}
}

func TestChangeAffectsWhoLinksRunsOrReadsIt(t *testing.T) {
	p := inModule(t, map[string]string{
		"block/a.go":        "",
		"block/a_test.go":   "",
		"ledger/a.go":       `import _ "example.org/m/block"`,
		"archive/a_test.go": `import _ "example.org/m/ledger"`,
		"cmd/peer/a.go":     `import _ "example.org/m/ledger"`,
		"testnet/a_test.go": `const program = "example.org/m/cmd/peer"`,
		"manual/a_test.go":  `const page = "../docs/page.md"`,
	})

	for file, want := range map[string]string{
		"block/a_test.go":         "block",
		"block/a.go":              "archive block testnet",
		"block/testdata/vectors":  "block manual",
		"ledger/embedded/page.js": "archive manual testnet",
		"cmd/peer/a.go":           "testnet",
		"docs/page.md":            "manual",
		"go.sum":                  "archive block manual testnet",
	} {
		var dirs []string
		for _, affected := range where(p.packages, newChange(p.packages, []string{file}).affects) {
			dirs = append(dirs, affected.dir)
		}
		if got := strings.Join(dirs, " "); got != want {
			t.Errorf("%s affects %q, want %q", file, got, want)
		}
	}
}

func TestChangeHasEditedDeletedAndNewFiles(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	inModule(t, map[string]string{"same.go": "", "edited": "", "deleted": ""})
	git := func(args ...string) string {
		return strings.TrimSpace(string(testkit.Must(outputOf(t.Context(), "git", args...))))
	}
	git("init", "--quiet")
	git("add", ".")
	base := git("write-tree")

	testkit.NoError(t, os.Remove("deleted"))
	testkit.NoError(t, os.WriteFile("edited", []byte("more"), 0o644))
	testkit.NoError(t, os.WriteFile("new é", nil, 0o644))

	got, err := changedFiles(t.Context(), base)
	if want := []string{"deleted", "edited", "new é"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestChangeBuildsPackagesWithoutTests(t *testing.T) {
	p := inModule(t, map[string]string{
		"edited/a.go":            "var _ = missing",
		"library/a.go":           "",
		"user/a.go":              `import library "example.org/m/library"; var _ = library.Removed`,
		"scripts/suite/steps.sh": "#!/bin/sh\n",
	})

	var out testkit.Buffer
	results := runQueue(t.Context(), p.ofChange([]string{"edited/a.go", "library/a.go"}), 2, &out)
	err := summarize(&out, results)
	if err == nil || !out.HasLine("undefined: missing") || !out.HasLine("undefined: library.Removed") {
		t.Errorf("got %v, want both errors of the compiler:\n%s", err, &out)
	}
}

func TestFormatIgnoresDeletedFiles(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	steps := testkit.Must(filepath.Abs("steps.sh"))
	inModule(t, map[string]string{"kept.go": "", "removed.go": ""})
	testkit.Must(outputOf(t.Context(), "git", "init", "--quiet"))
	testkit.Must(outputOf(t.Context(), "git", "add", "."))
	testkit.NoError(t, os.Remove("removed.go"))

	t.Setenv("SUITE_WORK", t.TempDir())
	_, err := outputOf(t.Context(), steps, "format")
	testkit.NoError(t, err)
}

func TestSignalEndsTheRun(t *testing.T) {
	// A fake go command: "go build -o PATH" copies the script to PATH, and that copy waits for the signal.
	const fake = `#!/bin/sh
		[ "$1" != build ] || exec cp "$0" "$3"
		trap 'echo stopped; exit 1' TERM
		echo running
		for _ in $(seq 600); do sleep 0.1; done`
	dir := t.TempDir()
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "go"), []byte(fake), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	cmd := exec.CommandContext(t.Context(), "../test.sh", "format")
	out := bufio.NewReader(testkit.Must(cmd.StdoutPipe()))
	testkit.NoError(t, cmd.Start())
	testkit.Must(out.ReadString('\n'))
	testkit.NoError(t, cmd.Process.Signal(syscall.SIGTERM))

	rest := testkit.Must(io.ReadAll(out))
	err := cmd.Wait()
	if string(rest) != "stopped\n" || cmd.ProcessState.ExitCode() != 143 {
		t.Errorf("got %q and %v, want a stopped run and the exit code 143", rest, err)
	}
}
