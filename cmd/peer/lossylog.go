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
	// logStallTimeout is how long a clean stop waits for one write. A pipe takes the next one only when its reader has freed a whole page.
	logStallTimeout = 3 * logTimeout
	// logWaitShare bounds all waits together: in the long run they take one part in so many of the time.
	logWaitShare = 50
	// maxQueuedLog bounds the bytes that wait for a slow reader: some thousand lines.
	maxQueuedLog = 1 << 20
	// maxLogWrite is the most that Linux writes to a pipe whole or not at all. So a log that ends early ends with a whole line.
	maxLogWrite = 4096
)

// lossyLog writes log lines, and does not let their reader set the caller's pace. While the reader keeps up, a line is written
// before Write returns, so a crash of the process loses none. Otherwise lines wait in a queue. If it is full, the oldest are lost, since
// the last lines say why a peer has ended. So are those whose write fails. A notice in their place counts them.
type lossyLog struct {
	out    io.Writer
	format string        // of notices
	wrote  chan struct{} // has a value if a write has ended since the last receive

	mu        sync.Mutex
	queue     [][]byte      // lines that the writing goroutine has not taken yet
	size      int           // bytes in queue
	lost      int           // number of lost lines that no notice has reported yet
	drained   chan struct{} // closed when that goroutine ends; nil: none runs
	hasEnded  bool          // end was called
	waitsPaid time.Time     // when the waits so far will be within logWaitShare
}

func newLossyLog(out io.Writer, format string) *lossyLog {
	return &lossyLog{out: out, format: format, wrote: make(chan struct{}, 1)}
}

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

// enqueue queues a line. If no earlier line is still being written, it returns what to wait for, and how long.
func (l *lossyLog) enqueue(line []byte) (drained <-chan struct{}, allowance time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasEnded {
		return nil, 0
	}

	l.dropOldest(maxQueuedLog)
	l.queue = append(l.queue, bytes.Clone(line))
	l.size += len(line)
	if l.drained != nil {
		return nil, 0
	}

	l.drained = make(chan struct{})
	go l.drain()

	debt := max(0, time.Until(l.waitsPaid))
	l.waitsPaid = time.Now().Add(debt)
	return l.drained, logTimeout - debt/logWaitShare
}

// dropOldest loses lines until fewer bytes than a limit are queued, or only one line. The caller holds mu.
func (l *lossyLog) dropOldest(limit int) {
	for l.size >= limit && len(l.queue) > 1 {
		l.dequeue()
		l.lost++
	}
}

// dequeue removes the oldest line. The caller holds mu.
func (l *lossyLog) dequeue() []byte {
	line := l.queue[0]
	l.queue[0], l.queue = nil, l.queue[1:]
	l.size -= len(line)
	return line
}

// takeText returns the text of the next write, and its number of queued lines. It begins with a notice of the lost ones. The caller holds mu.
func (l *lossyLog) takeText() (_ []byte, lines int) {
	var text bytes.Buffer
	if l.lost > 0 {
		newLogger(&text, l.format, new(slog.LevelVar)).Warn("log lines lost", "lines", l.lost)
	}
	for len(l.queue) > 0 && (lines == 0 || text.Len()+len(l.queue[0]) <= maxLogWrite) {
		text.Write(l.dequeue())
		lines++
	}
	return text.Bytes(), lines
}

// drain writes the queue until it is empty.
func (l *lossyLog) drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.queue) > 0 {
		reported := l.lost
		text, lines := l.takeText()

		l.mu.Unlock()
		_, err := l.out.Write(text)
		l.mu.Lock()

		if err == nil {
			l.lost -= reported
		} else {
			l.lost += lines
		}

		select {
		case l.wrote <- struct{}{}:
		default:
		}
	}
	close(l.drained)
	l.drained = nil
}

// end makes the log take no more lines. It returns a channel that is closed when the queue is written, or nil if it is already.
func (l *lossyLog) end() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasEnded = true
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
	l.dropOldest(maxLogWrite / 2) // leaves room for the notice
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
