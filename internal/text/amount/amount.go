// Package amount parses and formats durations, times, sizes, rates and shares, such as 7d, 14:30, 64KiB, 50mbit and 1%,
// for flags, settings and scenarios.
//
// This package is for contributors.
package amount

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// unit is a unit of a Measure.
type unit struct {
	name string
	size int64 // as a multiple of the smallest unit
}

// Measure is a physical quantity with its units.
type Measure struct {
	name     string                 // name of the quantity
	smallest string                 // name of the smallest unit, for messages
	examples string                 // examples of amounts, for messages
	units    []unit                 // the largest first
	sameUnit func(a, b string) bool // reports whether two names mean the same unit
}

// The quantities.
var (
	Sizes = Measure{"size", "bytes", "250B, 64KiB or 1MiB",
		[]unit{{"TiB", 1 << 40}, {"TB", 1e12}, {"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"kB", 1e3}, {"B", 1}},
		isSizeUnit}
	Rates = Measure{"rate", "bits a second", "500kbit, 50mbit or 1gbit",
		[]unit{{"gbit", 1e9}, {"mbit", 1e6}, {"kbit", 1e3}, {"bit", 1}},
		isRateUnit}
)

// otherSpellings has further names of units. They are case-sensitive, since tc(8) takes mbps for megabytes a second.
var otherSpellings = map[string]string{"KB": "kB", "kbps": "kbit", "Kbps": "kbit", "Mbps": "mbit", "Gbps": "gbit"}

// isSizeUnit reports whether a text names a unit of sizes, exactly or all in lower case. Mb and b would mean bits.
func isSizeUnit(name, text string) bool {
	return text == name || text == strings.ToLower(name) && text != "b"
}

// isRateUnit reports whether a text names a unit of rates, as flags write it (mbit) or as results do (Mbit/s).
func isRateUnit(name, text string) bool {
	return strings.EqualFold(name, strings.TrimSuffix(text, "/s"))
}

// maxDigits is the maximum length of a number. No valid amount is longer.
const maxDigits = 20

// Parse parses a decimal number with a unit. A fraction of a larger unit is rounded down, since results print sizes such
// as 1.2 MiB. The smallest unit has no fractions. Zero needs no unit.
func (m Measure) Parse(text string) (int64, error) {
	afterNumber := strings.TrimLeft(text, " +-.0123456789")
	number := strings.TrimSpace(strings.TrimSuffix(text, afterNumber))
	name := strings.TrimSpace(afterNumber) // of the unit
	usualName := cmp.Or(otherSpellings[name], name)
	at := slices.IndexFunc(m.units, func(u unit) bool { return m.sameUnit(u.name, usualName) })
	n, ok := parseNumber(number)
	switch {
	case strings.Contains(text, ","):
		return 0, fmt.Errorf("%s %q has a comma: want a decimal point, and no separator between thousands", m.name, text)
	case !ok:
		return 0, fmt.Errorf("%s %q: want a number and its unit, such as %s", m.name, text, m.examples)
	case n.Sign() < 0:
		return 0, fmt.Errorf("%s %q is negative: want 0 or more", m.name, text)
	case name == "" && n.Sign() == 0:
		return 0, nil
	case name == "":
		return 0, fmt.Errorf("%s %q has no unit: want one such as %s", m.name, text, m.examples)
	case at < 0:
		return 0, fmt.Errorf("%s %q: there is no unit %q: want %s", m.name, text, name, m.unitNames())
	}

	n.Mul(n, new(big.Rat).SetInt64(m.units[at].size))
	whole := new(big.Int).Quo(n.Num(), n.Denom())
	mayRound := m.units[at].size > 1 && whole.Sign() > 0
	if !n.IsInt() && !mayRound {
		return 0, fmt.Errorf("%s %q: want a whole number of %s", m.name, text, m.smallest)
	}
	if !whole.IsInt64() {
		return 0, fmt.Errorf("%s %q is too much: want less than 2^63 %s", m.name, text, m.smallest)
	}
	return whole.Int64(), nil
}

// parseNumber parses a decimal number with an optional minus sign and an optional decimal point.
func parseNumber(text string) (*big.Rat, bool) {
	if len(text) > maxDigits || strings.Trim(strings.TrimPrefix(text, "-"), "0123456789.") != "" {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// unitNames lists the units, the smallest first.
func (m Measure) unitNames() string {
	var names []string
	for _, u := range slices.Backward(m.units) {
		names = append(names, u.name)
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// Format formats an amount n, which is in the smallest unit. It uses the largest unit of which n is a multiple.
func (m Measure) Format(n int64) string {
	for _, u := range m.units {
		if n != 0 && n%u.size == 0 {
			return strconv.FormatInt(n/u.size, 10) + u.name
		}
	}
	return "0" + m.units[len(m.units)-1].name
}
