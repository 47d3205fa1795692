package bft

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"grapevine/internal/test/testkit"
)

var (
	schedules = flag.Uint64("schedules", 156, "the number of random schedules")
	firstSeed = flag.Uint64("first-seed", 0, "the seed of the first one")
)

// randomScenario returns the schedule of a seed: of each family in turn, and half of them with 4 orderers, the others with 5 or 7. In every
// third turn only some orderers overlap heights.
func randomScenario(seed uint64) scenario {
	round := seed / uint64(len(families))
	s := newScenario(families[seed%uint64(len(families))], []int{4, 5, 4, 7}[round%4], seed)
	if s.overlapping = everyKey; round%3 == 2 {
		s.overlapping = mix(seed)
	}
	return s
}

// With up to f faulty orderers, whatever they and the network do, no height has two decisions, every transaction is committed, no
// correct orderer is penalized or accused, and memory is bounded.
func TestRandomSchedules(t *testing.T) {
	testkit.Slow(t)
	var blocks, early, equivocations, failures int
	recoveries, waits := map[int][]ms{}, map[int][]ms{}
	for seed := *firstSeed; seed < *firstSeed+*schedules; seed++ {
		w := run(randomScenario(seed))
		blocks, early, equivocations = blocks+len(w.chain)-1, early+w.earlyBlocks(), equivocations+w.equivocations
		if !w.safetyOnly {
			recoveries[w.n], waits[w.n] = append(recoveries[w.n], w.recovery), append(waits[w.n], w.longestWait)
		}
		if w.violation != "" {
			t.Errorf("%v: %s; repeat it with -schedules 1 -first-seed %d", w, w.violation, seed)
			if failures++; failures == 10 {
				return
			}
		}
	}
	t.Logf("%d schedules, %d blocks, %d of them early, %d equivocations reported", *schedules, blocks, early, equivocations)
	for _, n := range []int{4, 5, 7} {
		t.Logf("%d orderers, ms (median, p99, longest): backlog cleared %s, longest later wait %s", n, quantiles(recoveries[n]), quantiles(waits[n]))
	}
}

func quantiles(values []ms) string {
	if len(values) == 0 {
		return "-"
	}
	slices.Sort(values)
	return fmt.Sprint(values[len(values)/2], values[len(values)*99/100], values[len(values)-1])
}

// Two and three orderers tolerate no liar, but crashes, and larger sets work too.
func TestOtherSizes(t *testing.T) {
	for seed := range uint64(5) {
		for _, s := range []scenario{newScenario("crashes", 2, seed), newScenario("wipes", 3, seed), newScenario("mixed", 6, seed), newScenario("leaders", 10, seed)} {
			if w := run(s); w.violation != "" {
				t.Errorf("%v: %s", w, w.violation)
			}
		}
	}
}
