package main

import (
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

//go:embed elsewhere.txt
var elsewhere string

// skip is a test or subtest that has skipped itself.
type skip struct {
	owner  string // its package's directory, or the step of steps.sh that has run it
	test   string
	reason string
}

// Lines of go test -v.
var (
	testNameLine = regexp.MustCompile(`^=== (?:RUN|CONT|NAME) +(\S+)`)
	logLine      = regexp.MustCompile(`^ +\S+\.go:\d+: (.*)`)
	skipLine     = regexp.MustCompile(`^ *--- SKIP: (\S+)`)
	packageLine  = regexp.MustCompile(`^(?:ok|FAIL)\s+grapevine/(\S+)`) // ends a package's output
)

// skipsIn returns the skipped tests in the output of go test -v.
func skipsIn(owner, output string) (skips []skip) {
	var running string
	lastLogged := map[string]string{} // by test

	for line := range strings.Lines(output) {
		if name := testNameLine.FindStringSubmatch(line); name != nil {
			running = name[1]
		}
		if logged := logLine.FindStringSubmatch(line); logged != nil {
			lastLogged[running] = logged[1]
		}
		if name := skipLine.FindStringSubmatch(line); name != nil {
			skips = append(skips, skip{owner, name[1], lastLogged[name[1]]})
		}
	}
	return skips
}

// excuse is a row of elsewhere.txt: some tests may skip themselves, since another job runs them.
type excuse struct {
	dir   string
	tests *regexp.Regexp
	job   string
}

func parseExcuses(table string) (excuses []excuse) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		excuses = append(excuses, excuse{fields[0], regexp.MustCompile("^(" + fields[1] + ")$"), strings.Join(fields[2:], " ")})
	}
	return excuses
}

func isExcused(s skip, excuses []excuse) bool {
	return slices.ContainsFunc(excuses, func(e excuse) bool { return e.dir == s.owner && e.tests.MatchString(s.test) })
}

// unexcusedSkips returns the skipped tests for which no other job is known. Later steps run what -short leaves out.
func unexcusedSkips(results []*result, excuses []excuse) (unexcused []skip) {
	for _, r := range results {
		for _, s := range r.skips {
			runsLater := r.step == "short" && strings.Contains(s.reason, "-short")
			if !runsLater && !isExcused(s, excuses) && !slices.Contains(unexcused, s) {
				unexcused = append(unexcused, s)
			}
		}
	}
	return unexcused
}

// unexcusedSkipsOfCampaign returns the skipped tests in the output of scripts/soak.sh for which no other job is known. Option is the
// script's first argument.
func unexcusedSkipsOfCampaign(option, output string, excuses []excuse) []skip {
	var skips []skip
	var ofPackage strings.Builder
	for line := range strings.Lines(output) {
		ofPackage.WriteString(line)
		if dir := packageLine.FindStringSubmatch(line); dir != nil {
			skips = append(skips, skipsIn(dir[1], ofPackage.String())...)
			ofPackage.Reset()
		}
	}
	skips = append(skips, skipsIn("the campaign's", ofPackage.String())...) // a test program that runs directly names no package

	ofOtherJobs := slices.DeleteFunc(slices.Clone(excuses), func(e excuse) bool { return e.job == "scripts/soak.sh "+option })
	return slices.DeleteFunc(skips, func(s skip) bool { return isExcused(s, ofOtherJobs) })
}

// reportSkips prints skipped tests by their reasons. In CI they are an error.
func reportSkips(w io.Writer, skips []skip, isCI bool) error {
	tests := map[string][]string{} // by reason
	for _, s := range skips {
		tests[s.reason] = append(tests[s.reason], s.owner+" "+s.test)
	}
	for _, reason := range slices.Sorted(maps.Keys(tests)) {
		fmt.Fprintf(w, "skipped (%s): %s\n", reason, strings.Join(tests[reason], ", "))
	}

	if isCI && len(skips) > 0 {
		return errors.New("CI is set, so no test may skip itself: install what it needs, or name the job that runs it in scripts/suite/elsewhere.txt")
	}
	return nil
}
