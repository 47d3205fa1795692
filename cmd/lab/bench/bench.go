// Package bench repeats the benchmarks that the documents show, compares their figures with
// the committed results, and prints their tables.
//
// This package is for contributors.
//
// A committed figure is the median of several seeds, none of which was used for tuning. A check repeats the seeds of the committed rows. An
// update saves each row as soon as it is complete, and caches the result of each seed, so that it continues where it was interrupted.
package bench

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strings"

	"grapevine/cmd/internal/cli"
)

// Options are the options of Run.
type Options struct {
	Lab    string // path of the program lab
	File   string // path of the committed results
	Quick  bool   // only the runs in the world "events"
	Update bool   // replace the committed results and plots; differences are then no error
	Tables bool   // print the tables of the committed results, without running anything; with Update, write them into Pages

	Only      []string // patterns of the names of the runs, as in path.Match; nil: all
	Protocols []string // the protocols whose rows are repeated; nil: all
	Seeds     int      // the number of seeds of an update; zero: as each run says
	Estimate  bool     // print what the update would cost, without running anything
	Jobs      int      // the number of seeds that run at once; zero means one
	Cache     string   // directory in which an update keeps the result of each seed; "": none
	Pages     []string // Markdown files whose generated tables an update rewrites

	hash func(ctx context.Context, world string) (string, error) // replaces sourceHash in tests
}

// Run repeats the committed runs. It writes their tables to out, and progress and differences to
// notes. It returns an error if a figure differs from the committed one by more than its tolerance.
func Run(ctx context.Context, o Options, out, notes io.Writer) error {
	committed, err := load(o.File)
	if err != nil {
		return err
	}
	if o.Tables && o.Update {
		return updatePages(o.Pages, committed.Runs)
	}
	if o.Tables {
		return writeTables(out, committed.Runs)
	}
	s := session{Options: o, results: committed, player: player{lab: o.Lab, jobs: o.Jobs}, notes: notes}
	if s.Update = o.Update || o.Estimate; s.Update {
		s.player.cache = o.Cache
	}
	if s.hash == nil {
		s.hash = sourceHash
	}
	tasks, err := s.tasks(ctx)
	if err != nil {
		return err
	}
	if o.Estimate {
		return s.writeEstimate(out, tasks)
	}
	if err := s.writeEstimate(notes, tasks); err != nil {
		return err
	}
	var repeated []result
	for i := range committed.Runs {
		if len(tasks[i]) > 0 {
			r, err := s.repeat(ctx, i, tasks[i])
			if err != nil {
				return err
			}
			repeated = append(repeated, r)
		}
	}
	if err := writeTables(out, repeated); err != nil {
		return err
	}
	return s.conclude()
}

// session is a check or an update.
type session struct {
	Options
	results     results
	player      player
	notes       io.Writer
	differences []string
}

// tasks returns the tasks that the options select, by the index of their run.
func (s *session) tasks(ctx context.Context) ([][]task, error) {
	if err := s.checkPatterns(); err != nil {
		return nil, err
	}
	tasks, sources := make([][]task, len(s.results.Runs)), map[string]string{}
	for i, r := range s.results.Runs {
		_, protocols := r.split()
		for _, protocol := range protocols {
			if !s.selects(r.run, protocol) {
				continue
			}
			if sources[r.World] == "" {
				var err error
				if sources[r.World], err = s.hash(ctx, r.World); err != nil {
					return nil, err
				}
			}
			t := task{run: r.run, protocol: protocol, firstSeed: firstSeed, seeds: cmp.Or(s.Seeds, r.Seeds, usualSeeds), source: sources[r.World], seconds: r.Seconds[protocol]}
			if old, ok := r.row(protocol); ok && !s.Update {
				t.firstSeed, t.seeds = old.Seed, old.Seeds
			}
			tasks[i] = append(tasks[i], t)
		}
	}
	if len(sources) == 0 {
		return nil, cli.Usagef("no run in %s has all that --only, --protocol and --quick ask for: lab bench --estimate lists the runs", s.File)
	}
	return tasks, nil
}

// checkPatterns returns an error for a pattern that matches no run.
func (s *session) checkPatterns() error {
	var names []string
	for _, r := range s.results.Runs {
		names = append(names, r.Name)
	}
	for _, pattern := range s.Only {
		if !slices.ContainsFunc(names, func(name string) bool { return matches(pattern, name) }) {
			return cli.Usagef("--only %s matches no run: the names are %s", pattern, strings.Join(names, ", "))
		}
	}
	return nil
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // a malformed pattern matches nothing
	return ok
}

func (s *session) selects(r run, protocol string) bool {
	return (!s.Quick || r.World == events) && (s.Protocols == nil || slices.Contains(s.Protocols, protocol)) &&
		(s.Only == nil || slices.ContainsFunc(s.Only, func(pattern string) bool { return matches(pattern, r.Name) }))
}

// draws says whether a run's plot is drawn anew, which needs all its protocols.
func (s *session) draws(r run) bool { return s.Update && r.Picture != "" && s.Protocols == nil }

// repeat measures the tasks of the run with an index, and returns the run with only the new rows.
func (s *session) repeat(ctx context.Context, index int, tasks []task) (result, error) {
	committed := &s.results.Runs[index]
	current := result{run: committed.run, Published: committed.Published}
	for _, t := range tasks {
		fmt.Fprintf(s.notes, "-- %s: lab %s (to %d)\n", t.Title, strings.Join(t.args(0), " "), t.firstSeed+uint64(t.seeds)-1)
		m, err := s.player.measure(ctx, t)
		if err != nil {
			return result{}, err
		}
		fmt.Fprintf(s.notes, "   %.0f s of processor time for each seed\n", m.seconds)
		s.differences, current = append(s.differences, compare(*committed, m)...), current.with(m)
		if !s.Update {
			continue
		}
		if *committed = committed.with(m); committed.Seconds == nil {
			committed.Seconds = map[string]float64{}
		}
		committed.Seconds[t.protocol] = math.Ceil(m.seconds)
		if err := save(s.File, s.results); err != nil {
			return result{}, err
		}
		if err := updatePages(s.Pages, s.results.Runs); err != nil {
			return result{}, err
		}
	}
	if s.draws(committed.run) {
		return current, s.player.draw(ctx, committed.run)
	}
	return current, nil
}

// conclude lists the differences, which are an error unless they were committed.
func (s *session) conclude() error {
	for _, d := range s.differences {
		fmt.Fprintln(s.notes, d)
	}
	switch {
	case s.Update:
	case len(s.differences) > 0:
		return fmt.Errorf("%d differences from %s: correct the code, or accept the new figures with --update", len(s.differences), s.File)
	default:
		fmt.Fprintf(s.notes, "nothing differs from %s by more than its tolerance\n", s.File)
	}
	return nil
}
