// Package clitest runs programs in tests as users do: it builds each program once, starts it,
// and returns its output and exit code.
//
// This package is for contributors.
package clitest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

// Built is the environment variable with the path of a directory that has the programs already, so that the tests of
// several packages need not build them. scripts/test.sh sets it.
const Built = "CLITEST_PROGRAMS"

// Program is a program that tests run. Unless it is in the directory that Built names, it is built on first use, in a directory
// that Main removes. Even if the tests run with the race detector, the program is built without it, since the tests start
// programs about two hundred times.
type Program struct {
	Name, Package string

	once sync.Once
	path string
	err  error
}

// scratch is the directory of the built programs.
var scratch string

// Main runs the tests of a package, and exits. The package's TestMain must call it.
func Main(m *testing.M) {
	scratch = testkit.Must(os.MkdirTemp("", "cli-test-"))
	code := testkit.Run(m)
	os.RemoveAll(scratch)
	os.Exit(code)
}

// Path returns the program's path.
func (p *Program) Path(t *testing.T) string {
	t.Helper()
	p.once.Do(func() {
		p.path = filepath.Join(scratch, p.Name)
		if built := filepath.Join(os.Getenv(Built), p.Name); filepath.IsAbs(built) {
			if _, err := os.Stat(built); err == nil {
				p.path = built
				return
			}
		}
		if out, err := exec.Command("go", "build", "-o", p.path, p.Package).CombinedOutput(); err != nil {
			p.err = fmt.Errorf("building %s: %w\n%s", p.Package, err, out)
		}
	})
	testkit.NoError(t, p.err)
	return p.path
}

// Command returns a command, not started yet, that runs the program with arguments.
func (p *Program) Command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	return exec.CommandContext(t.Context(), p.Path(t), args...)
}

// Run runs the program until it exits.
func (p *Program) Run(t *testing.T, args ...string) Result {
	t.Helper()
	return Run(t, p.Command(t, args...))
}

// Result is the result of a command.
type Result struct {
	Args     []string // begins with the program's name
	Code     int      // exit code
	Out, Err string   // standard output and standard error
}

// Run runs a command until it exits.
func Run(t *testing.T, cmd *exec.Cmd) Result {
	t.Helper()
	return Start(t, cmd)()
}

// Start starts a command, and returns a function that waits until the command exits.
func Start(t *testing.T, cmd *exec.Cmd) func() Result {
	t.Helper()
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	args := append([]string{filepath.Base(cmd.Path)}, cmd.Args[1:]...)
	if err := cmd.Start(); err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return func() Result {
		err := cmd.Wait()
		if _, hasExited := errors.AsType[*exec.ExitError](err); err != nil && !hasExited {
			t.Errorf("%q: %v", args, err)
		}
		return Result{args, cmd.ProcessState.ExitCode(), out.String(), errs.String()}
	}
}

// Want checks the exit code, and that standard error contains each of the texts.
func (r Result) Want(t *testing.T, code int, texts ...string) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("%q ended with %d, want %d\nstdout: %s\nstderr: %s", r.Args, r.Code, code, r.Out, r.Err)
	}
	for _, text := range texts {
		if !strings.Contains(r.Err, text) {
			t.Errorf("%q: standard error does not contain %q:\n%s", r.Args, text, r.Err)
		}
	}
	return r
}

// ForEachCommand calls visit for each command that is more than a group, except deprecated commands and those that cobra
// adds. Words are the names from the root's subcommand to the command, such as "tx", "submit".
func ForEachCommand(root *cobra.Command, visit func(words []string, c *cobra.Command)) {
	visitCommands(root, nil, visit)
}

func visitCommands(c *cobra.Command, words []string, visit func(words []string, c *cobra.Command)) {
	hasOwnFlags := c.HasParent() && c.LocalNonPersistentFlags().HasFlags()
	isGroup := c.HasAvailableSubCommands() && !hasOwnFlags
	if !isGroup && c.Runnable() {
		visit(words, c)
	}
	for _, child := range c.Commands() {
		if child.Name() != "help" && child.Name() != "completion" && child.Deprecated == "" {
			visitCommands(child, append(slices.Clip(words), child.Name()), visit)
		}
	}
}

// pathHelp matches the help text of a flag whose value is a path.
var pathHelp = regexp.MustCompile(`\b(file|directory|program)\b`)

// CheckHelp checks that the help of each command has a description and an example of the command, and that flags for
// paths accept ~. It returns the number of commands.
func CheckHelp(t *testing.T, root *cobra.Command) int {
	t.Helper()
	count := 0
	ForEachCommand(root, func(words []string, c *cobra.Command) {
		count++
		if c.Example == "" || c.Short == "" {
			t.Errorf("%s %v: no example or no description", root.Name(), words)
		}
		if !strings.Contains(c.Example, root.Name()+" "+strings.Join(words, " ")) {
			t.Errorf("%s %v: no example has the command: %s", root.Name(), words, c.Example)
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "string" && pathHelp.MatchString(f.Usage) {
				t.Errorf("%s %v --%s is a path of type string: want cli.Path, which supports ~/", root.Name(), words, f.Name)
			}
		})
	})
	return count
}

// Eventually is testkit.Wait with a formatted message for the failure.
func Eventually(t *testing.T, holds func() bool, format string, args ...any) {
	t.Helper()
	testkit.WaitNoError(t, "the condition holds", func() error {
		if !holds() {
			return fmt.Errorf(format, args...)
		}
		return nil
	})
}

// CheckExited checks that all processes have exited. A zombie counts as exited.
func CheckExited(t *testing.T, pids []int) {
	t.Helper()
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		isZombie := strings.Contains(string(stat), ") Z ")
		if err == nil && !isZombie {
			t.Errorf("process %d still runs: %s", pid, stat)
		}
	}
}

// Fields splits a command line at spaces, except for those within a path.
func Fields(line, path string) []string {
	words := strings.Fields(strings.ReplaceAll(line, path, "\x00"))
	for i, word := range words {
		words[i] = strings.ReplaceAll(word, "\x00", path)
	}
	return words
}

// WatchTempDirs sets TMPDIR to an empty directory for the test and the programs that it starts. It returns a function
// that lists the files in this directory.
func WatchTempDirs(t *testing.T) func() []string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	return func() []string {
		found, err := dirglob.Match(dir, "*")
		testkit.NoError(t, err)
		return found
	}
}

// Read returns the content of the file whose path has the given elements.
func Read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	testkit.NoError(t, err)
	return string(text)
}

// Write creates a file with the given text. The elements of its path are joined.
func Write(t *testing.T, text string, path ...string) {
	t.Helper()
	testkit.NoError(t, os.WriteFile(filepath.Join(path...), []byte(text), 0o644))
}
