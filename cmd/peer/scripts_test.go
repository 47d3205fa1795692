package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

// script runs one of the repository's scripts to its end.
func script(t *testing.T, name string, args ...string) clitest.Result {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "scripts", name))
	if err != nil {
		t.Fatal(err)
	}
	return clitest.Run(t, exec.CommandContext(t.Context(), path, args...))
}

// TestScriptsCheckFirst: scripts refuse wrong arguments before they build, start or generate anything.
func TestScriptsCheckFirst(t *testing.T) {
	left := clitest.WatchTempDirs(t)
	dir := t.TempDir()
	empty := filepath.Join(dir, "empty.txt")
	clitest.Write(t, "\n\r\n", empty)
	for _, c := range []struct {
		script, args string
		says         string
	}{
		{"demo.sh", "-n x", "-n x: want 1 to 200 peers"},
		{"demo.sh", "-n -3", "-n -3: want 1 to 200 peers"},
		{"demo.sh", "-n 0", "-n 0: want 1 to 200 peers"},
		{"demo.sh", "-n 201", "-n 201: want 1 to 200 peers"},
		{"demo.sh", "-n 99999999999999999999", "want 1 to 200 peers"},
		{"demo.sh", "--ordering paxos", "want bft or raft"},
		{"demo.sh", "-n", "-n wants a value"},
		{"demo.sh", dir, dir + " is no file"},
		{"demo.sh", dir + "/none", dir + "/none is no file"},
		{"demo.sh", empty, "no lines in " + empty},
		{"rename.sh", "https://example.org/x", "without https://"},
		{"rename.sh", "a b", "want one module path"},
		{"soak.sh", "-n x", "-n x: want 1 to 200 peers"},
		{"soak.sh", "--rate fast", "--rate fast: want"},
		{"soak.sh", "--rate 0.0", "--rate 0.0: want"},
		{"soak.sh", "--duration 5", "--duration 5: want"},
		{"soak.sh", "--duration 0s", "--duration 0s: want"},
		{"soak.sh", "--size -1", "--size -1: want"},
		{"soak.sh", "--size 4Kb", "--size 4Kb: want"},
		{"soak.sh", "--peer 20", "--peer 20: want 0 to 19"},
		{"soak.sh", "-n 5 --kill --peer x", "--peer x: want 0 to 4"},
		{"soak.sh", "--simulate abc", "abc"},
		{"soak.sh", "--simulate 5 6", "not 6"},
		{"soak.sh", "--byzantine x", "not x"},
		{"soak.sh", "--abci 5 counter", "name of an application"},
		{"soak.sh", "--linearizable x", "wants a number"},
		{"soak.sh", "--ledger x", "not x"},
		{"soak.sh", "--scenarios x", "not x"},
		{"soak.sh", "x", "unknown argument x"},
		{"test.sh", "quick", "there is no step quick"},
		{"test.sh", "--changed no-such-branch", "want a revision"},
		{"generate.sh", "x", "unknown argument x"},
		{"screenshot.sh", "--x", "unknown argument --x"},
		{"package.sh", "linux-x86", "there is no target linux-x86: want linux-amd64"},
		{"package.sh", "--dir", "--dir wants a value"},
		{"package.sh", "--fast", "unknown flag --fast"},
		{"package.sh", "--test a.deb b.deb", "not b.deb"},
	} {
		r := script(t, c.script, clitest.Fields(c.args, dir)...).Want(t, cli.ExitUsage, "scripts/"+c.script+": ", c.says, "Usage: scripts/"+c.script)
		if r.Out != "" {
			t.Errorf("scripts/%s %s: standard output is %q", c.script, c.args, r.Out)
		}
	}
	for _, name := range []string{"demo.sh", "soak.sh", "generate.sh", "package.sh"} {
		if r := script(t, name, "--help").Want(t, cli.ExitOK); !strings.HasPrefix(r.Out, "Usage: scripts/"+name) {
			t.Errorf("scripts/%s --help printed %s", name, r.Out)
		}
	}
	if left := left(); len(left) != 0 {
		t.Errorf("left are %q", left)
	}
}

// laterBash matches what bash 3.2, the version of macOS, lacks.
var laterBash = regexp.MustCompile(strings.Join([]string{
	`\b(mapfile|readarray|coproc|BASHPID|EPOCHSECONDS|EPOCHREALTIME|globstar|lastpipe|inherit_errexit)\b`,
	`\b(declare|local) -\w*[Aglnu]`,
	`\$\{\w+[,^@]`, // changes of case, and transformations
	`\$\{\w+\[-`,   // negative indexes
	`&>>|\|&|;&|wait -n|\[\[ -v `,
}, "|"))

var emptyArray = regexp.MustCompile(`(\w+)=\(\)`)

func TestScriptsAvoidWhatBash3Lacks(t *testing.T) {
	const dir = "../../scripts"
	filledBeforeUse := []string{"package.sh chosen", "package.sh made"}

	for _, path := range append(testkit.Must(dirglob.Match(dir, "*.sh")), dir+"/lint/run.sh", dir+"/suite/steps.sh") {
		name := filepath.Base(path)
		if name == "companies.sh" { // it needs Linux's namespaces
			continue
		}
		text := clitest.Read(t, path)
		if found := laterBash.FindAllString(text, -1); found != nil {
			t.Errorf("%s has %q", name, found)
		}

		// With set -u, bash before 4.4 takes an empty array for an unset variable.
		for _, match := range emptyArray.FindAllStringSubmatch(text, -1) {
			array := match[1]
			isUnguarded := strings.Contains(text, ` "${`+array+`[@]}"`)
			if isUnguarded && !slices.Contains(filledBeforeUse, name+" "+array) {
				t.Errorf(`%s: want ${%[2]s[@]+"${%[2]s[@]}"}, since the array may be empty`, name, array)
			}
		}
	}
}
