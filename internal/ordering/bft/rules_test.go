package bft

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

var (
	search  = flag.Uint64("search", 0, "for each rule that is left out, try so many seeds from -first-seed on, and not the recorded one")
	mutated = flag.Bool("mutated", false, "the source has the mutations; set by TestEveryRuleIsNeeded")
)

// omitted is the rule that the mutated source leaves out; "": none.
var omitted string

// omission is a schedule in which the checker notices that a rule is missing.
type omission struct {
	rule      string
	family    string
	n         int
	violation string
	seed      uint64
}

var omissions = []omission{
	// Safety.
	{"quorumSize", "hunt", 5, "two decisions", 1},                     // a quorum has ⌊(n+f)/2⌋+1 members, and not 2f+1
	{"verifyQuorums", "hunt", 4, "two decisions", 21},                 // the signatures in certificates and round changes are verified
	{"onePrepare", "hunt", 4, "two decisions", 237},                   // an orderer prepares one block in a round
	{"commitPhase", "hunt", 4, "two decisions", 0},                    // Prepares do not decide
	{"commitInRound", "hunt", 4, "two decisions", 29},                 // it commits only on Prepares of its current round
	{"changeQuorum", "hunt", 4, "two decisions", 705},                 // a proposal above round 0 has a quorum of RoundChanges
	{"repeatPrepared", "hunt", 4, "two decisions", 52},                // it repeats a block if one of them has a certificate
	{"highestPrepared", "hunt", 4, "two decisions", 70},               // that of the highest one
	{"syncChange", "crash after RoundChange", 4, "two decisions", 89}, // a RoundChange is sent after the sync
	{"syncPrepare", "crash after Prepare", 4, "two decisions", 63},    // so is a Prepare
	{"syncCommit", "hunt", 4, "two decisions", 101},                   // so is a Commit
	{"syncSign", "freeze", 4, "seal above", 2},                        // so is a Sign
	{"waitForMarker", "forgers and wipes", 4, "two seals", 335},       // an orderer without a state does not vote
	{"frozenIsSilent", "freeze", 4, "seal above", 0},                  // a frozen orderer does not vote
	{"timeBounds", "hunt", 4, "wrong time", 194},                      // a new block's time is near the clock

	// Liveness.
	{"roundTimer", "silent", 7, "standstill", 3},                      // a time-out causes a wish
	{"timeoutGrows", "slow blocks", 4, "standstill", 0},               // the time-out doubles
	{"growthNeedsMany", "leaders", 4, "inflated time-out", 0},         // only after the rounds of f+1 leaders
	{"stepAside", "wiped leader", 4, "late", 0},                       // a leader that cannot propose resigns
	{"adoptWishes", "picky", 4, "standstill", 0},                      // an orderer adopts the wish of f+1
	{"adoptNeedsMany", "forgers", 4, "standstill", 0},                 // and not that of fewer
	{"enterByQuorum", "lone transaction", 4, "late", 0},               // it enters a round when a quorum wishes for it
	{"keepWishes", "late wishes", 4, "standstill", 0},                 // wishes last for the term
	{"lateWishes", "late wishes", 4, "standstill", 0},                 // also if they arrive after their height
	{"termSpansBatches", "slow ledgers", 4, "standstill", 0},          // and if the ledger appends several blocks at once
	{"termSpansRules", "changing rules", 4, "standstill", 0},          // and if a block changes other rules than the orderers
	{"farWishes", "slow ledger", 4, "standstill", 0},                  // they count at an orderer whose ledger is far behind
	{"skipIncumbent", "mixed", 4, "standstill", 161},                  // the producer of the parent leads only round 0
	{"ownBlock", "impostor", 7, "standstill", 4},                      // a new block names its leader as the producer
	{"watchTxs", "censor", 4, "standstill", 0},                        // a waiting transaction causes a wish
	{"termGrace", "overload", 4, "too many leaders", 7},               // its wait counts from the start of the term
	{"handOverTxs", "private transactions", 4, "too many leaders", 0}, // the leader gets it first
	{"shareTxs", "silent", 4, "standstill", 2},                        // the other orderers get waiting transactions
	{"repeatMessages", "silent", 4, "standstill", 1},                  // a busy orderer repeats its messages
	{"answerRepeated", "picky", 4, "standstill", 0},                   // an idle one answers them
	{"signWithCommits", "forgers", 4, "standstill", 86},               // a repeated Sign has its certificate
	{"commitNeedsBody", "forgers", 4, "standstill", 320},              // an orderer commits only on a block that it has
	{"changeNeedsBody", "forgers", 4, "standstill", 15},               // a leader counts a RoundChange only if it has the certificate's block
	{"idleHasNoTimers", "crashes", 4, "not idle", 0},                  // timers run only while the orderer is busy
	{"heightWindow", "forgers", 4, "memory", 0},                       // messages are kept only for the next two heights
	{"repeatIgnoresClock", "outage", 4, "standstill", 18},             // a repeated block is not compared with the clock
	{"timeAfterParent", "early leader", 4, "late", 728},               // the earliest time after the parent's is never too late
	{"adoptResignation", "planned stop", 4, "late", 0},                // the wish of the leader is adopted at once
	{"overlapWhenQuick", "slow appends", 4, "too many leaders", 1},    // a leader proposes early only after a quick block
	{"overlapWithinRules", "overlapped changes", 4, "late", 0},        // and not on top of a closing block
}

// mutations give each rule a switch, so that one compilation serves all rules. They are applied in this order. OFF stands for the condition
// that the rule is omitted. While it is false, the new text must do what the old text does.
var mutations = []struct{ rule, file, old, new string }{
	{"quorumSize", "core.go", "c.others = ", "if OFF { c.quorum = 2*set.faults() + 1 }; c.others = "},
	{"verifyQuorums", "receive.go", "c.cfg.Verify(c.set.Orderers[signer], v, s)", "(OFF || c.cfg.Verify(c.set.Orderers[signer], v, s))"},
	{"onePrepare", "votes.go", "if hasPrepared {", "if hasPrepared && !(OFF && proposal != nil && c.state.Voted != proposal.Block) {"},
	{"onePrepare", "receive.go", "s.Round < m.Round:", "s.Round < m.Round || OFF && s.Round == m.Round && s.Vote != m.Vote:"},
	{"onePrepare", "bodies.go", "p := c.offer()", "p := c.offer(); if OFF && p != nil { ids = append(ids, p.Block) }"},
	{"commitInRound", "votes.go", "isOfThisRound := ", "isOfThisRound := OFF && prepares.Round < c.state.Round || "},
	{"commitInRound", "bodies.go", "switch {\n\tcase c.instance.decided != nil:", "if OFF && prepared != nil { ids = append(ids, prepared.Block) }; switch {\n\tcase c.instance.decided != nil:"},
	{"commitPhase", "receive.go", "&& v.Kind == Commit {", "&& (v.Kind == Commit || OFF && v.Kind == Prepare) {"},
	{"changeQuorum", "receive.go", "len(m.Changes) < c.quorum", "len(m.Changes) < c.quorum && !OFF"},
	{"repeatPrepared", "receive.go", "return highest == 0", "return highest == 0 || OFF"},
	{"highestPrepared", "receive.go", "m.Certificate.Round+1 >= highest", "m.Certificate.Round+1 >= highest || OFF"},
	{"syncChange", "send.go", "s := &c.synced", "s := &c.synced; if OFF && k == RoundChange && !c.outside { s = &c.state }"},
	{"syncPrepare", "send.go", "s := &c.synced", "s := &c.synced; if OFF && k == Prepare && !c.outside { s = &c.state }"},
	{"syncCommit", "send.go", "s := &c.synced", "s := &c.synced; if OFF && k == Commit && !c.outside { s = &c.state }"},
	{"syncSign", "send.go", "s := &c.synced", "s := &c.synced; if OFF && k == Sign && !c.outside { s = &c.state }"},
	{"waitForMarker", "core.go", "outside: stored == nil", "outside: stored == nil && !OFF"},
	{"frozenIsSilent", "state.go", "c.isCurrent(&c.state) && !c.state.Frozen", "c.isCurrent(&c.state) && (!c.state.Frozen || OFF)"},
	{"timeBounds", "votes.go", "return h.TimeNano >= earliest", "return OFF || h.TimeNano >= earliest"},
	{"roundTimer", "rounds.go", "if c.instance.decided == nil", "if c.instance.decided == nil && !OFF"},
	{"timeoutGrows", "pace.go", "return c.cfg.Timeout << ", "if OFF { return c.cfg.Timeout }; return c.cfg.Timeout << "},
	{"growthNeedsMany", "pace.go", "bits.OnesCount64(p.failed) > c.set.faults()", "bits.OnesCount64(p.failed) > c.set.faults() || OFF"},
	{"stepAside", "rounds.go", "if isInTheWay", "if isInTheWay && !OFF"},
	{"adoptWishes", "rounds.go", "c.giveUp(now, c.term.adopted, Followed)", "if !OFF { c.giveUp(now, c.term.adopted, Followed) }"},
	{"adoptNeedsMany", "rounds.go", "sorted[n-c.quorum]", "sorted[n-c.quorum]; if OFF { t.adopted = min(sorted[n-1], c.state.Round+1) }"},
	{"enterByQuorum", "rounds.go", "if c.term.agreed <= round", "next := c.term.agreed; if OFF { next = c.term.wishes[c.self] }; if next <= round"},
	{"enterByQuorum", "rounds.go", "c.enter(now, c.term.agreed)", "c.enter(now, next)"},
	{"keepWishes", "core.go", "if !isSameTerm {", "if OFF && isSameTerm { isSameTerm, termSince = false, c.term.since }; if !isSameTerm {"},
	{"lateWishes", "receive.go", "m.Height >= c.term.height", "m.Height >= c.term.height && !OFF"},
	{"termSpansBatches", "core.go", "!parent.IsInterrupted", "!parent.IsInterrupted && (!OFF || c.height == parent.Height)"},
	{"termSpansRules", "core.go", "hasSameOrderers := ", "hasSameOrderers := (!OFF || c.set.Start == set.Start) && "},
	{"farWishes", "receive.go", "m.Kind == Wish && m.Height > c.height+1", "m.Kind == Wish && m.Height > c.height+1 && !OFF"},
	{"skipIncumbent", "rounds.go", "return (c.incumbent + 1", "if OFF { return (c.incumbent + int(round)) % n }; return (c.incumbent + 1"},
	{"ownBlock", "votes.go", "h.Producer == c.set.Orderers[c.leader(p.Round)]", "(OFF || h.Producer == c.set.Orderers[c.leader(p.Round)])"},
	{"watchTxs", "watch.go", "if c.state.Round > 0", "if c.state.Round > 0 || OFF"},
	{"watchTxs", "backlog.go", "if isTermOver", "if isTermOver && !OFF"},
	{"termGrace", "watch.go", "later(c.watched.Arrival, c.term.since)", "later(c.watched.Arrival, c.term.since); if OFF { since = c.watched.Arrival }"},
	{"handOverTxs", "watch.go", "c.self == leader", "c.self == leader || OFF"},
	{"handOverTxs", "watch.go", "last := c.handed[c.incumbent]", "last := c.handed[c.incumbent]; if OFF { last = handOver{id: c.watched.ID} }"},
	{"shareTxs", "watch.go", "if isWaiting", "if isWaiting && !OFF"},
	{"repeatMessages", "send.go", "_, ok := c.own(k); !ok", "_, ok := c.own(k); !ok || OFF"},
	{"answerRepeated", "send.go", "!isBusy && isAsked", "!isBusy && isAsked && !OFF"},
	{"signWithCommits", "send.go", "if k == Sign", "if k == Sign && !OFF"},
	{"commitNeedsBody", "votes.go", "hasBody := ", "hasBody := OFF || "},
	{"changeNeedsBody", "votes.go", "!c.Holds(m.Certificate.Block)", "!c.Holds(m.Certificate.Block) && !OFF"},
	{"idleHasNoTimers", "core.go", "|| hasPrepared", "|| hasPrepared || OFF"},
	{"heightWindow", "receive.go", "if m.Height > c.height+1", "if m.Height > c.height+1 && !OFF"},
	{"repeatIgnoresClock", "votes.go", "if p.Certificate != nil {", "if p.Certificate != nil { if OFF { return c.isTimely(now, h) }"},
	{"timeAfterParent", "votes.go", "latest = max(latest, c.parent.TimeNano+1)", "if !OFF { latest = max(latest, c.parent.TimeNano+1) }"},
	{"adoptResignation", "rounds.go", "c.term.wishes[c.leader(round)] > round", "c.term.wishes[c.leader(round)] > round && !OFF"},
	{"overlapWhenQuick", "overlap.go", "!c.overlap.isQuick", "!c.overlap.isQuick && !OFF"},
	{"overlapWithinRules", "overlap.go", "if h.Closing", "if h.Closing && !OFF"},
}

// mutatedSource returns the files that have mutations, by name.
func mutatedSource(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, m := range mutations {
		if files[m.file] == "" {
			text, err := os.ReadFile(m.file)
			if err != nil {
				t.Fatal(err)
			}
			files[m.file] = string(text)
		}
		if count := strings.Count(files[m.file], m.old); count != 1 {
			t.Errorf("rule %s: %s has %q %d times, want once: adapt the mutation to the source", m.rule, m.file, m.old, count)
		}
		files[m.file] = strings.Replace(files[m.file], m.old, strings.ReplaceAll(m.new, "OFF", fmt.Sprintf("(omitted == %q)", m.rule)), 1)
	}
	return files
}

func TestMutationsFitTheSourceAndHaveSchedules(t *testing.T) {
	mutatedSource(t)
	for _, m := range mutations {
		if !slices.ContainsFunc(omissions, func(o omission) bool { return o.rule == m.rule }) {
			t.Errorf("rule %s has no schedule in omissions", m.rule)
		}
	}
}

// Each rule is needed: without it the checker finds a violation in a schedule that has none with it. If a change of the core or of the
// world makes this fail, find new seeds with -search 5000.
func TestEveryRuleIsNeeded(t *testing.T) {
	testkit.Slow(t)
	if !*mutated {
		rerunMutated(t)
		return
	}
	for _, o := range omissions {
		t.Run(o.rule, o.check)
	}
}

// rerunMutated runs the calling test in a build of the mutated source.
func rerunMutated(t *testing.T) {
	dir, paths := t.TempDir(), map[string]string{}
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, text := range mutatedSource(t) {
		paths[name] = write(name, []byte(text))
	}
	if t.Failed() {
		return
	}
	overlay, err := json.Marshal(map[string]any{"Replace": paths})
	if err != nil {
		t.Fatal(err)
	}
	_, rules, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-overlay", write("overlay.json", overlay), "-vet=off", "-count=1", "-v",
		"-timeout", flag.Lookup("test.timeout").Value.String(), "-run", "^"+t.Name()+"$/"+rules, ".",
		"-mutated", "-search", fmt.Sprint(*search), "-first-seed", fmt.Sprint(*firstSeed)).CombinedOutput()
	if t.Logf("%s", out); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+"/") {
		t.Errorf("the test has failed with the mutated source, or has tried no rule: %v", err)
	}
}

func (o omission) check(t *testing.T) {
	first, count := o.seed, uint64(1)
	if *search > 0 {
		first, count = *firstSeed, *search
	}
	for seed := first; seed < first+count; seed++ {
		s := newScenario(o.family, o.n, seed)
		if found := o.violationWithoutRule(s); strings.HasPrefix(found, o.violation) {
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
}

func (o omission) violationWithoutRule(s scenario) string {
	omitted, s.only = o.rule, o.violation
	defer func() { omitted = "" }()
	return run(s).violation
}
