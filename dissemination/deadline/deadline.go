// Package deadline has functions for the deadlines of the protocol cores, and for time-outs that adapt to the response
// times of peers. A deadline that is the zero time means never.
//
// This package is for contributors, and for programs that assemble a node from its parts; most embedders need only package node.
package deadline

import "time"

// Due reports whether a deadline has passed.
func Due(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// Earliest returns the earliest deadline, or the zero time if all deadlines mean never.
func Earliest(deadlines ...time.Time) (first time.Time) {
	for _, at := range deadlines {
		if first.IsZero() || (!at.IsZero() && at.Before(first)) {
			first = at
		}
	}
	return first
}

// AnswerTime is the moving average of response times. Zero means that no answer has arrived yet.
type AnswerTime time.Duration

// Timeout adds the response time of an answer to the average, and returns the time-out for the next request: three times
// the average, but at least lowest and at most highest. RFC 6298 computes the time-out in the same way, but uses the
// variance instead of a constant factor.
func (t *AnswerTime) Timeout(took, lowest, highest time.Duration) time.Duration {
	if *t == 0 {
		*t = AnswerTime(took)
	}
	*t += (AnswerTime(took) - *t) / 4 // an exponentially weighted average: the latest answer counts for a quarter
	return min(max(3*time.Duration(*t), lowest), highest)
}
