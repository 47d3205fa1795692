package execution

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"grapevine/internal/app/backlog"
)

const (
	// maxDelay is how long a call may take, and a block may wait for its execution, before the node is not ready (a guess).
	maxDelay = 5 * time.Second
	// maxBusy is how long a call may take before nobody waits for it any more. It is the API's longest wait.
	maxBusy = time.Minute
	// sampleInterval is the time between two samples of the ledger's height.
	sampleInterval = time.Second
	// repeatInterval is the minimum time between two warnings of failures. An application that fails again and again fills no log.
	repeatInterval = 10 * time.Second
	// maxUnanswered is the number of abandoned queries at which the application gets no further one. They may all wait for one lock, or
	// each may keep a processor busy.
	maxUnanswered = 4
	// warnedOfDelay is the value of health.warned after the warning that the application is slow.
	warnedOfDelay = "slow"
)

// state is what the runner knows about the application.
type state struct {
	started bool   // Info has succeeded once
	height  uint64 // of the last committed block
	hash    []byte
	reached uint64 // the greatest height at which the stored record was seen committed; a replay does not lower it
	target  uint64 // the ledger's height when the application last returned: below it, the application is replaying
	due     uint64 // the ledger's height maxDelay ago
	// expected is due, or less if most orderers' applications had not got that far either.
	expected uint64
	meter    backlog.Meter

	failedBlock uint64 // the height at which Execute has failed since the last commit; 0: none
	// cause is the failure of a block with which the present failures have begun, or nil. The later ones are its consequences.
	cause error

	failure  error // not nil: Info is the next call
	doubted  bool  // a reader has failed, which its client may have caused: Info is the next call, and other readers wait for it
	diverged error
	stopped  bool

	overdue    string // the method of a reader that has timed out since the last Info, which may have to wait for it; "": none
	unanswered int    // see Abandoner

	call      string // the method for which the loop waits; "": none
	callSince time.Time

	txs, failures uint64
}

func (s *state) needsInfo() bool { return s.failure != nil || s.doubted }

func (s *state) isRestoring() bool {
	_, is := errors.AsType[Progress](s.failure)
	return is
}

// broken returns an error if the application has failed or hangs, and so cannot be called.
func (s *state) broken() error { return cmp.Or(s.failed(), s.hanging()) }

// failed returns why nobody should wait for the application's next blocks, or nil. It is nil for one that is only busy.
func (s *state) failed() error {
	switch {
	case s.stopped:
		return errors.New("the node is stopping")
	case s.isRestoring():
		return s.failure
	case s.cause != nil && s.cause.Error() != s.failure.Error():
		return fmt.Errorf("the application does not work: %w; since then: %w", s.cause, s.failure)
	case s.failure != nil:
		return fmt.Errorf("the application does not work: %w", s.failure)
	case s.diverged != nil:
		return s.diverged
	case time.Since(s.callSince) > maxBusy:
		return s.hanging()
	}
	return nil
}

func (s *state) isInBlock() bool { return s.call == "Execute" || s.call == "Commit" }

// hanging returns an error if the loop has waited too long for a call.
func (s *state) hanging() error {
	waited := time.Since(s.callSince)
	switch {
	case s.call == "" || waited <= maxDelay:
		return nil
	case !s.isInBlock():
		return fmt.Errorf("the application has not returned from %s for %v: restart it unless the call returns",
			cmp.Or(s.overdue, s.call), waited.Round(time.Second))
	case s.height >= s.expected && waited <= maxBusy: // the block takes the orderers as long
		return nil
	}
	return fmt.Errorf("the application has not returned from %s for %v, in block %d: "+
		"a large block or a migration can take long, so read its log before you interrupt it",
		s.call, waited.Round(time.Second), s.height+1)
}

func (s *state) tooManyUnanswered() error {
	if s.unanswered >= maxUnanswered {
		return fmt.Errorf("the application has not answered %d queries that have timed out, and gets no further one: restart it unless it answers", s.unanswered)
	}
	return nil
}

// replaying returns an error while the application has not reached the height that the chain had when it started.
func (s *state) replaying() error {
	switch {
	case !s.started:
		return errors.New("the application has not started yet")
	case s.height < s.target:
		return fmt.Errorf("the application catches up: it is at height %d of %d", s.height, max(s.target, s.due))
	}
	return nil
}

func (s *state) slow() error {
	if s.height < s.due {
		return fmt.Errorf("the application is slower than the chain: it is at height %d, and block %d has waited for more than %v", s.height, s.due, maxDelay)
	}
	return nil
}

// behindOthers is slow, unless the orderers' applications are as slow.
func (s *state) behindOthers() error {
	if s.height < s.expected {
		return s.slow()
	}
	return nil
}

// samples has a height for each of the last sample intervals, the oldest first.
type samples [maxDelay / sampleInterval]uint64

// shift adds a sample, and removes and returns the oldest.
func (s *samples) shift(height uint64) uint64 {
	oldest := s[0]
	copy(s[:], s[1:])
	s[len(s)-1] = height
	return oldest
}

// health has the state, announces its changes, and logs them.
type health struct {
	log *slog.Logger

	mu           sync.Mutex
	state        state
	changed      chan struct{} // closed and replaced when waiters should look again
	tips         samples       // the next values of state.due
	expectations samples       // those of state.expected
	warnedAt     time.Time     // of the last failure in the log
	progressAt   time.Time     // of the last Progress in the log
	warned       string        // the last warning since the application was ready; "": none
}

func newHealth(log *slog.Logger) *health { return &health{log: log, changed: make(chan struct{})} }

// now returns the state, and a channel that is closed when it changes.
func (h *health) now() (state, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state, h.changed
}

// update changes the state, and wakes those who wait.
func (h *health) update(change func(*state)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(&h.state)
	close(h.changed)
	h.changed = make(chan struct{})
}

// begin records that the loop waits for a method from now on, until the next call of begin or of end.
func (h *health) begin(method string) (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.call, h.state.callSince = method, time.Now()
	return func() { h.begin("") }
}

func (h *health) stop() { h.update(func(s *state) { s.stopped = true }) }

// executing records that the application gets its next block.
func (h *health) executing(txs int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.meter.Begun(time.Now(), txs)
}

func (h *health) committed(height uint64, hash []byte, txs int, tip uint64) {
	h.update(func(s *state) {
		s.meter.Committed(time.Now(), height >= tip)
		s.failedBlock = 0
		s.height, s.hash, s.reached, s.txs = height, hash, max(s.reached, height), s.txs+uint64(txs)
	})
}

// storing records that the records from a height on are replaced.
func (h *health) storing(height uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.reached = min(h.state.reached, max(height, 1)-1)
}

// connected records the state that Info has reported.
func (h *health) connected(height uint64, hash []byte, tip uint64) {
	var before state
	h.update(func(s *state) {
		before = *s
		s.started, s.failure, s.doubted, s.height, s.hash, s.target = true, nil, false, height, hash, tip
		s.reached, s.overdue = max(s.reached, height), ""
		s.cause = nil
		s.meter = backlog.Meter{}
	})
	if !before.started || height < before.height {
		h.log.Info("application started", "height", height, "hash", hexOf(hash), "blocks_to_replay", tip-height)
	}
}

// suspend makes the application unavailable, and keeps an earlier reason for that.
func (h *health) suspend(why error) {
	h.update(func(s *state) { s.failure = cmp.Or(s.failure, why) })
}

// progress records how far a restore is, and logs that at intervals.
func (h *health) progress(p Progress) {
	isDue := false
	h.update(func(s *state) {
		s.failure = p
		isDue = time.Since(h.progressAt) >= repeatInterval
		if isDue {
			h.progressAt = time.Now()
		}
	})
	if isDue {
		h.log.Info("the application needs a state", "progress", string(p))
	}
}

// fail records why the loop cannot continue.
func (h *health) fail(err error) {
	if p, ok := errors.AsType[Progress](err); ok {
		h.progress(p)
		return
	}

	attrs := h.record(err, func(s *state) {
		s.failure = err
		s.failures++
		if s.isInBlock() {
			s.cause = err
		}
		if s.call == "Execute" {
			s.failedBlock = s.height + 1
		}
	})
	if attrs != nil {
		h.log.Warn("the application does not work", attrs...)
	}
}

// doubt records a failure of a reader.
func (h *health) doubt(err error) {
	h.warnOfReader(err, func(s *state) { s.doubted, s.failures = true, s.failures+1 })
}

// timedOut records that a reader has exceeded its time. The warning waits, since only Info shows whether the application hangs.
func (h *health) timedOut(method string) {
	h.update(func(s *state) { s.doubted, s.overdue, s.failures = true, method, s.failures+1 })
}

// dispel records that the application works, although a reader has failed.
func (h *health) dispel() {
	var overdue string
	var isReported bool
	h.update(func(s *state) {
		overdue, isReported = s.overdue, h.warned == warnedOfDelay
		s.doubted, s.overdue = false, ""
	})
	if overdue != "" && !isReported {
		h.warnOfReader(fmt.Errorf("%s takes more than %v", overdue, readTimeout), func(*state) {})
	}
}

func (h *health) warnOfReader(err error, change func(*state)) {
	if attrs := h.record(err, change); attrs != nil {
		h.log.Warn("a check or a query has failed in the application", attrs...)
	}
}

func (h *health) setUnanswered(count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.unanswered = count
}

// record changes the state after a failure. If that differs from the last, record returns its attributes for the log.
func (h *health) record(err error, change func(*state)) (attrs []any) {
	isNew := false
	h.update(func(s *state) {
		change(s)
		if isNew = h.warned != err.Error() && time.Since(h.warnedAt) >= repeatInterval; isNew {
			h.warned, h.warnedAt = err.Error(), time.Now()
		}
	})
	if !isNew {
		return nil
	}
	attrs = []any{"err", err}
	if p, ok := errors.AsType[panicError](err); ok {
		attrs = append(attrs, "stack", string(p.stack))
	}
	return attrs
}

// sample records the ledger's height. It logs when the application becomes slow, and when it works again.
func (h *health) sample(tip uint64) {
	var delay error
	var recovered bool
	var height uint64
	h.update(func(s *state) {
		height = s.height
		s.due = h.tips.shift(tip)
		s.expected = h.expectations.shift(tip)

		if delay = s.hanging(); s.failure != nil || delay == nil && s.replaying() != nil {
			delay = nil
			return
		}
		if delay == nil {
			delay = cmp.Or(s.slow(), s.tooManyUnanswered())
		}
		switch {
		case delay == nil:
			recovered, h.warned = h.warned != "", ""
		case h.warned == warnedOfDelay:
			delay = nil
		default:
			h.warned = warnedOfDelay
		}
	})
	if delay != nil {
		h.log.Warn("the application is slow", "err", delay)
	}
	if recovered {
		h.log.Info("the application works again", "height", height)
	}
}
