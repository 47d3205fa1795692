package amount

import (
	"fmt"
	"strconv"
	"strings"
)

// ParseShare parses a share from 0 to 1, written as a number or as a percentage: 0.25, 25% or 25 %.
func ParseShare(text string) (float64, error) { return ParseShareUpTo(text, 1) }

// ParseShareUpTo is ParseShare with another upper bound, for shares that may exceed the whole.
func ParseShareUpTo(text string, most float64) (float64, error) {
	number, isPercentage := strings.CutSuffix(strings.TrimSpace(text), "%")
	number = strings.TrimSpace(number)
	if isPercentage {
		number += "e-2" // a division would round twice, so that 0.7% would differ from 0.007
	}

	share, err := strconv.ParseFloat(number, 64)
	isShare := err == nil && share >= 0 && share <= most // false for NaN
	if !isShare {
		return 0, fmt.Errorf("share %q: want a number from 0 to %g, or 0%% to %s", text, most, FormatShare(most))
	}
	return share, nil
}

// FormatShare formats a share as a percentage.
func FormatShare(share float64) string {
	return strconv.FormatFloat(100*share, 'f', -1, 32) + "%"
}
