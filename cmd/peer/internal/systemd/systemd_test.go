package systemd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The watchdog is pinged while the node's loops run: not before, and not while they are stuck.
func TestWatchdogHearsOfLoopsThatTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turn, told := make(chan struct{}), []string{}
		checkAlive := func(ctx context.Context) error {
			select {
			case <-turn:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		s := &Notifier{every: time.Second, send: func(state string) error {
			told = append(told, state)
			return nil
		}}
		ctx, stop := context.WithCancel(t.Context())
		go s.run(ctx, checkAlive, func() string { return "well\nnow" })
		want := func(then ...string) {
			t.Helper()
			time.Sleep(time.Hour) // virtual
			if synctest.Wait(); !slices.Equal(told, then) {
				t.Fatalf("told was %q, want %q", told, then)
			}
		}
		want()
		s.Reloading(func() {}) // before the start a reload is not reported
		want()
		turn <- struct{}{}
		all := []string{"READY=1\nSTATUS=well now"}
		want(all...)
		turn <- struct{}{}
		all = append(all, "WATCHDOG=1\nSTATUS=well now")
		want(all...)
		stop()
		want(append(all, "STOPPING=1\nSTATUS=stopping")...)
	})
}

// While the ledger opens, each report extends the time limit of the start beyond the next report. Afterwards there are no such reports.
func TestSlowStartIsNotKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, last := time.Now(), ""
		limit := begun.Add(5 * time.Second)
		s := &Notifier{every: reportInterval, send: func(state string) error {
			var extension int64
			if _, err := fmt.Sscanf(state, "EXTEND_TIMEOUT_USEC=%d\n", &extension); err != nil || time.Now().After(limit) {
				t.Errorf("after %v, and %v after the limit, the report is %q", time.Since(begun), time.Since(limit), state)
			}
			limit, last = time.Now().Add(time.Duration(extension)*time.Microsecond), state
			return nil
		}}
		opened := s.Opening()
		time.Sleep(time.Hour + time.Second) // virtual
		opened()
		time.Sleep(time.Hour)
		opened()
		if !strings.HasSuffix(last, "\nSTATUS=opening the ledger for 1h0m0s") {
			t.Errorf("the last report is %q", last)
		}
	})
}
