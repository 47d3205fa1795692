package testkit

import (
	"errors"
	"testing"
	"time"
)

// Deadline is how long a test waits for anything, in virtual or in real time. It only turns a hang into a failure. A promise
// about time is a figure: see AtMost.
const Deadline = 10 * time.Minute

// The pause between two polls. A costly condition, such as one that starts a process, gets a longer one, so that it leaves the
// processor to the peers.
const (
	minPause = 5 * time.Millisecond
	maxPause = 50 * time.Millisecond
)

// endOfWaits is a real time shortly before the time-out of go test, which would end the process without printing any logs.
// Run sets it, unless there is no time-out.
var endOfWaits time.Time

var errNotYet = errors.New("the condition does not hold")

// Wait polls a condition until it holds, and returns how long that took. After Deadline it ends the test. What states the
// condition, as in "the peer is ready".
func Wait(t testing.TB, what string, holds func() bool) time.Duration {
	t.Helper()
	return WaitNoError(t, what, func() error {
		if !holds() {
			return errNotYet
		}
		return nil
	})
}

// WaitNoError is Wait for a condition that can say why it does not hold. A failure reports its last error.
func WaitNoError(t testing.TB, what string, try func() error) time.Duration {
	t.Helper()
	begun := time.Now()
	for {
		polled := time.Now()
		err := try()
		took := time.Since(begun)
		if err == nil {
			return took
		}

		isRunEnding := !endOfWaits.IsZero() && time.Now().After(endOfWaits)
		if took > Deadline || isRunEnding {
			t.Fatalf("%s: not after %v: %v", what, took.Round(time.Second), err)
		}
		time.Sleep(min(minPause+2*time.Since(polled), maxPause))
	}
}
