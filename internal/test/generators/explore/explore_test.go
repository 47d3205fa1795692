package explore

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestShrinkKeepsOnlyTheStepsThatMatter(t *testing.T) {
	steps := make([]int, 100)
	for i := range steps {
		steps[i] = i
	}
	want := []int{3, 41, 99}
	for _, misses := range []int{0, 3} { // every third run of a failing case passes
		runs := 0
		got := shrink(steps, func() bool { return true }, func(s []int) bool {
			if slices.ContainsFunc(want, func(w int) bool { return !slices.Contains(s, w) }) {
				return false
			}
			runs++
			return misses == 0 || runs%misses != 0
		})
		if !slices.Equal(got, want) {
			t.Errorf("misses %d: got %v, want %v", misses, got, want)
		}
	}
}

func TestShrinkStopsInTime(t *testing.T) {
	runs := 0
	got := shrink(make([]int, 64), func() bool { return runs < 1 }, func([]int) bool { runs++; return true })
	if len(got) != 32 {
		t.Errorf("%d steps after one run, want 32", len(got))
	}
}

// misbehave fails in the way that the setup names.
func misbehave(t *testing.T, c Case[string, int]) {
	Count("steps", len(c.Steps))
	switch c.Setup {
	case "finding":
		Fail("a halt", "at height %d", 7)
	case "error":
		t.Error("wrong")
	case "panic":
		go func() { _ = c.Steps[len(c.Steps)+5] }()
		select {}
	case "loop":
		for {
			runtime.Gosched()
		}
	case "memory":
		defer runtime.KeepAlive(make([]byte, 256<<20))
		select {}
	}
}

func TestEveryFailureOfAChildIsAFinding(t *testing.T) {
	if path := os.Getenv(caseVariable); path != "" {
		Generator[string, int]{Run: misbehave, MaxCPU: 300 * time.Millisecond, MaxMemory: 128 << 20}.child(t, path)
	}
	for setup, want := range map[string]string{
		"nothing": "",
		"finding": "a halt",
		"error":   "the test has failed: exit status 1",
		"panic":   "panic: runtime error: index out of range [N] with length N",
		"loop":    "the case does not end",
		"memory":  "runaway memory",
	} {
		r := run(t, Case[string, int]{Setup: setup, Steps: []int{1, 2}})
		if r.kind != want || r.counts["steps"] != 2 || strings.Contains(r.output, countPrefix) {
			t.Errorf("%s: the kind is %q, want %q; the counts are %v, and the output is:\n%s", setup, r.kind, want, r.counts, r.output)
		}
	}
}

func TestExploreSumsTheCounts(t *testing.T) {
	counts := Generator[string, int]{
		Seeds: []uint64{2, 3},
		Make:  func(seed uint64) (string, []int) { return "nothing", make([]int, seed) },
		Run:   misbehave,
	}.Explore(t)
	if Fixed() && counts["steps"] != 5 {
		t.Errorf("the counts are %v, want 5 steps", counts)
	}
}
