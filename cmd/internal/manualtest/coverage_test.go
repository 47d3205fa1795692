package manualtest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli/clitest"
)

// runElsewhere lists the pages and sections whose commands another test runs, with the file and the name of that test.
var runElsewhere = map[string]struct{ file, test string }{
	"README.md#grapevine": {"scripts/suite/steps.sh", "scripts/demo.sh"},
	"docs/streams.md":     {"cmd/peer/clients_test.go", "func TestClients("},
	"docs/clients.md":     {"cmd/peer/clients_test.go", "func TestClients("},
	"docs/containers.md":  {"deploy/page_test.go", "func TestPageHasTheBlocksThatAreRun("},

	"docs/keys.md#with-systemd": {"packaging/in-debian.sh", "manual 'With systemd'"},
}

// notRun lists the pages and sections whose commands no test runs as they are written. A table in docs/testing.md gives the reasons.
var notRun = []string{
	"docs/install.md", "docs/benchmarks.md", "docs/embedding.md#the-module", "docs/ansible.md",
}

var runLine = regexp.MustCompile(`(?m)^\t?(?:run|follow|observe) (\S+ \d+)(?: >block\.out)?$`)

// TestEveryCommandBlockIsRun lists the shell blocks of the manual (with -v), each with the test that runs it or the reason why none does.
func TestEveryCommandBlockIsRun(t *testing.T) {
	scriptOf := map[string]string{}
	for _, script := range scripts(t) {
		for _, m := range runLine.FindAllStringSubmatch(clitest.Read(t, script), -1) {
			scriptOf[m[1]] = filepath.Base(script)
		}
	}
	for _, s := range readManual(t) {
		for i, commands := range s.blocks {
			name := s.blockName(i)
			if script, ok := scriptOf[name]; ok {
				t.Logf("%s: TestSoakCommands/%s", name, script)
				delete(scriptOf, name)
			} else if account := accountFor(t, s); account != "" {
				t.Logf("%s: %s", name, account)
			} else {
				t.Errorf("%s: no test runs this block; add the line \"run %[1]s\" to a script in testdata, or list it in runElsewhere or notRun:\n%s", name, commands)
			}
		}
	}
	for name, script := range scriptOf {
		t.Errorf("testdata/%s runs %s, which the manual does not have", script, name)
	}
}

// accountFor returns what runElsewhere or notRun has for a section, and checks that it still holds.
func accountFor(t *testing.T, s section) string {
	for _, key := range []string{s.name(), s.page} {
		if e, ok := runElsewhere[key]; ok {
			if !strings.Contains(clitest.Read(t, root, e.file), e.test) {
				t.Errorf("%s: %s has no %s", key, e.file, e.test)
			}
			return e.file
		}
		if slices.Contains(notRun, key) {
			cell := "](" + strings.TrimPrefix(key, "docs/") + ") |"
			if !strings.Contains(clitest.Read(t, root, "docs/testing.md"), cell) {
				t.Errorf("docs/testing.md has no row that explains why the commands of %s are not run", key)
			}
			return "not run, as docs/testing.md explains"
		}
	}
	return ""
}
