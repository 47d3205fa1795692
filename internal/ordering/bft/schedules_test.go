package bft

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

var (
	schedules = flag.Uint64("schedules", 156, "the number of random schedules")
	firstSeed = flag.Uint64("first-seed", 0, "the seed of the first one")
	search    = flag.Uint64("search", 0, "for each rule that is left out, try so many seeds from -first-seed on, and not the recorded one")
)

// randomScenario returns the schedule of a seed: of each family in turn, and half of them with 4 orderers, the others with 5 or 7.
func randomScenario(seed uint64) scenario {
	round := seed / uint64(len(families))
	return newScenario(families[seed%uint64(len(families))], []int{4, 5, 4, 7}[round%4], seed)
}

// With up to f faulty orderers, whatever they and the network do, no height has two decisions, every transaction is committed, no
// correct orderer is penalized or accused, and memory is bounded.
func TestRandomSchedules(t *testing.T) {
	testkit.Slow(t)
	var blocks, equivocations, failures int
	recoveries, waits := map[int][]ms{}, map[int][]ms{}
	for seed := *firstSeed; seed < *firstSeed+*schedules; seed++ {
		w := run(randomScenario(seed))
		blocks, equivocations = blocks+len(w.chain)-1, equivocations+w.equivocations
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
	t.Logf("%d schedules, %d blocks, %d equivocations reported", *schedules, blocks, equivocations)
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

// omission is a schedule in which the checker notices that a rule is missing.
type omission struct {
	name      string
	family    string
	n         int
	violation string
	seed      uint64
}

var omissions = map[rule]omission{
	quorumSize:         {"quorumSize", "hunt", 5, "two decisions", 1},
	verifyQuorums:      {"verifyQuorums", "hunt", 4, "two decisions", 21},
	onePrepare:         {"onePrepare", "hunt", 4, "two decisions", 237},
	commitPhase:        {"commitPhase", "hunt", 4, "two decisions", 0},
	commitInRound:      {"commitInRound", "hunt", 4, "two decisions", 29},
	changeQuorum:       {"changeQuorum", "hunt", 4, "two decisions", 705},
	repeatPrepared:     {"repeatPrepared", "hunt", 4, "two decisions", 52},
	highestPrepared:    {"highestPrepared", "hunt", 4, "two decisions", 70},
	syncChange:         {"syncChange", "crash after RoundChange", 4, "two decisions", 89},
	syncPrepare:        {"syncPrepare", "crash after Prepare", 4, "two decisions", 63},
	syncCommit:         {"syncCommit", "hunt", 4, "two decisions", 101},
	syncSign:           {"syncSign", "freeze", 4, "seal above", 2},
	waitForMarker:      {"waitForMarker", "forgers and wipes", 4, "two seals", 335},
	frozenIsSilent:     {"frozenIsSilent", "freeze", 4, "seal above", 0},
	timeBounds:         {"timeBounds", "hunt", 4, "wrong time", 194},
	roundTimer:         {"roundTimer", "silent", 7, "standstill", 3},
	timeoutGrows:       {"timeoutGrows", "slow blocks", 4, "standstill", 0},
	growthNeedsMany:    {"growthNeedsMany", "leaders", 4, "inflated time-out", 0},
	stepAside:          {"stepAside", "wiped leader", 4, "late", 0},
	adoptWishes:        {"adoptWishes", "picky", 4, "standstill", 0},
	adoptNeedsMany:     {"adoptNeedsMany", "forgers", 4, "standstill", 0},
	enterByQuorum:      {"enterByQuorum", "lone transaction", 4, "late", 0},
	keepWishes:         {"keepWishes", "late wishes", 4, "standstill", 0},
	lateWishes:         {"lateWishes", "late wishes", 4, "standstill", 0},
	termSpansBatches:   {"termSpansBatches", "slow ledgers", 4, "standstill", 0},
	termSpansRules:     {"termSpansRules", "changing rules", 4, "standstill", 0},
	farWishes:          {"farWishes", "slow ledger", 4, "standstill", 0},
	skipIncumbent:      {"skipIncumbent", "mixed", 4, "standstill", 161},
	ownBlock:           {"ownBlock", "impostor", 7, "standstill", 4},
	watchTxs:           {"watchTxs", "censor", 4, "standstill", 0},
	termGrace:          {"termGrace", "overload", 4, "too many leaders", 7},
	handOverTxs:        {"handOverTxs", "private transactions", 4, "too many leaders", 0},
	shareTxs:           {"shareTxs", "silent", 4, "standstill", 2},
	repeatMessages:     {"repeatMessages", "silent", 4, "standstill", 1},
	answerRepeated:     {"answerRepeated", "picky", 4, "standstill", 0},
	signWithCommits:    {"signWithCommits", "forgers", 4, "standstill", 86},
	commitNeedsBody:    {"commitNeedsBody", "forgers", 4, "standstill", 320},
	changeNeedsBody:    {"changeNeedsBody", "forgers", 4, "standstill", 15},
	idleHasNoTimers:    {"idleHasNoTimers", "crashes", 4, "not idle", 0},
	heightWindow:       {"heightWindow", "forgers", 4, "memory", 0},
	repeatIgnoresClock: {"repeatIgnoresClock", "outage", 4, "standstill", 18},
	timeAfterParent:    {"timeAfterParent", "early leader", 4, "late", 591},
	adoptResignation:   {"adoptResignation", "planned stop", 4, "late", 0},
}

// Each rule is needed: without it the checker finds a violation in a schedule that has none with it. If a change of the core or of the
// world makes this fail, find new seeds with -search 5000.
func TestEveryRuleIsNeeded(t *testing.T) {
	testkit.Slow(t)
	for r := noRule + 1; r < rules; r++ {
		o, ok := omissions[r]
		if !ok {
			t.Fatalf("rule %d has no schedule", r)
		}
		t.Run(o.name, func(t *testing.T) {
			first, count := o.seed, uint64(1)
			if *search > 0 {
				first, count = *firstSeed, *search
			}
			for seed := first; seed < first+count; seed++ {
				s := newScenario(o.family, o.n, seed)
				mutant := s
				mutant.off, mutant.only = r, o.violation
				if found := run(mutant).violation; strings.HasPrefix(found, o.violation) {
					w := run(s)
					if w.violation != "" && *search > 0 {
						continue
					}
					if t.Logf("seed %d: %s", seed, found); w.violation != "" {
						t.Errorf("%v has a violation with the rule too: %s", w, w.violation)
					}
					return
				}
			}
			t.Errorf("no %q in %d schedules without the rule", o.violation, count)
		})
	}
}
