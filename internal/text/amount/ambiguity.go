package amount

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Ambiguity returns a warning if the writer of a valid text may have meant another value, and otherwise "". The warning says how
// the text is read, and how to write it clearly.
func Ambiguity(text string) string {
	text = strings.TrimSpace(text)
	return cmp.Or(pointAmbiguity(text), sumAmbiguity(text), rangeAmbiguity(text), kbpsAmbiguity(text))
}

// thousands matches an amount whose point separates thousands in many languages.
var thousands = regexp.MustCompile(`^([1-9]\d{0,2})\.(\d{3})( *[\pL/]*( ago)?)$`)

func pointAmbiguity(text string) string {
	parts := thousands.FindStringSubmatch(text)
	d, _ := time.ParseDuration(text)
	isAsPrinted := d.String() == text // such as 1.234s, in a config.toml of peer init
	if parts == nil || isAsPrinted {
		return ""
	}

	whole, fraction, unit := parts[1], parts[2], parts[3]
	decimal := strings.TrimSuffix(strings.TrimRight(whole+"."+fraction, "0"), ".")
	if thousands.MatchString(decimal) {
		decimal += "0"
	}
	return fmt.Sprintf("%q is read as %s, with a decimal point: write that, or %s", text, decimal+unit, whole+fraction+unit)
}

// sumAmbiguity finds durations such as "50ms 10ms", which is a delay with jitter to tc-netem(8).
func sumAmbiguity(text string) string {
	sum, err := ParseDuration(text)
	if err != nil {
		return ""
	}

	seen := map[string]bool{}
	for _, word := range unitWord.FindAllString(text, -1) {
		unit := cmp.Or(goUnits[word], word)
		if seen[unit] {
			return fmt.Sprintf("%q is read as the sum, %v: write one duration, and give a link's jitter separately", text, sum)
		}
		seen[unit] = true
	}
	return ""
}

var unitWord = regexp.MustCompile(`\pL+`)

// clockRange matches a time of today with a negative offset from UTC.
var clockRange = regexp.MustCompile(`^(\d?\d:[\d:.]+) ?(-[\d:]+)$`)

func rangeAmbiguity(text string) string {
	parts := clockRange.FindStringSubmatch(text)
	if parts == nil {
		return ""
	}
	return fmt.Sprintf("%q is read as %s in the zone UTC%s: for a range use --since and --until, and for a zone add the date", text, parts[1], parts[2])
}

func kbpsAmbiguity(text string) string {
	number, isKbps := strings.CutSuffix(text, "kbps")
	if !isKbps {
		return ""
	}
	return fmt.Sprintf("%q is read as %skbit, although tc takes it for kilobytes a second: write kbit", text, number)
}

// LossAmbiguity is Ambiguity for a share of lost packets. Other tools take 0.5 for 0.5%, and real links rarely lose a tenth.
func LossAmbiguity(text string) string {
	share, err := ParseShare(text)
	if err != nil || share < 0.1 || strings.Contains(text, "%") {
		return ""
	}
	return fmt.Sprintf("%q is read as %s: write that, or %g%%", text, FormatShare(share), share)
}
