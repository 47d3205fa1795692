package amount

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// durationTerm matches a number with its unit, at the start of a text.
var durationTerm = regexp.MustCompile(`^([0-9.]+) *(\pL+) *`)

// goUnits has Go's names for other spellings of units. Go itself has no units d and w.
var goUnits = map[string]string{
	"usec": "us", "msec": "ms",
	"sec": "s", "second": "s", "seconds": "s",
	"min": "m", "minute": "m", "minutes": "m",
	"hour": "h", "hours": "h",
	"day": "d", "days": "d",
	"week": "w", "weeks": "w",
}

// ParseDuration parses what time.ParseDuration does. Without a sign, a duration may also have days of 24 hours, weeks,
// spaces, and units as words: 1d12h, 0.35 s or 7 days.
func ParseDuration(text string) (time.Duration, error) {
	rest := strings.TrimSpace(text)
	if d, err := time.ParseDuration(rest); err == nil {
		return d, nil
	}

	malformed := fmt.Errorf("duration %q: want one such as 250ms, 1.5s or 2m", text)
	var sum time.Duration
	for {
		term := durationTerm.FindStringSubmatch(rest)
		if term == nil {
			return 0, malformed
		}
		d, ok := parseDurationTerm(term[1], term[2])
		if !ok || d > math.MaxInt64-sum {
			return 0, malformed
		}

		sum += d
		rest = rest[len(term[0]):]
		if rest == "" {
			return sum, nil
		}
	}
}

func parseDurationTerm(number, unit string) (d time.Duration, ok bool) {
	if short, isWord := goUnits[unit]; isWord {
		unit = short
	}
	factor := time.Duration(1)
	switch unit {
	case "d":
		unit, factor = "h", 24
	case "w":
		unit, factor = "h", 7*24
	}

	d, err := time.ParseDuration(number + unit)
	return d * factor, err == nil && d <= math.MaxInt64/factor
}
