package bench

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/outcome"
)

// task is what is measured and recorded at once: a run with one of its protocols, and several seeds.
type task struct {
	run
	protocol  string // "": those of the scenario
	firstSeed uint64
	seeds     int
	source    string  // see row.Source
	seconds   float64 // of processor time for one seed, when it was last measured; zero: unknown
}

// sample is the result of one call of lab run.
type sample struct {
	Rows     []outcome.Row `json:"rows"`
	Breaches []string      `json:"breaches"`
	Seconds  float64       `json:"processor_seconds"`
}

// args returns the arguments of lab for the task's seed with an index.
func (t task) args(index int) []string {
	args, _ := t.split()
	if args = append([]string{"run"}, args...); t.protocol != "" {
		args = append(args, "--protocol", t.protocol)
	}
	return append(args, "--world", t.World, "--seed", fmt.Sprint(t.firstSeed+uint64(index)))
}

// player calls lab run.
type player struct {
	lab   string
	jobs  int
	cache string // directory for the samples; "": none
}

// measure runs a task with each of its seeds.
func (p player) measure(ctx context.Context, t task) (measured, error) {
	samples := make([]sample, t.seeds)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(p.jobs, 1))
	for i := range samples {
		group.Go(func() (err error) {
			var isCached bool
			if samples[i], isCached = p.cached(t, i); isCached {
				return nil
			}
			if samples[i], err = p.play(ctx, t.args(i)); err != nil {
				return err
			}
			return p.store(t, i, samples[i])
		})
	}
	if err := group.Wait(); err != nil {
		return measured{}, err
	}
	return medians(samples, t.source), nil
}

// cacheFile returns the file for a sample. Its name depends on the code, the command line and the scenario's file.
func (p player) cacheFile(t task, index int) string {
	args := t.args(index)
	h := sha256.New()
	fmt.Fprintln(h, t.source, args)
	_ = hashFile(h, args[1]) // fails for a scenario of the library, which is part of the code
	return filepath.Join(p.cache, fmt.Sprintf("%x.json", h.Sum(nil)[:16]))
}

// cached returns a sample that an earlier update has measured, if there is a complete one.
func (p player) cached(t task, index int) (s sample, ok bool) {
	if p.cache == "" {
		return sample{}, false
	}
	text, err := os.ReadFile(p.cacheFile(t, index))
	if err != nil || json.Unmarshal(text, &s) != nil {
		return sample{}, false
	}
	return s, true
}

func (p player) store(t task, index int, s sample) error {
	if p.cache == "" {
		return nil
	}
	if err := os.MkdirAll(p.cache, 0o755); err != nil {
		return fmt.Errorf("making the cache of results: %w", err)
	}
	return save(p.cacheFile(t, index), s)
}

// draw runs all protocols of a run once more, for its plot.
func (p player) draw(ctx context.Context, r run) error {
	_, err := p.play(ctx, append(strings.Fields(r.commandLine()), "--seed", fmt.Sprint(firstSeed), "--plot", r.Picture))
	return err
}

// play calls lab with the arguments of a run.
func (p player) play(ctx context.Context, args []string) (sample, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, p.lab, append(args, "-o", "json")...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == cli.ExitCheckFailed {
		err = nil // the figures are valid even if a check failed
	}
	if err != nil {
		return sample{}, fmt.Errorf("lab %s: %w\n%s", strings.Join(args, " "), err, stderr.Bytes())
	}
	s := sample{Breaches: breaches(stderr.String()), Seconds: (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()}
	if err := json.Unmarshal(stdout.Bytes(), &s.Rows); err != nil {
		return sample{}, fmt.Errorf("lab %s printed no rows: %w", strings.Join(args, " "), err)
	}
	return s, nil
}

// breaches returns the lines of lab run's standard error that report a failed check. They begin with
// protocol, world and seed.
func breaches(stderr string) []string {
	found := []string{}
	for line := range strings.Lines(stderr) {
		if head, _, ok := strings.Cut(line, ": "); ok && strings.Contains(head, ", seed ") {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return found
}
