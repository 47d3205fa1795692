package main

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestOnlyTheDefaultTimeoutRestartsWithProgress(t *testing.T) {
	for isGiven, want := range map[bool]time.Duration{true: time.Minute, false: 110 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s, cause := submission{timeout: new(time.Minute), isTimeoutGiven: isGiven}, errors.New("too late")
			begun := time.Now()
			ctx, progress, cancel := s.limitWait(t.Context(), cause)
			defer cancel()

			time.Sleep(50 * time.Second)
			progress()
			<-ctx.Done()
			if took := time.Since(begun); took != want || !errors.Is(context.Cause(ctx), cause) {
				t.Errorf("given %v: the wait ends after %v with %v, want %v", isGiven, took, context.Cause(ctx), want)
			}
		})
	}
}

// The chain commits five lines a second, so it makes progress, and cannot finish within the limit.
func TestGivenTimeoutLimitsAWaitThatMakesProgress(t *testing.T) {
	testkit.Slow(t)
	n := started(t, "--block-max-txs", "1", "--min-block-interval", "200ms")
	lines := filepath.Join(t.TempDir(), "lines")
	clitest.Write(t, strings.Repeat("line\n", 200), lines)

	const limit = "3s" // longer than one request for commits, whose answer is the progress
	r := peer(t, "tx", "submit", "--file", lines, "--wait", "--timeout", limit, "--api", n.api, "--key", filepath.Join(n.home, "client.key"))
	r.Want(t, cli.ExitTimeout, "in no block after "+limit)
}
