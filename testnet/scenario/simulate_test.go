package scenario_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/testnet/events"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// Random scenarios, each from its seed: sizes, links, faults and settings of all sorts.
// GRAPEVINE_SIM_SEEDS=from-to plays others than the usual ones, GRAPEVINE_SIM_SEEDS=n
// only that one.
func TestLargeRandomScenarios(t *testing.T) {
	from, to := seeds(t)
	next := make(chan uint64)
	var workers sync.WaitGroup
	var falseDeaths atomic.Uint64 // scenarios that have some
	for range 2 {
		workers.Go(func() {
			for seed := range next {
				if hasFalseDeath := playRandom(t, seed); hasFalseDeath {
					falseDeaths.Add(1)
				}
			}
		})
	}
	for seed := from; seed <= to; seed++ {
		next <- seed
	}
	close(next)
	workers.Wait()

	count := to - from + 1
	if got, most := falseDeaths.Load(), count/scenariosPerFalseDeath; got > most {
		t.Errorf("in %d of %d scenarios a running peer was declared dead: want at most %d", got, count, most)
	}
}

// scenariosPerFalseDeath bounds a known limit: a failure detector cannot tell heavy loss from a crash. The goal is no false death.
const scenariosPerFalseDeath = 250

func seeds(t *testing.T) (from, to uint64) {
	from, to = 1, 15
	v := os.Getenv("GRAPEVINE_SIM_SEEDS")
	if v == "" {
		return from, to
	}
	a, b, ranged := strings.Cut(v, "-")
	if !ranged {
		b = a
	}
	from, err := strconv.ParseUint(a, 10, 64)
	if err != nil {
		t.Fatalf("GRAPEVINE_SIM_SEEDS=%s: want a seed, or from-to: %v", v, err)
	}
	if to, err = strconv.ParseUint(b, 10, 64); err != nil {
		t.Fatalf("GRAPEVINE_SIM_SEEDS=%s: want a seed, or from-to: %v", v, err)
	}
	return from, to
}

// playRandom runs a scenario, and fails the test if a check fails. It only logs a false death: a running peer that the failure detector has
// declared dead.
func playRandom(t *testing.T, seed uint64) (hasFalseDeath bool) {
	s := scenario.Random(seed)
	p, err := s.Plan()
	if err != nil {
		t.Errorf("seed %d: %v", seed, err)
		return false
	}
	o, err := events.Run(context.Background(), p, scenario.Grapevine, nil)
	if err != nil {
		t.Errorf("seed %d: %v", seed, err)
		return false
	}
	name := fmt.Sprintf("seed %d (%d peers, %d faults; GRAPEVINE_SIM_SEEDS=%d plays it again)", seed, len(p.PeerPlans), len(p.Faults), seed)

	isFalseDeath := func(d outcome.Drop) bool { return d.Why == "declared it dead" }
	first := slices.IndexFunc(o.Drops, isFalseDeath)
	if first >= 0 {
		d := o.Drops[first]
		t.Logf("%s: peer %d declared peer %d dead at %v", name, d.Peer, d.Dropped, d.At)
	}
	o.Drops = slices.DeleteFunc(o.Drops, isFalseDeath)

	for _, b := range outcome.Judge(p, o) {
		t.Errorf("%s: %s", name, b)
	}
	return first >= 0
}
