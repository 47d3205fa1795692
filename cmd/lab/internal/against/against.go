// Package against runs the same scenarios and seeds with two lab programs, and says what has become worse.
//
// The package is for the command lab bench --against.
//
// Most scenarios do not change, so each runs with one seed at first. Only one whose figures differ gets further seeds, until the
// difference has vanished or stands out from the noise: see judge.
package against

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Comparison compares two programs.
type Comparison struct {
	Old, New Program
	Seed     uint64 // the first one of each case
	MinSeeds int    // of each case
	Jobs     int    // the number of cases that run at once
}

// Result is the comparison of one case.
type Result struct {
	Case
	Seeds       int
	Took        time.Duration
	Differences []Difference // the figures that are not the same

	// Why a program could not run the case. At most one is set.
	OldErr, NewErr error
}

// Run compares the cases, and passes each result to progress. If ctx ends, the report has the cases that were finished.
func (c Comparison) Run(ctx context.Context, cases []Case, progress func(done int, r Result)) Report {
	var (
		mu      sync.Mutex
		report  Report // guarded by mu
		workers errgroup.Group
	)
	workers.SetLimit(c.Jobs)

	for _, next := range cases {
		workers.Go(func() error {
			begun := time.Now()
			result := c.compare(ctx, next)
			result.Took = time.Since(begun)
			if ctx.Err() != nil {
				return nil
			}

			mu.Lock()
			defer mu.Unlock()
			report = append(report, result)
			progress(len(report), result)
			return nil
		})
	}
	_ = workers.Wait() // the results have the errors
	return report
}

// compare runs a case with further seeds until its figures are decided.
func (c Comparison) compare(ctx context.Context, of Case) Result {
	result := Result{Case: of}
	var pairs []pair
	for c.needsSeed(result) {
		seed := c.Seed + uint64(len(pairs))

		// The new program is first, since it must also run what the old one cannot.
		after, err := c.New(ctx, of, seed)
		if err != nil {
			result.NewErr = fmt.Errorf("seed %d: %w", seed, err)
			break
		}
		before, err := c.Old(ctx, of, seed)
		if err != nil {
			result.OldErr = err
			break
		}

		pairs = append(pairs, pair{before, after})
		result.Seeds = len(pairs)
		result.Differences = differences(pairs)
	}
	return result
}

func (c Comparison) needsSeed(r Result) bool {
	limit := maxSeeds
	hasOutliers := slices.ContainsFunc(r.Differences, func(d Difference) bool { return d.Outliers > 0 })
	if hasOutliers {
		limit = maxOutlierSeeds
	}

	isOpen := r.has(Undecided) && !r.has(Worse) && r.Seeds < limit
	return r.Seeds < c.MinSeeds || isOpen
}

// has reports whether any figure has a verdict.
func (r Result) has(v Verdict) bool {
	return slices.ContainsFunc(r.Differences, func(d Difference) bool { return d.Verdict == v })
}
