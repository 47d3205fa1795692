package testkit

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"
)

// How long a test waits for anything. A deadline only turns a hang into a failure. A promise about time is a figure: see AtMost.
const (
	// LongDeadline is for virtual time, for CI and for campaigns. No machine is too slow for it.
	LongDeadline = 10 * time.Minute
	// shortDeadline is for somebody who waits for the result.
	shortDeadline = time.Minute
)

// Deadline returns how long a test waits on the caller's clock.
func Deadline() time.Duration {
	if IsVirtual() {
		return LongDeadline
	}
	return realDeadline()
}

func realDeadline() time.Duration {
	if os.Getenv("CI") != "" || IsCampaign() {
		return LongDeadline
	}
	return shortDeadline
}

// realNow reads the machine's clock, also in a bubble of virtual time.
var realNow = func() time.Time {
	var now syscall.Timeval
	if err := syscall.Gettimeofday(&now); err != nil {
		panic(err)
	}
	return time.Unix(now.Unix())
}

// IsVirtual reports whether the caller is in a bubble, whose clock begins in the year 2000.
func IsVirtual() bool { return time.Until(realNow()) > 24*time.Hour }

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
	begun, reallyBegun := time.Now(), realNow()
	for {
		polled := time.Now()
		err := try()
		took := time.Since(begun)
		if err == nil {
			return took
		}

		// Ten virtual minutes of a busy network can take as many real ones.
		isLateOnBothClocks := min(took, realNow().Sub(reallyBegun)) > realDeadline()
		isRunEnding := !endOfWaits.IsZero() && time.Now().After(endOfWaits)
		if took > LongDeadline || isLateOnBothClocks || isRunEnding {
			t.Fatalf("%s: not after %v: %v", what, took.Round(time.Second), err)
		}
		time.Sleep(min(minPause+2*time.Since(polled), maxPause))
	}
}
