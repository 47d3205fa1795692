package amount

import (
	"errors"
	"strings"
	"time"
)

// The layouts of the parts of a time. Seconds may have a fraction. Of the names of zones only UTC is unambiguous.
var (
	clockLayouts = []string{"15:04", time.TimeOnly}
	zoneLayouts  = []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"}
)

// ParseTime parses now, today, yesterday, an age, a date, a time of today, or a date with a time. A time without a zone is
// in the zone of now. The result is never the zero time.
func ParseTime(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	year, month, day := now.Date()
	switch text {
	case "now":
		return now, nil
	case "today":
		return time.Date(year, month, day, 0, 0, 0, 0, now.Location()), nil
	case "yesterday":
		return time.Date(year, month, day-1, 0, 0, 0, 0, now.Location()), nil
	}

	age, err := ParseDuration(strings.TrimSuffix(text, " ago"))
	if err == nil && age > 0 && !strings.HasPrefix(text, "+") { // a plus sign suggests the future
		return now.Add(-age), nil
	}

	if t := parseDate(text, now.Location()); !t.IsZero() {
		return t, nil
	}
	if t := parseDate(now.Format(time.DateOnly)+" "+text, now.Location()); !t.IsZero() {
		return t, nil
	}
	return time.Time{}, errors.New("want now, today, yesterday, an age such as 90m or 7d, or a time such as " +
		"14:30, 2026-03-01, '2026-03-01 14:30' or 2026-03-01T14:30:00Z")
}

// parseDate parses a date with an optional time and zone. It returns zero for other texts.
func parseDate(text string, local *time.Location) time.Time {
	layouts := []string{time.DateOnly}
	for _, clock := range clockLayouts {
		for _, zone := range zoneLayouts {
			layouts = append(layouts, time.DateOnly+" "+clock+zone)
		}
	}

	text = strings.NewReplacer("UTC", "Z", "T", " ").Replace(text)
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, local); err == nil {
			return t
		}
	}
	return time.Time{}
}
