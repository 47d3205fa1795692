// Package explore runs generated test cases, and shrinks those that fail.
//
// This package is for contributors.
//
// A case is a setup and a list of steps, made from a seed. Each case runs in a child process of the test binary, so that a panic in any
// goroutine, a hang and runaway memory are findings like any other. A finding is shrunk by delta debugging on the steps, saved as JSON,
// and printed with the command that replays it. Whole nodes in virtual time are not deterministic, so a case may have to run several
// times to fail again.
//
// A test that calls [Generator.Explore] has these flags:
//
//	-explore.seed N      the first seed, instead of the generator's fixed seeds
//	-explore.cases N     how many seeds
//	-explore.for D       new seeds until D has passed; from a random seed, unless -explore.seed is given
//	-explore.shrink D    how long a finding is shrunk; 0 turns that off
//	-explore.all         continue after a finding, and report each kind once
//	-explore.replay FILE run a saved case, and print its output
//	-explore.ordering O  only cases with BFT ("bft") or without it ("raft"); the default is "any"
package explore

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

var (
	firstSeed = flag.Uint64("explore.seed", 0, "the first seed, instead of the generator's fixed seeds")
	cases     = flag.Int("explore.cases", 0, "how many seeds to run")
	duration  = flag.Duration("explore.for", 0, "run new seeds for this long")
	shrinkFor = flag.Duration("explore.shrink", 2*time.Minute, "how long a finding is shrunk")
	all       = flag.Bool("explore.all", false, "continue after a finding, and report each kind once")
	replay    = flag.String("explore.replay", "", "run the case in this `file`, and print its output")
)

// orderings has the results of UsesBFT for each value of -explore.ordering.
var orderings = map[string][]bool{"any": {false, true}, "bft": {true}, "raft": {false}}

var ordering = flag.String("explore.ordering", "any", "only cases with BFT (bft), only cases without it (raft), or any")

// UsesBFT reports whether the case of a seed uses BFT, at least for a part of its time. Odd seeds do, unless a flag restricts the cases.
func UsesBFT(seed uint64) bool {
	choices := orderings[*ordering]
	return choices[seed%uint64(len(choices))]
}

// replays is how often a saved case runs before it counts as passed.
const replays = 3

// excerptLines is how many lines a report has of a case, and of its output on either side of the finding.
const excerptLines = 40

// Case is the input of one run. Both types must survive encoding/json.
type Case[Setup, Step any] struct {
	Seed  uint64
	Setup Setup
	Steps []Step
}

// Generator makes and runs cases.
type Generator[Setup, Step any] struct {
	// Seeds run unless a flag names others.
	Seeds []uint64
	// Make returns the case of a seed. It must be deterministic.
	Make func(seed uint64) (Setup, []Step)
	// Run runs a case, in a child process. It reports a finding by [Fail]; any other failure of the test is a finding too. Every
	// subsequence of a case's steps must be a valid case: Run skips a step that does not apply.
	Run func(t *testing.T, c Case[Setup, Step])
	// MaxCPU is the processor time after which a case counts as hung. The default is a minute.
	MaxCPU time.Duration
	// MaxMemory is how many bytes a case may take from the operating system. The default is 2 GiB.
	MaxMemory uint64
}

// Explore runs the cases that the flags select, and fails the test if one has a finding. It returns the sums of what the cases have
// counted by [Count]. A test calls it once, before any other work: the child processes run the same test, and exit inside Explore.
func (g Generator[Setup, Step]) Explore(t *testing.T) map[string]int {
	t.Helper()
	if path := os.Getenv(caseVariable); path != "" {
		g.child(t, path)
	}
	if *replay != "" {
		g.replay(t, *replay)
	}
	if orderings[*ordering] == nil {
		t.Fatalf("-explore.ordering %s: want bft, raft or any", *ordering)
	}
	var ran int
	var cpu time.Duration
	counts, reported := map[string]int{}, map[string]bool{}
	for seed := range g.seeds(t) {
		c := Case[Setup, Step]{Seed: seed}
		c.Setup, c.Steps = g.Make(seed)
		r := run(t, c)
		ran, cpu = ran+1, cpu+r.cpu
		for name, n := range r.counts {
			counts[name] += n
		}
		if r.kind == "" {
			continue
		}
		t.Errorf("seed %d (case %d, after %v of processor time): %s", seed, ran, cpu.Round(time.Second), r.kind)
		if !reported[r.kind] {
			reported[r.kind] = true
			report(t, c, r)
		}
		if !*all {
			break
		}
	}
	t.Logf("%d cases in %v of processor time", ran, cpu.Round(100*time.Millisecond))
	return counts
}

// Fixed reports whether the generator's fixed cases run, which is when a test can make demands on their coverage.
func Fixed() bool { return hasFixedSeeds() && *ordering == "any" }

func hasFixedSeeds() bool { return *firstSeed == 0 && *cases == 0 && *duration == 0 && *replay == "" }

// seeds returns the seeds that the flags select.
func (g Generator[Setup, Step]) seeds(t *testing.T) iter.Seq[uint64] {
	if hasFixedSeeds() {
		return slices.Values(g.Seeds)
	}
	first, count, end := *firstSeed, *cases, time.Now().Add(*duration)
	if first == 0 {
		first = 1 + rand.Uint64N(1e12)
	}
	if count == 0 && *duration == 0 {
		count = 1
	}
	t.Logf("the first seed is %d", first)
	return func(yield func(uint64) bool) {
		for i := 0; (count == 0 || i < count) && (*duration == 0 || time.Now().Before(end)); i++ {
			if !yield(first + uint64(i)) {
				return
			}
		}
	}
}

// replay runs a saved case until it fails, and ends the test.
func (g Generator[Setup, Step]) replay(t *testing.T, path string) {
	t.Helper()
	c := g.load(t, path)
	var r result
	for i := 0; i < replays && r.kind == ""; i++ {
		r = run(t, c)
	}
	t.Logf("the output of the case:\n%s", r.output)
	if r.kind != "" {
		t.Fatal(r.kind)
	}
	t.Skipf("the case has passed %d times", replays)
}

func (Generator[Setup, Step]) load(t *testing.T, path string) (c Case[Setup, Step]) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &c)
	}
	if err != nil {
		t.Fatalf("reading the case: %v", err)
	}
	return c
}

// report shrinks a case that has failed, saves it, and logs it.
func report[Setup, Step any](t *testing.T, c Case[Setup, Step], r result) {
	t.Helper()
	before, end := len(c.Steps), time.Now().Add(*shrinkFor)
	c.Steps = shrink(c.Steps, func() bool { return time.Now().Before(end) }, func(steps []Step) bool {
		again := run(t, Case[Setup, Step]{c.Seed, c.Setup, steps})
		if again.kind != r.kind {
			return false
		}
		r = again
		return true
	})
	text := encode(t, c)
	file, err := os.CreateTemp("", fmt.Sprintf("explore-%d-*.json", c.Seed))
	testkit.NoError(t, err)
	defer file.Close()
	if _, err := file.Write(text); err != nil {
		t.Fatal(err)
	}
	dir, _ := os.Getwd()
	if lines := bytes.SplitAfter(text, []byte("\n")); len(lines) > excerptLines {
		text = append(bytes.Join(lines[:excerptLines], nil), "  …\n"...)
	}
	t.Logf("%s\nthe case, with %d of %d steps:\n%sto replay it:\n  go test -C %s -count=1 -v -run '%s' -explore.replay %s",
		excerpt(r.output), len(c.Steps), before, text, dir, pattern(t), file.Name())
}

// encode returns a case as JSON, with one step on each line.
func encode[Setup, Step any](t *testing.T, c Case[Setup, Step]) []byte {
	marshal := func(v any) string {
		data, err := json.Marshal(v)
		testkit.NoError(t, err)
		return string(data)
	}
	steps := make([]string, len(c.Steps))
	for i, s := range c.Steps {
		steps[i] = "\n  " + marshal(s)
	}
	return fmt.Appendf(nil, "{\"Seed\": %d, \"Setup\": %s, \"Steps\": [%s\n]}\n", c.Seed, marshal(c.Setup), strings.Join(steps, ","))
}

// excerpt returns the lines of a text around its finding, or else its last lines.
func excerpt(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	at := slices.IndexFunc(lines, func(l string) bool { return kindOf(l) != "" })
	if at < 0 {
		at = len(lines)
	}
	return strings.Join(lines[max(0, at-excerptLines):min(len(lines), at+excerptLines)], "\n")
}
