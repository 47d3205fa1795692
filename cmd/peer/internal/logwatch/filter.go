package logwatch

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/text/logline"
)

// Filter selects lines. A line must pass all fields that are set, so the zero value selects all.
type Filter struct {
	Heights      Heights // lines with the attribute "height" in this range, and the pulls that they answer
	Since, Until Moment  // Until is excluded
	Events       bool    // lines for which isEvent and selection.isNews are true
}

// Check returns an error if no line can pass the filter.
func (f Filter) Check() error {
	if !f.Until.IsZero() && !f.Until.After(f.Since.Time) {
		return fmt.Errorf("--since %s is not before --until %s", &f.Since, &f.Until)
	}
	return nil
}

func (f Filter) passes(e *entry) bool {
	if !f.passesInTime(e) || f.Events && !e.isEvent() {
		return false
	}
	return f.Heights == Heights{} || f.Heights.has(e.height())
}

func (f Filter) passesInTime(e *entry) bool {
	isEarly := e.Time.Before(f.Since.Time)
	isLate := !f.Until.IsZero() && !e.Time.Before(f.Until.Time)
	return !isEarly && !isLate
}

// eventMessages are the messages below the level WARN that tell of a change in the network.
var eventMessages = []string{
	logline.NodeStarted, logline.NodeStopped, logline.GossipChanged, logline.LeaderKnown, logline.LeaderReplaced,
	logline.MemberJoined, logline.MemberSuspect, logline.MemberDead, logline.MemberLeft, logline.MemberBack, logline.MembersChanged,
}

// isEvent reports whether a line tells of a change in the network, or of a problem. A plain line may be part of a crash's report.
func (e *entry) isEvent() bool {
	return e.action != nil || e.isPlain || e.isSevere() || slices.Contains(eventMessages, e.Msg)
}

// height returns the height that a line names, or 0.
func (e *entry) height() uint64 {
	var attrs struct {
		Height uint64 `json:"height"`
	}
	_ = e.Decode(&attrs) // actions and plain lines have no attributes
	return attrs.Height
}

// Heights is a range of heights, with both ends. It is a flag's value.
type Heights struct{ First, Last uint64 }

func (h Heights) has(height uint64) bool { return h.First <= height && height <= h.Last }

// Type implements pflag.Value.
func (h *Heights) Type() string { return "range" }

// String implements pflag.Value.
func (h *Heights) String() string {
	if *h == (Heights{}) {
		return ""
	}
	return fmt.Sprintf("%d-%d", h.First, h.Last)
}

// Set parses a height, or a range whose end may be left out.
func (h *Heights) Set(text string) error {
	first, last, isRange := strings.Cut(text, "-")
	switch {
	case !isRange:
		last = first
	case last == "":
		last = strconv.FormatUint(math.MaxUint64, 10)
	}

	var firstErr, lastErr error
	h.First, firstErr = strconv.ParseUint(first, 10, 64)
	h.Last, lastErr = strconv.ParseUint(last, 10, 64)
	if firstErr != nil || lastErr != nil || h.First == 0 || h.Last < h.First {
		return errors.New("want a height from 1, such as 10, or an ascending range, such as 10-12 or 10-")
	}
	return nil
}

// Moment is a time. It is a flag's value.
type Moment struct{ time.Time }

// Type implements pflag.Value.
func (m *Moment) Type() string { return "time" }

// String implements pflag.Value.
func (m *Moment) String() string {
	if m.IsZero() {
		return ""
	}
	return m.Format(time.RFC3339)
}

// Set implements pflag.Value.
func (m *Moment) Set(text string) (err error) {
	m.Time, err = parseMoment(text, time.Now())
	return err
}

// parseMoment parses a duration before now, a time of RFC 3339, or a time of day. That is today's, or yesterday's if
// today's is more than twelve hours ahead.
func parseMoment(text string, now time.Time) (time.Time, error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at, nil
	}

	for _, layout := range []string{time.TimeOnly, "15:04"} {
		at, err := time.ParseInLocation(time.DateOnly+" "+layout, now.Format(time.DateOnly)+" "+text, now.Location())
		if err != nil {
			continue
		}
		if isBeforeMidnight := at.Sub(now) > 12*time.Hour; isBeforeMidnight {
			at = at.AddDate(0, 0, -1)
		}
		return at, nil
	}
	return time.Time{}, errors.New("want a duration before now, such as 2m, a time of day, such as 19:45:21, or 2027-01-31T19:45:21Z")
}
