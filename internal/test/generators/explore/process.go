package explore

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/metrics"
	"runtime/pprof"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// caseVariable names the file with the case in the environment of a child process.
const caseVariable = "GRAPEVINE_EXPLORE_CASE"

// A child process reports to its parent by lines with these prefixes.
const (
	findingPrefix = "explore: finding: "
	countPrefix   = "explore: count: "
)

// A case that uses less than idleCPU of processor time in idleTime is deadlocked. The runtime does not detect that if a goroutine in a
// synctest bubble waits for a mutex.
const (
	idleTime = time.Minute
	idleCPU  = 300 * time.Millisecond
)

// Fail reports a finding, and ends the case's process at once. Shrinking keeps the kind, so it must be free of whatever varies between
// runs, such as heights and the numbers of peers; that belongs in the details. Any goroutine may call Fail.
func Fail(kind, format string, args ...any) {
	fmt.Printf("\n%s%s\n%s\n", findingPrefix, kind, fmt.Sprintf(format, args...))
	os.Exit(1)
}

// Count adds n to a sum that [Generator.Explore] returns, such as how often a kind of step has applied.
func Count(name string, n int) { fmt.Printf("\n%s%d %s\n", countPrefix, n, name) }

// result is the outcome of one run of a case.
type result struct {
	kind   string // of the finding; empty if the case has passed
	output string
	counts map[string]int
	cpu    time.Duration
}

// run runs a case in a child process.
func run[Setup, Step any](t *testing.T, c Case[Setup, Step]) result {
	t.Helper()
	dir, err := os.MkdirTemp("", "explore") // also for the child's files, which it cannot remove if it crashes
	testkit.NoError(t, err)
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "case.json")
	testkit.NoError(t, os.WriteFile(path, encode(t, c), 0o600))
	// One thread takes less processor time than several, and repeats a run more often.
	cmd := exec.Command(os.Args[0], "-test.run="+pattern(t), "-test.v", "-test.cpu=1")
	cmd.Env = append(os.Environ(), caseVariable+"="+path, "TMPDIR="+dir)
	if _, err := cmd.StdinPipe(); err != nil { // the child exits when the pipe closes
		t.Fatal(err)
	}
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	r := parse(string(output), err)
	r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return r
}

// pattern returns the value of -run that selects this test alone.
func pattern(t *testing.T) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
}

// parse reads the output of a child process that has exited with err.
func parse(output string, err error) result {
	r := result{counts: map[string]int{}}
	var rest strings.Builder
	for line := range strings.Lines(output) {
		if count, ok := strings.CutPrefix(line, countPrefix); ok {
			number, name, _ := strings.Cut(strings.TrimSpace(count), " ")
			n, _ := strconv.Atoi(number)
			r.counts[name] += n
		} else if line != "\n" {
			rest.WriteString(line)
			if err != nil && r.kind == "" {
				r.kind = kindOf(line)
			}
		}
	}
	if r.output = rest.String(); err != nil && r.kind == "" {
		r.kind = "the test has failed: " + err.Error()
	}
	return r
}

var numbers = regexp.MustCompile(`\b(0x)?[0-9a-f]*[0-9][0-9a-f]*\b`)

// kindOf returns the kind of finding that a line of output reports, if any.
func kindOf(line string) string {
	line = strings.TrimRight(line, "\n")
	if kind, ok := strings.CutPrefix(line, findingPrefix); ok {
		return kind
	}
	if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
		return numbers.ReplaceAllString(line, "N")
	}
	return ""
}

// child runs the case in a file, and ends the process.
func (g Generator[Setup, Step]) child(t *testing.T, path string) {
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1) // the parent has gone
	}()
	go watch(cmp.Or(g.MaxCPU, time.Minute), cmp.Or(g.MaxMemory, 2<<30))
	c := g.load(t, path)
	if !t.Run("case", func(t *testing.T) { g.Run(t, c) }) {
		os.Exit(1)
	}
	os.Exit(0)
}

// watch ends the process if it hangs or takes too much memory. It measures processor time, so a busy machine causes no finding.
func watch(maxCPU time.Duration, maxMemory uint64) {
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	const interval = 200 * time.Millisecond
	var idle, cpuBefore time.Duration
	for range time.Tick(interval) {
		cpu := processorTime()
		if idle += interval; cpu-cpuBefore > idleCPU {
			idle, cpuBefore = 0, cpu
		}
		metrics.Read(memory)
		switch used := memory[0].Value.Uint64() - memory[1].Value.Uint64(); {
		case used > maxMemory:
			Fail("runaway memory", "%d MiB\n%s", used>>20, profile("heap"))
		case cpu > maxCPU:
			Fail("the case does not end", "%v of processor time\n%s", cpu, profile("goroutine"))
		case idle > idleTime:
			Fail("deadlock", "idle for %v\n%s", idle, profile("goroutine"))
		}
	}
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func profile(name string) string {
	var text strings.Builder
	_ = pprof.Lookup(name).WriteTo(&text, 1) // a Builder does not fail
	return text.String()
}
