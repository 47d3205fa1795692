package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

const (
	// The summary lists the maxSlowest slowest tests that have taken at least minSlow.
	maxSlowest = 30
	minSlow    = 2 * time.Second
)

// summarize prints where the time has gone. Its error names all that has failed.
func summarize(w io.Writer, results []*result) error {
	var tests []testResult
	var failures []string
	for _, r := range results {
		tests = append(tests, r.tests...)
		failures = append(failures, r.failures()...)
	}

	writeSlowest(w, tests)
	writeSteps(w, results)

	counts := map[verdict]int{}
	for _, t := range tests {
		counts[t.verdict]++
	}
	if len(tests) > 0 {
		fmt.Fprintf(w, "\ntests: %d passed, %d failed, %d skipped\n", counts[passed], counts[failed], counts[skipped])
	}

	if len(failures) > 0 {
		return fmt.Errorf("these have failed, with their output above:\n  %s", strings.Join(failures, "\n  "))
	}
	return nil
}

// failures names the failed tests of a job, or else the job if it has failed.
func (r *result) failures() []string {
	var names []string
	for _, t := range r.tests {
		if t.verdict == failed {
			names = append(names, r.step+": "+t.name)
		}
	}
	if names == nil && r.verdict == failed {
		return []string{r.step + ": " + r.name}
	}
	return names
}

func writeSlowest(w io.Writer, tests []testResult) {
	slow := slices.DeleteFunc(slices.Clone(tests), func(t testResult) bool { return t.took < minSlow })
	if len(slow) == 0 {
		return
	}
	slices.SortFunc(slow, func(a, b testResult) int { return cmp.Compare(b.took, a.took) })

	fmt.Fprintf(w, "\n%9s %10s  the slowest tests\n", "elapsed", "processor")
	for _, t := range slow[:min(len(slow), maxSlowest)] {
		processor := "–"
		if t.processor > 0 {
			processor = seconds(t.processor)
		}
		fmt.Fprintf(w, "%9s %10s  %s\n", seconds(t.took), processor, t.name)
	}
}

// writeSteps prints the sums of each step's jobs. Jobs overlap, so their elapsed times add up to more than the run's.
func writeSteps(w io.Writer, results []*result) {
	fmt.Fprintf(w, "\n%-10s %-7s %9s %10s\n", "step", "", "elapsed", "processor")
	for _, step := range order {
		var took, processor time.Duration
		has := map[verdict]bool{}
		for _, r := range results {
			if r.step == step {
				took += r.took
				processor += r.processor
				has[r.verdict] = true
			}
		}

		for _, v := range []verdict{failed, passed, skipped} {
			if has[v] {
				fmt.Fprintf(w, "%-10s %-7v %9s %10s\n", step, v, seconds(took), seconds(processor))
				break
			}
		}
	}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.0f s", d.Seconds()) }
