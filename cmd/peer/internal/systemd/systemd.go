// Package systemd reports a node's status to systemd, for units with Type=notify: see sd_notify(3).
//
// This package is for contributors.
package systemd

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"grapevine/internal/client/apicall"
	"grapevine/node"
)

const (
	// reportInterval is the longest interval between reports. It is a guess at how old a status may be and still seem current to users.
	reportInterval = 2 * time.Second
	// startExtension is how long systemd is asked to wait for the next report during the start.
	startExtension = time.Minute
)

// Notifier sends the reports. A nil Notifier sends none.
type Notifier struct {
	send  func(state string) error
	every time.Duration // interval between reports
	log   *slog.Logger

	started  atomic.Bool // the start has been reported
	warnOnce sync.Once
}

// New returns nil if the process was not started by a unit with Type=notify.
func New(log *slog.Logger) *Notifier {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return nil
	}
	s := &Notifier{every: reportInterval, log: log, send: func(state string) error {
		_, err := daemon.SdNotify(false, state)
		return err
	}}
	watchdogTimeout, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		s.warn(err)
	}
	if watchdogTimeout > 0 {
		s.every = min(s.every, watchdogTimeout/3) // two late or lost pings do not cause a restart
	}
	return s
}

// Status reports what a start waits for. It does not extend the time limit, so systemd finally restarts the service.
func (s *Notifier) Status(text string) {
	if s != nil {
		s.notify("STATUS=" + strings.ReplaceAll(text, "\n", " "))
	}
}

// Opening extends the time limit of the start until opened is called, which may be called several times. A start that systemd has ended would
// only begin again, and take as long.
func (s *Notifier) Opening() (opened func()) {
	if s == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for begun := time.Now(); apicall.Sleep(ctx, s.every) == nil; {
			s.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startExtension.Microseconds()),
				fmt.Sprintf("STATUS=opening the ledger for %v", time.Since(begun).Round(time.Second)))
		}
	})
	return func() {
		cancel()
		reporting.Wait()
	}
}

// Run reports the node's start, then its status at each interval, and its stop when ctx is done. It reports the start as soon as the node runs,
// even if the node is not ready yet: an orderer becomes ready after other peers have answered, and these may be started later. It pings the
// watchdog as long as the node's loops run, since a restart would not help against other faults.
func (s *Notifier) Run(ctx context.Context, n *node.Node) {
	if s != nil {
		s.run(ctx, n.Live, func() string { return statusLine(n) })
	}
}

// run is Run. The function checkAlive returns nil after each loop of the node has run once.
func (s *Notifier) run(ctx context.Context, checkAlive func(context.Context) error, status func() string) {
	state := daemon.SdNotifyReady
	for checkAlive(ctx) == nil {
		s.notify(state, "STATUS="+strings.ReplaceAll(status(), "\n", " "))
		state = daemon.SdNotifyWatchdog
		s.started.Store(true)
		_ = apicall.Sleep(ctx, s.every) // checkAlive fails after the end
	}
	s.notify(daemon.SdNotifyStopping, "STATUS=stopping")
}

// statusLine returns the status of a node that systemctl status shows.
func statusLine(n *node.Node) string {
	text := fmt.Sprintf("height %d, neighbours %d", n.Tip().Height, len(n.Neighbours()))
	if err := n.Ready(); err != nil {
		return text + "; not ready: " + err.Error()
	}
	if note := n.DegradedReason(); note != "" {
		text += "; " + note
	}
	return text
}

// Reloading calls reload, and reports that the settings are being reloaded until reload returns.
func (s *Notifier) Reloading(reload func()) {
	if s == nil || !s.started.Load() {
		reload()
		return
	}
	s.notify(daemon.SdNotifyReloading, strings.TrimSpace(daemon.SdNotifyMonotonicUsec()))
	reload()
	s.notify(daemon.SdNotifyReady)
}

func (s *Notifier) notify(lines ...string) {
	if err := s.send(strings.Join(lines, "\n")); err != nil {
		s.warn(err)
	}
}

// warn logs the first error, and ignores later ones.
func (s *Notifier) warn(err error) {
	s.warnOnce.Do(func() { s.log.Warn("cannot notify systemd", "err", err) })
}
