package main

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/text/auditlog"
)

const (
	// logTimeout is the longest wait for the log's reader. It is a guess: even with a busy disk, a write should take less.
	logTimeout = time.Second
	// logStallTimeout is how long a clean stop waits for one write. A pipe takes the next one only when its reader has freed a whole page.
	logStallTimeout = 3 * logTimeout
	// auditTimeout is the longest wait of an operation for its line: for the write that is under way, and for its own.
	auditTimeout = 2 * logTimeout
	// logWaitShare bounds all other waits together: in the long run they take one part in so many of the time.
	logWaitShare = 50
	// maxQueuedLog bounds the bytes that wait for a slow reader, in each queue: some thousand lines.
	maxQueuedLog = 1 << 20
	// maxLogWrite is the most that Linux writes to a pipe whole or not at all. So a log that ends early ends with a whole line.
	maxLogWrite = 4096
)

// lossyLog writes log lines, and does not let their reader set the caller's pace. While the reader keeps up, a line is written
// before add returns, so a crash of the process loses none. Otherwise lines wait in a queue. If it is full, the oldest are lost, since
// the last lines say why a peer has ended. So are those whose write fails. A notice in their place counts them.
//
// The audit log has a queue of its own, which is written first.
type lossyLog struct {
	out    io.Writer
	format string        // of notices
	wrote  chan struct{} // has a value if a write has ended since the last receive

	mu            sync.Mutex
	audit, other  logQueue      // lines that the writing goroutine has not taken yet
	lastOperation chan struct{} // queuedLine.left of the latest operation
	drained       chan struct{} // closed when that goroutine ends; nil: none runs
	hasEnded      bool          // end was called
	isInLine      bool          // a failed write has left a line without its end
	waitsPaid     time.Time     // when the waits so far will be within logWaitShare
}

func newLossyLog(out io.Writer, format string) *lossyLog {
	return &lossyLog{out: out, format: format, wrote: make(chan struct{}, 1)}
}

// add writes a line, or queues it. For an operation it never waits: see awaitAudit.
func (l *lossyLog) add(kind auditlog.Kind, line []byte) {
	drained, allowance := l.enqueue(kind, line)
	if drained == nil {
		return
	}

	waited := awaitClosed(drained, allowance)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.waitsPaid = l.waitsPaid.Add(logWaitShare * waited)
}

// enqueue queues a line. If no earlier line is still being written, it returns what to wait for, and how long.
func (l *lossyLog) enqueue(kind auditlog.Kind, text []byte) (drained <-chan struct{}, allowance time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasEnded {
		return nil, 0
	}

	line := queuedLine{kind: kind, text: bytes.Clone(text)}
	if kind == auditlog.Operation {
		line.left = make(chan struct{})
		l.lastOperation = line.left
	}
	if kind == auditlog.Diagnostic {
		l.other.push(line)
	} else {
		l.audit.push(line)
	}

	wasIdle := l.startDrain()
	if !wasIdle || kind == auditlog.Operation {
		return nil, 0
	}
	debt := max(0, time.Until(l.waitsPaid))
	l.waitsPaid = time.Now().Add(debt)
	return l.drained, logTimeout - debt/logWaitShare
}

// awaitAudit waits until the lines of all operations so far are written or lost, for at most auditTimeout.
func (l *lossyLog) awaitAudit() {
	l.mu.Lock()
	left := l.lastOperation
	l.mu.Unlock()

	if left != nil {
		awaitClosed(left, auditTimeout)
	}
}

// startDrain starts the writing goroutine, and returns false if it runs already. The caller holds mu.
func (l *lossyLog) startDrain() bool {
	if l.drained != nil {
		return false
	}
	l.drained = make(chan struct{})
	go l.drain()
	return true
}

// drain writes until the queues are empty, and at least once.
func (l *lossyLog) drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		l.writeNext()
		select {
		case l.wrote <- struct{}{}:
		default:
		}
		if len(l.audit.lines) == 0 && len(l.other.lines) == 0 {
			break
		}
	}
	close(l.drained)
	l.drained = nil
}

// writeNext makes one write, which begins with a notice of the lost lines. The caller holds mu, which is released during the write.
func (l *lossyLog) writeNext() {
	var text bytes.Buffer
	if l.isInLine {
		text.WriteByte('\n')
	}

	lostAudit, lostOther := l.audit.unreported, l.other.unreported
	if lost := lostAudit + lostOther; lost > 0 {
		attrs := []any{"lines", lost}
		if lostAudit > 0 {
			attrs = append(attrs, "audit_lines", lostAudit)
		}
		newLogger(&text, l.format, new(slog.LevelVar)).Warn("log lines lost", attrs...)
	}
	audit := l.audit.moveTo(&text, true)
	other := l.other.moveTo(&text, len(audit) == 0)

	l.mu.Unlock()
	written, err := l.out.Write(text.Bytes())
	l.mu.Lock()

	if written > 0 {
		l.isInLine = text.Bytes()[written-1] != '\n'
	}
	l.audit.settle(audit, lostAudit, err)
	l.other.settle(other, lostOther, err)
}

// metrics returns a registry with the counters of lost lines.
func (l *lossyLog) metrics() *prometheus.Registry {
	registry := prometheus.NewRegistry()
	for kind, queue := range map[string]*logQueue{"audit": &l.audit, "other": &l.other} {
		options := prometheus.CounterOpts{
			Name:        "grapevine_log_lines_lost_total",
			Help:        "Log lines that were dropped or could not be written, by kind: audit, other.",
			ConstLabels: prometheus.Labels{"kind": kind},
		}
		registry.MustRegister(prometheus.NewCounterFunc(options, func() float64 {
			l.mu.Lock()
			defer l.mu.Unlock()
			return float64(queue.lost)
		}))
	}
	return registry
}

// end makes the log take no more lines. It returns a channel that is closed when all is written, or nil if it is already.
func (l *lossyLog) end() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasEnded = true
	if l.audit.unreported+l.other.unreported > 0 { // no further line will bring the notice
		l.startDrain()
	}
	return l.drained
}

// flushAll ends the log at a clean stop. It waits as long as the reader keeps reading.
func (l *lossyLog) flushAll() {
	drained := l.end()
	if drained == nil {
		return
	}

	for {
		select {
		case <-l.wrote:
		case <-drained:
			return
		case <-time.After(logStallTimeout):
			return
		}
	}
}

// flush ends the log after a failure. If the reader does not take all lines within logTimeout, it gets only the last ones, so that it
// does not delay the restart.
func (l *lossyLog) flush() {
	drained := l.end()
	if drained == nil {
		return
	}
	awaitClosed(drained, logTimeout)

	l.mu.Lock()
	l.other.shrink(maxLogWrite / 2)
	l.audit.shrink(maxLogWrite / 4) // leaves room for the notice
	l.mu.Unlock()
	awaitClosed(drained, 2*logTimeout) // for the write that is under way, and the last one
}

// awaitClosed waits until a channel is closed or the time is over, and returns how long that took.
func awaitClosed(closed <-chan struct{}, timeout time.Duration) time.Duration {
	begun := time.Now()
	select {
	case <-closed:
	case <-time.After(timeout):
	}
	return time.Since(begun)
}
