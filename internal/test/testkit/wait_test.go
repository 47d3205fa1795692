package testkit

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// observed is a test whose failure and output another test examines.
type observed struct {
	testing.TB
	output    string
	hasFailed bool
	cleanups  []func()
}

func (o *observed) Failed() bool                    { return o.hasFailed }
func (o *observed) Cleanup(f func())                { o.cleanups = append(o.cleanups, f) }
func (o *observed) Logf(format string, args ...any) { o.output += fmt.Sprintf(format, args...) }

func (o *observed) Errorf(format string, args ...any) {
	o.Logf(format, args...)
	o.hasFailed = true
}

func (o *observed) Fatalf(format string, args ...any) {
	o.Errorf(format, args...)
	runtime.Goexit()
}

// observe runs a test and its cleanups.
func observe(t *testing.T, test func(testing.TB)) *observed {
	o := &observed{TB: t}
	var running sync.WaitGroup
	running.Go(func() { test(o) })
	running.Wait()

	for _, cleanup := range o.cleanups {
		cleanup()
	}
	return o
}

func TestWrongExpectationFailsAfterAMinuteOutsideCI(t *testing.T) {
	t.Setenv("TESTKIT_CAMPAIGN", "")
	defer func(clock func() time.Time) { realNow = clock }(realNow)
	realNow = time.Now // the bubble's clock stands in for the machine's

	for ci, want := range map[string]time.Duration{"": time.Minute, "true": 10 * time.Minute} {
		t.Setenv("CI", ci)
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			o := observe(t, func(t testing.TB) { Wait(t, "never", func() bool { return false }) })

			took := time.Since(begun).Round(time.Second)
			if !o.hasFailed || took != want || Deadline() != want {
				t.Errorf("CI=%s: %q after %v, with a deadline of %v: want %v", ci, o.output, took, Deadline(), want)
			}
		})
	}
}

func TestWaitEndsWithItsConditionOrItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		if took := Wait(t, "a second has passed", func() bool { return time.Since(begun) >= time.Second }); took != time.Second {
			t.Errorf("the wait took %v, want 1 s", took)
		}

		o := observe(t, func(t testing.TB) {
			WaitNoError(t, "the peer is ready", func() error { return errors.New("it catches up") })
		})
		if want := "the peer is ready: not after 10m0s: it catches up"; !o.hasFailed || o.output != want {
			t.Errorf("the wait says %q, want the failure %q", o.output, want)
		}
	})
}

func TestOnlyRealWaitsEndBeforeTheTimeOutOfGoTest(t *testing.T) {
	endOfWaits = time.Now().Add(-time.Second)
	defer func() { endOfWaits = time.Time{} }()
	pollTwice := func(t testing.TB) {
		polls := 0
		Wait(t, "it has polled twice", func() bool {
			polls++
			return polls == 2
		})
	}

	if !observe(t, pollTwice).hasFailed {
		t.Error("a real wait goes on")
	}
	synctest.Test(t, func(t *testing.T) { pollTwice(t) })
}

func TestAgreementNeedsOneTipAndExactlyThePeers(t *testing.T) {
	alice := View{"alice", "7", []string{"bob"}}
	for _, c := range []struct {
		bob    View
		agrees bool
	}{
		{View{"bob", "7", []string{"alice"}}, true},
		{View{"bob", "7", []string{"bob", "alice"}}, true},
		{View{"bob", "6", []string{"alice"}}, false},
		{View{"bob", "7", nil}, false},
		{View{"bob", "7", []string{"alice", "carol"}}, false},
	} {
		if err := disagreement([]View{alice, c.bob}); (err == nil) != c.agrees {
			t.Errorf("%v and %v: %v", alice, c.bob, err)
		}
	}
}
