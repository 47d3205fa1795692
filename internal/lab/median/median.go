// Package median summarizes repeated measurements.
//
// This package is for contributors.
package median

import (
	"fmt"
	"slices"
)

// Of returns the median of at least one value.
func Of(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// WithRange returns the median and the range of at least one value, as in "2.0 (1.5 to 4.0)". The format is that of one value.
func WithRange(format string, values []float64) string {
	return fmt.Sprintf(format+" ("+format+" to "+format+")", Of(values), slices.Min(values), slices.Max(values))
}
