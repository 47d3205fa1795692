package main

import (
	"bytes"
	"slices"

	"grapevine/internal/text/auditlog"
)

// logQueue has the lines that wait for the log's reader, and counts those that are lost.
type logQueue struct {
	lines      []queuedLine
	size       int // bytes in lines
	lost       int // number of lost lines
	unreported int // of those, the ones that no notice has reported yet
}

type queuedLine struct {
	kind auditlog.Kind
	text []byte
	left chan struct{} // closed when the line is written or lost; nil: nobody waits for that
}

func (l queuedLine) release() {
	if l.left != nil {
		close(l.left)
	}
}

// push adds a line, after it has made room for it. A refusal gets no room.
func (q *logQueue) push(line queuedLine) {
	if line.kind == auditlog.Refusal && q.size >= maxQueuedLog {
		q.countLost(1)
		return
	}

	q.shrink(maxQueuedLog)
	q.lines = append(q.lines, line)
	q.size += len(line.text)
}

// shrink loses lines until fewer bytes than a limit are queued, or only one line. Refusals go first, and otherwise the oldest lines.
func (q *logQueue) shrink(limit int) {
	for q.size >= limit && len(q.lines) > 1 {
		victim := 0
		if q.lines[0].kind > auditlog.Refusal {
			victim = max(0, slices.IndexFunc(q.lines, func(l queuedLine) bool { return l.kind == auditlog.Refusal }))
		}
		q.remove(victim).release()
		q.countLost(1)
	}
}

func (q *logQueue) countLost(lines int) {
	q.lost += lines
	q.unreported += lines
}

// remove removes the line with an index, and returns it.
func (q *logQueue) remove(i int) queuedLine {
	line := q.lines[i]
	copy(q.lines[1:], q.lines[:i])
	q.lines[0], q.lines = queuedLine{}, q.lines[1:]
	q.size -= len(line.text)
	return line
}

// moveTo moves the oldest lines to the text of a write while they fit, and returns them. With isFirst it moves at least one, if there is any.
func (q *logQueue) moveTo(text *bytes.Buffer, isFirst bool) (moved []queuedLine) {
	for len(q.lines) > 0 && (isFirst || text.Len()+len(q.lines[0].text) <= maxLogWrite) {
		line := q.remove(0)
		text.Write(line.text)
		moved = append(moved, line)
		isFirst = false
	}
	return moved
}

// settle ends a write of some lines, and of a notice that has reported a number of lost ones.
func (q *logQueue) settle(lines []queuedLine, reported int, err error) {
	if err == nil {
		q.unreported -= reported
	} else {
		q.countLost(len(lines))
	}

	for _, line := range lines {
		line.release()
	}
}
