package against

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/outcome"
)

// Run is the result of one case with one seed.
type Run struct {
	outcome.Row
	HasFailedChecks bool
}

// Program runs a case with a seed. A crash or a broken invariant is an error.
type Program func(ctx context.Context, of Case, seed uint64) (Run, error)

// stopTimeout is how long an interrupted program has to remove its files.
const stopTimeout = 10 * time.Second

// Lab returns the lab program at a path.
func Lab(path string) Program {
	return func(ctx context.Context, of Case, seed uint64) (Run, error) {
		var stdout, stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, path, append(of.args(), "--seed", fmt.Sprint(seed), "-o", "json")...)
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		cmd.WaitDelay = stopTimeout

		// The goroutines of simulated nodes wake each other all the time, so a second processor would mostly look for work.
		cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")

		err := cmd.Run()
		hasFailedChecks := cmd.ProcessState.ExitCode() == cli.ExitCheckFailed
		if err != nil && !hasFailedChecks {
			return Run{}, fmt.Errorf("%w: %s", err, firstError(stderr.String()))
		}

		if breach := brokenInvariant(stderr.String()); breach != "" {
			return Run{}, errors.New(breach)
		}

		var rows []outcome.Row
		err = json.Unmarshal(stdout.Bytes(), &rows)
		if err != nil || len(rows) != 1 {
			return Run{}, errors.New("its output is not the row of one run")
		}
		return Run{rows[0], hasFailedChecks}, nil
	}
}

// invariants are the checks of outcome.Judge that no bad luck excuses. Released programs name them only in their text.
var invariants = []string{
	"different blocks at a height",
	"accepted blocks that the orderer did not make",
	"heights out of order",
	"acknowledged transactions that are not in the chain exactly once",
}

// brokenInvariant returns the first line of lab's standard error that reports one, or "".
func brokenInvariant(stderr string) string {
	for line := range strings.Lines(stderr) {
		for _, invariant := range invariants {
			if strings.Contains(line, invariant) {
				return strings.TrimSpace(line)
			}
		}
	}
	return ""
}

// firstError returns the line of lab's standard error that names the cause. Notes may precede it, and hints or stacks follow.
func firstError(stderr string) string {
	for line := range strings.Lines(stderr) {
		if strings.HasPrefix(line, "lab") || strings.HasPrefix(line, "panic") {
			return strings.TrimSpace(line)
		}
	}
	return strings.TrimSpace(stderr)
}
