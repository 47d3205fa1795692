package main

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// logTimeout is the longest wait for the log's reader. It is a guess: even with a busy disk, a write should take less.
	logTimeout = time.Second
	// logWaitShare bounds all waits together: in the long run they take one part in so many of the time.
	logWaitShare = 50
	// maxQueuedLog bounds the bytes that wait for a slow reader: some thousand lines.
	maxQueuedLog = 1 << 20
)

// lossyLog writes log lines, and does not let their reader set the caller's pace. While the reader keeps up, a line is written
// before Write returns, so a crash of the process loses none. Otherwise lines wait in a queue. Those that do not fit, or whose
// write fails, are lost, and a notice before the next line counts them.
type lossyLog struct {
	out    io.Writer
	format string // of notices

	mu        sync.Mutex
	queue     []byte        // lines that the writing goroutine has not taken yet
	queued    int           // number of lines that are lost if the write of queue fails
	lost      int           // number of lost lines that no notice has reported yet
	drained   chan struct{} // closed when that goroutine ends; nil: none runs
	waitsPaid time.Time     // when the waits so far will be within logWaitShare
}

func newLossyLog(out io.Writer, format string) *lossyLog { return &lossyLog{out: out, format: format} }

// Write implements io.Writer. It never fails, since an error could not be logged either.
func (l *lossyLog) Write(line []byte) (int, error) {
	drained, allowance := l.enqueue(line)
	if drained == nil {
		return len(line), nil
	}

	waited := awaitClosed(drained, allowance)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.waitsPaid = l.waitsPaid.Add(logWaitShare * waited)
	return len(line), nil
}

// enqueue queues a line, or counts it as lost. If no earlier line is still being written, it returns what to wait for, and how long.
func (l *lossyLog) enqueue(line []byte) (drained <-chan struct{}, allowance time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) >= maxQueuedLog {
		l.lost++
		return nil, 0
	}

	l.queueNotice()
	l.queue = append(l.queue, line...)
	l.queued++
	if l.drained != nil {
		return nil, 0
	}

	l.drained = make(chan struct{})
	go l.drain()

	debt := max(0, time.Until(l.waitsPaid))
	l.waitsPaid = time.Now().Add(debt)
	return l.drained, logTimeout - debt/logWaitShare
}

// queueNotice queues a line about the lost ones, if there are any. The caller holds mu.
func (l *lossyLog) queueNotice() {
	if l.lost == 0 {
		return
	}

	var notice bytes.Buffer
	newLogger(&notice, l.format, new(slog.LevelVar)).Warn("log lines lost", "lines", l.lost)
	l.queue = append(l.queue, notice.Bytes()...)
	l.queued += l.lost // if the notice is lost, its lines count as lost again
	l.lost = 0
}

// drain writes the queue until it is empty.
func (l *lossyLog) drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.queue) > 0 {
		text, lines := l.queue, l.queued
		l.queue, l.queued = nil, 0

		l.mu.Unlock()
		_, err := l.out.Write(text)
		l.mu.Lock()
		if err != nil {
			l.lost += lines
		}
	}
	close(l.drained)
	l.drained = nil
}

// flush waits until the queued lines are written, or for logTimeout.
func (l *lossyLog) flush() {
	l.mu.Lock()
	drained := l.drained
	l.mu.Unlock()
	if drained != nil {
		awaitClosed(drained, logTimeout)
	}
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
