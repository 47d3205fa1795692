package bench

import (
	"fmt"
	"math"

	"grapevine/testnet/outcome"
)

// tolerances are the allowed differences of a figure in each world, as a share of the committed
// figure. Runs in the world "events" are deterministic, but a change of the code also changes the
// random choices, which alone change the p99 of five blocks by some per cent. Runs in the world
// "packets" are not deterministic, since the scheduling of goroutines varies: two runs of the same
// code differed by up to 18 %.
var tolerances = map[string]float64{events: 0.1, packets: 0.3}

// figure is a figure that is compared with the committed one.
type figure struct {
	name string
	of   func(r outcome.Row) outcome.Figure
	// ignored is the largest absolute difference that is always allowed, since small figures can
	// differ by a large share.
	ignored float64
	// factor multiplies the world's tolerance. It is 2 for the largest latency, which depends on a
	// single peer.
	factor float64
}

var figures = []figure{
	{"coverage", func(r outcome.Row) outcome.Figure { return r.Coverage }, 0.005, 1},
	{"p50_ms", func(r outcome.Row) outcome.Figure { return r.P50 }, 1, 1},
	{"p90_ms", func(r outcome.Row) outcome.Figure { return r.P90 }, 1, 1},
	{"p99_ms", func(r outcome.Row) outcome.Figure { return r.P99 }, 1, 1},
	{"max_ms", func(r outcome.Row) outcome.Figure { return r.Max }, 1, 2},
	{"bytes_per_peer", func(r outcome.Row) outcome.Figure { return r.BytesPerPeer }, 1024, 1},
	{"redundancy", func(r outcome.Row) outcome.Figure { return r.Redundancy }, 0.01, 1},
	{"duplicates", func(r outcome.Row) outcome.Figure { return r.Duplicates }, 0.02, 1},
	{"all_p50_ms", func(r outcome.Row) outcome.Figure { return txsOf(r).AllP50 }, 1, 1},
	{"all_p99_ms", func(r outcome.Row) outcome.Figure { return txsOf(r).AllP99 }, 1, 1},
	{"own_p50_ms", func(r outcome.Row) outcome.Figure { return txsOf(r).OwnP50 }, 1, 1},
	{"copies", func(r outcome.Row) outcome.Figure { return txsOf(r).Copies }, 0.01, 1},
}

// compare returns a message for each difference between the committed result of a run and current rows: a row
// without a committed one, a figure outside its tolerance, additional breaches, and with the same code and seeds
// another trace.
func compare(committed result, current measured) []string {
	var differences []string
	for _, r := range current.rows {
		prefix := fmt.Sprintf("%s, %s (lab %s): ", r.Protocol, committed.World, committed.commandLine())
		old, ok := committed.row(r.Protocol)
		if !ok {
			differences = append(differences, prefix+"there is no committed row")
			continue
		}
		if old.Source == r.Source && old.Seed == r.Seed && old.Seeds == r.Seeds && old.Trace != r.Trace {
			differences = append(differences, fmt.Sprintf("%strace is %s, committed is %s, and the code is the same", prefix, r.Trace, old.Trace))
		}
		for _, f := range figures {
			if d := f.difference(f.of(old.Row), f.of(r.Row), tolerances[committed.World]); d != "" {
				differences = append(differences, prefix+d)
			}
		}
		if found := breachesOf(r.Protocol, current.breaches); len(found) > len(breachesOf(r.Protocol, committed.Breaches)) {
			for _, b := range found {
				differences = append(differences, prefix+"failed check: "+b)
			}
		}
	}
	return differences
}

// difference describes the difference between two values of a figure, or returns "" if it is within the
// tolerance.
func (f figure) difference(committed, current outcome.Figure, tolerance float64) string {
	if committed.Known() != current.Known() {
		return fmt.Sprintf("%s is %v, committed is %v", f.name, current, committed)
	}
	if !current.Known() {
		return ""
	}
	tolerance *= f.factor
	change, base := float64(current-committed), float64(committed)
	if math.Abs(change) <= max(f.ignored, tolerance*math.Abs(base)) {
		return ""
	}
	return fmt.Sprintf("%s is %v, committed is %v: %+.1f %%, want at most %.0f %%", f.name, current, committed, 100*change/base, 100*tolerance)
}
