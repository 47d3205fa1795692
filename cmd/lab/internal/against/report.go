package against

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"grapevine/testnet/report"
)

// Report has the results of a comparison.
type Report []Result

// String summarizes the result in a line.
func (r Result) String() string {
	switch {
	case r.NewErr != nil:
		return r.Name + ": the new program FAILED"
	case r.OldErr != nil:
		return r.Name + ": the old program cannot run it"
	}

	gravest := Same
	for _, d := range r.Differences {
		gravest = min(gravest, d.Verdict)
	}
	return fmt.Sprintf("%s: %v (%s, %.0f s)", r.Name, gravest, report.Count(r.Seeds, "seed"), r.Took.Seconds())
}

// line is a row of the table.
type line struct {
	Result
	Difference
}

var columns = []report.Column[line]{
	{Head: "verdict", Left: true, Cell: func(l line) string { return l.Verdict.String() }},
	{Head: "scenario", Left: true, Cell: func(l line) string { return l.Name }},
	{Head: "figure", Left: true, Cell: func(l line) string { return l.Figure }},
	{Head: "old", Cell: func(l line) string { return l.Old }},
	{Head: "new", Cell: func(l line) string { return l.New }},
	{Head: "seeds", Cell: func(l line) string { return strconv.Itoa(l.Seeds) }},
}

// Write lists the differences, and the cases that a program could not run.
func (r Report) Write(w io.Writer) error {
	var text strings.Builder
	if lines := r.lines(); len(lines) > 0 {
		_ = report.WriteAligned(&text, 0, columns, lines) // a Builder never fails
		text.WriteString("\n")
	}

	for _, result := range r {
		switch {
		case result.NewErr != nil:
			fmt.Fprintf(&text, "%v: %v\n", result, result.NewErr)
		case result.OldErr != nil:
			fmt.Fprintf(&text, "%v: %v\n", result, result.OldErr)
		case result.has(Worse):
			fmt.Fprintf(&text, "to examine %s: %s\n", result.Name, result.command())
		}
	}

	fmt.Fprintf(&text, "compared %d of %s: %d worse, %d better, %d undecided\n", len(r.namesWhere(Result.isCompared)),
		report.Count(len(r), "scenario"), r.countWith(Worse), r.countWith(Better), r.countWith(Undecided))
	_, err := io.WriteString(w, text.String())
	return err
}

// lines returns all differences, the gravest first.
func (r Report) lines() []line {
	var lines []line
	for _, result := range r {
		for _, d := range result.Differences {
			lines = append(lines, line{result, d})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Or(cmp.Compare(a.Verdict, b.Verdict), cmp.Compare(a.Name, b.Name)) })
	return lines
}

// Err returns an error if something has become worse, or if nothing was compared.
func (r Report) Err() error {
	worse := r.namesWhere(func(r Result) bool { return r.NewErr != nil || r.has(Worse) })
	if len(worse) > 0 {
		return fmt.Errorf("worse than with the old program: %s", strings.Join(worse, ", "))
	}
	if !slices.ContainsFunc(r, Result.isCompared) {
		return errors.New("the old program could run no scenario, so nothing was compared: choose a later revision, or other scenarios")
	}
	return nil
}

func (r Result) isCompared() bool { return r.OldErr == nil && r.NewErr == nil }

// countWith returns the number of cases in which a figure has a verdict.
func (r Report) countWith(v Verdict) int {
	return len(r.namesWhere(func(r Result) bool { return r.has(v) }))
}

func (r Report) namesWhere(holds func(Result) bool) []string {
	var names []string
	for _, result := range r {
		if holds(result) {
			names = append(names, result.Name)
		}
	}
	slices.Sort(names)
	return names
}
