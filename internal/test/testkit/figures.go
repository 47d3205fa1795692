package testkit

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"
)

// Number is the type of a figure, such as a time.Duration, a count or a ratio.
type Number interface {
	~int | ~int64 | ~uint64 | ~float64
}

// cliff is the factor by which a figure of virtual time has to miss its bound to fail a single run. It is far above the usual
// spread of such figures, which scripts/soak.sh --figures prints.
const cliff = 3

// AtMost records a figure of whole nodes or hosts in virtual time, with a positive bound on its worst value. Such figures do not
// repeat, so only the campaign of scripts/soak.sh --figures enforces the bound itself. Any run fails at a cliff.
func AtMost[N Number](t testing.TB, what string, value, bound N) {
	t.Helper()
	record(t, what, value, bound, rule{})
}

// AtLeast is AtMost for a figure of which more is better, such as a throughput.
func AtLeast[N Number](t testing.TB, what string, value, bound N) {
	t.Helper()
	record(t, what, value, bound, rule{isLower: true})
}

// MedianAtMost is AtMost with a bound on the median of the campaign's runs.
func MedianAtMost[N Number](t testing.TB, what string, value, bound N) {
	t.Helper()
	record(t, what, value, bound, rule{isOnMedian: true})
}

// AtMostInRealTime is AtMost for a figure that depends on the machine's speed. Only the campaign judges it.
func AtMostInRealTime[N Number](t testing.TB, what string, value, bound N) {
	t.Helper()
	record(t, what, value, bound, rule{isRealTime: true})
}

// rule says how a bound applies. The zero value is an upper bound on every value.
type rule struct{ isLower, isOnMedian, isRealTime bool }

func (r rule) String() string {
	switch {
	case r.isOnMedian:
		return "a median of at most"
	case r.isLower:
		return "at least"
	default:
		return "at most"
	}
}

// allows reports whether a value keeps a bound. NaN keeps none.
func (r rule) allows(value, bound float64) bool {
	if r.isLower {
		return value >= bound
	}
	return value <= bound
}

// isCliff reports whether a value misses a bound by more than luck explains.
func (r rule) isCliff(value, bound float64) bool {
	switch {
	case r.isRealTime:
		return false
	case r.isLower:
		return !r.allows(value, bound/cliff)
	default:
		return !r.allows(value, bound*cliff)
	}
}

// figure has the values that all runs have recorded for one bound.
type figure struct {
	rule
	bound      float64
	isDuration bool
	values     []float64
}

func (f *figure) format(value float64) string {
	if f.isDuration {
		return time.Duration(value).Round(100 * time.Microsecond).String()
	}
	return fmt.Sprintf("%.7g", value)
}

// judge returns the median and the worst value, and whether the bound holds. Of two middle values the median is the worse.
func (f *figure) judge() (median, worst float64, holds bool) {
	values := slices.Sorted(slices.Values(f.values))
	if f.isLower {
		slices.Reverse(values)
	}
	median = values[len(values)/2]
	worst = values[len(values)-1]

	if f.isOnMedian {
		return median, worst, f.allows(median, f.bound)
	}
	return median, worst, f.allows(worst, f.bound)
}

// figures collects the figures of all runs of a package's tests.
type figures struct {
	mu     sync.Mutex
	byName map[string]*figure // guarded by mu
}

// campaign is nil unless Run has found GRAPEVINE_FIGURES set.
var campaign *figures

func record[N Number](t testing.TB, what string, value, bound N, r rule) {
	t.Helper()
	if r.isCliff(float64(value), float64(bound)) {
		t.Errorf("%s: %v, which misses its bound (%v %v) by more than a factor of %d", what, value, r, bound, cliff)
	}
	if campaign == nil {
		return
	}

	_, isDuration := any(value).(time.Duration)
	name := fmt.Sprintf("%s: %s: want %v %v", t.Name(), what, r, bound)
	campaign.add(name, figure{rule: r, bound: float64(bound), isDuration: isDuration}, float64(value))

	// The run itself fails, so that it prints the logs of its nodes.
	if !r.isOnMedian && !r.allows(float64(value), float64(bound)) {
		t.Errorf("%s: %v, want %v %v", what, value, r, bound)
	}
}

// add appends a value to the named figure. The first call for a name creates that figure from empty.
func (c *figures) add(name string, empty figure, value float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] == nil {
		c.byName[name] = &empty
	}
	f := c.byName[name]
	f.values = append(f.values, value)
}

// report prints a line for each figure, and reports whether all bounds hold.
func (c *figures) report(w io.Writer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	allHold := true
	for _, name := range slices.Sorted(maps.Keys(c.byName)) {
		f := c.byName[name]
		median, worst, holds := f.judge()
		verdict := "kept"
		if !holds {
			verdict = "BROKEN"
			allHold = false
		}
		fmt.Fprintf(w, "%-6s %s; median %s, worst %s of %d\n", verdict, name, f.format(median), f.format(worst), len(f.values))
	}
	return allHold
}
