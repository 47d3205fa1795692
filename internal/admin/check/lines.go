package check

import (
	"strings"
	"time"
	"unicode"
)

// Level says how much a result matters.
type Level string

// The levels.
const (
	OK   Level = "ok"
	Skip Level = "skip" // it could not be tested, which is no fault
	Warn Level = "warn" // the peer can work, but worse than it should, or not for long
	Fail Level = "fail"
)

// Line is the result of one check.
type Line struct {
	Level  Level  `json:"level"`
	Topic  string `json:"topic"`
	Tried  string `json:"tried"`
	Result string `json:"result"`
	Next   string `json:"next,omitempty"` // what to do
}

// Lines are results in the order in which they are shown.
type Lines []Line

// Count returns the number of lines with a level.
func (all Lines) Count(level Level) (n int) {
	for _, l := range all {
		if l.Level == level {
			n++
		}
	}
	return n
}

func (all *Lines) add(level Level, topic, tried, result, next string) {
	*all = append(*all, Line{level, topic, oneLine(tried), oneLine(result), oneLine(next)})
}

func (all *Lines) pass(topic, tried, result string) { all.add(OK, topic, tried, result, "") }

// Unusable returns the result for a home whose key, genesis or settings allow no further check.
func Unusable(dir string, err error) (lines Lines) {
	lines.add(Fail, "home", dir, err.Error(), "correct that, and check again: nothing else was tried")
	return lines
}

// oneLine makes a text safe for a terminal. Parts of it may come from other peers.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

// rounded returns a duration with the precision that a reader needs.
func rounded(d time.Duration) time.Duration {
	switch {
	case d < 10*time.Millisecond:
		return d.Round(10 * time.Microsecond)
	case d < 10*time.Second:
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Second)
}

func join(texts []string) string { return strings.Join(texts, ", ") }
