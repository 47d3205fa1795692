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

// FormatDuration returns a measured time for people: 0.8 ms, 41 ms, 4.6 s or 3 min 20 s. The web page writes the same, in format.js.
func FormatDuration(d time.Duration) string {
	return FormatMillis(float64(d) / float64(time.Millisecond))
}

// FormatMillis is FormatDuration for a number of milliseconds.
func FormatMillis(ms float64) string {
	switch {
	case ms < 0:
		return "−" + FormatMillis(-ms)
	case ms < 9.95:
		return fmt.Sprintf("%.1f ms", math.Round(ms*10)/10)
	case ms < 999.5:
		return fmt.Sprintf("%.0f ms", math.Round(ms))
	case ms < 9950:
		return fmt.Sprintf("%.1f s", math.Round(ms/100)/10)
	}
	return formatSeconds(int64(math.Round(ms / 1000)))
}

// formatSeconds returns a time in its two largest units.
func formatSeconds(seconds int64) string {
	units := []struct {
		name    string
		seconds int64
	}{{"d", 86400}, {"h", 3600}, {"min", 60}, {"s", 1}}

	for i, unit := range units[:len(units)-1] {
		if seconds < unit.seconds {
			continue
		}
		text := fmt.Sprint(seconds/unit.seconds, " ", unit.name)
		smaller := units[i+1]
		if rest := seconds % unit.seconds / smaller.seconds; rest > 0 {
			text += fmt.Sprint(" ", rest, " ", smaller.name)
		}
		return text
	}
	return fmt.Sprint(seconds, " s")
}
