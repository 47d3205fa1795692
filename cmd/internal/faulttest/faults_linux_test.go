package faulttest

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

var (
	otherPeer  = flag.String("peer", "", "the absolute path of the peer `program`; none: build this revision")
	oneCase    = flag.String("case", "", "the `case` that TestLargeFailedCalls runs, instead of its own")
	duration   = flag.Duration("for", 0, "for how long TestCampaign begins new trials")
	only       = flag.String("only", "", "a regular `expression` for the cases of TestCampaign")
	onlyPhases = flag.String("phases", "", "a regular `expression` for ROLE,PHASE, which saves TestCampaign the recording of the others")
)

var peerProgram = clitest.Program{Name: "peer", Package: "../../peer"}

func TestMain(m *testing.M) { clitest.Main(m) }

func peerPath(t *testing.T) string {
	if *otherPeer != "" {
		return *otherPeer
	}
	return peerProgram.Path(t)
}

// faultCase is the input of a trial.
type faultCase struct {
	role, phase string
	injection
}

func (c faultCase) String() string {
	return strings.Join([]string{c.role, c.phase, c.call, c.file, strconv.Itoa(c.nth), c.fault}, ",")
}

func parseCase(t *testing.T, text string) faultCase {
	t.Helper()
	f := strings.Split(text, ",")
	if len(f) != 6 || !slices.Contains(roles, f[0]) {
		t.Fatalf("the case is %q: want ROLE,PHASE,CALL,FILE,N,FAULT", text)
	}
	return faultCase{f[0], f[1], injection{site{f[2], f[3]}, testkit.Must(strconv.Atoi(f[4])), f[5]}}
}

// stage has the saved networks with which trials begin. It makes each at its first use.
type stage struct {
	owner *testing.T
	saved map[string]func(*testing.T) *network // by role, and by role and phase
}

func newStage(t *testing.T) *stage {
	needStrace(t)
	return &stage{t, map[string]func(*testing.T) *network{}}
}

// prepare returns a phase, and the function that makes the network for one of its trials.
func (s *stage) prepare(role, name string) (phase, func(*testing.T) *network) {
	i := slices.IndexFunc(phases, func(ph phase) bool { return ph.name == name })
	if i < 0 {
		s.owner.Fatalf("there is no phase %q", name)
	}
	if s.saved[role] == nil {
		s.saved[role] = newNetwork(s.owner, role).save(s.owner)
	}
	if phases[i].prepare == nil {
		return phases[i], s.saved[role]
	}

	for s.saved[role+name] == nil {
		n := s.saved[role](s.owner)
		phases[i].prepare(s.owner, n)
		if !n.isCompacted() { // rarely, Badger compacts in the stop that writes the fifth table
			s.saved[role+name] = n.save(s.owner)
		}
	}
	return phases[i], s.saved[role+name]
}

// try runs a trial as a subtest. The outcome is empty if it has failed.
func (s *stage) try(c faultCase) (outcome string) {
	ph, fresh := s.prepare(c.role, c.phase)
	isRight := s.owner.Run(c.String(), func(t *testing.T) { outcome = ph.try(t, fresh(t), c.injection) })
	if !isRight {
		s.owner.Logf("replay: go test ./cmd/internal/faulttest -run FailedCalls -case %s -peer=%s", c, *otherPeer)
		return ""
	}
	return outcome
}

// fixedCases each fail a first call that their phase always makes.
var fixedCases = []string{
	"orderer,compaction,openat,home/ledger/000006.sst,1,EMFILE",
	"orderer,compaction,fsync,home/ledger/MANIFEST,1,EIO",
	"orderer,stop,fsync,home/ledger/MANIFEST,1,EIO",
	"orderer,undo,renameat,home/ledger/MANIFEST,1,KILL",
	"orderer,restore,newfstatat,new/config.toml,1,EIO",
	"orderer,restore,pread64,backup/home.tar,1,EIO",
	"orderer,backup,openat,backup/home.parts.new/orderer.lock,1,EMFILE",
	"orderer,start,read,home/journal/0000000000000004.journal,1,EIO",
	"member,commit,msync,,1,EIO",
	"orderer,backup,newfstatat,backup,1,EIO",
}

func TestLargeFailedCalls(t *testing.T) {
	cases := fixedCases
	if *oneCase != "" {
		cases = []string{*oneCase}
	}

	s := newStage(t)
	for _, text := range cases {
		outcome := s.try(parseCase(t, text))
		t.Logf("%s: %s", text, cmp.Or(outcome, "failed"))
		if outcome == missed || outcome == refused {
			t.Errorf("%s: want a call that fails, and an intact home", text)
		}
	}
}

// maxNth limits the cases of a site that is called again and again.
const maxNth = 20

// cases records the calls of a phase, and returns a case for each of them and each of its faults.
func (s *stage) cases(role, name string) (all []faultCase) {
	ph, fresh := s.prepare(role, name)
	s.owner.Run(role+","+name, func(t *testing.T) {
		for at, count := range ph.record(t, fresh(t)) {
			for _, fault := range faultsOf(at.call) {
				for i := range min(count, maxNth) {
					all = append(all, faultCase{role, name, injection{at, i + 1, fault}})
				}
			}
		}
	})
	return all
}

var fileNumber = regexp.MustCompile(`\d+`)

func TestCampaign(t *testing.T) {
	if *duration == 0 {
		t.Skip("scripts/soak.sh --faults runs it")
	}
	s, selected := newStage(t), regexp.MustCompile(*only)
	var cases []faultCase
	for _, role := range roles {
		for _, ph := range phases {
			if regexp.MustCompile(*onlyPhases).MatchString(role + "," + ph.name) {
				cases = append(cases, s.cases(role, ph.name)...)
			}
		}
	}
	cases = slices.DeleteFunc(cases, func(c faultCase) bool { return !selected.MatchString(c.String()) })
	sortByNovelty(cases)

	outcomes, failedCalls, failedSites := map[string]int{}, map[faultCase]bool{}, map[site]bool{}
	end := time.Now().Add(*duration)
	for _, c := range cases {
		if time.Now().After(end) {
			outcomes["not tried"]++
			continue
		}
		outcome := cmp.Or(s.try(c), "FAILED")
		t.Logf("%s: %s", c, outcome)
		outcomes[outcome]++
		if outcome != missed && c.fault != kill {
			failedCalls[c], failedSites[c.kind()] = true, true
		}
	}

	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%6d  %s", outcomes[outcome], outcome)
	}
	t.Logf("%d different calls have failed, in %d pairs of a system call and a kind of file", len(failedCalls), len(failedSites))
	if len(failedCalls)+outcomes[killed] == 0 {
		t.Error("no call has failed")
	}
}

// kind returns a site without the numbers in its file's name.
func (s site) kind() site { return site{s.call, fileNumber.ReplaceAllString(s.file, "N")} }

// sortByNovelty shuffles cases, so that each kind of site comes once for a fault before any comes again, and first calls come first.
func sortByNovelty(cases []faultCase) {
	rand.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	slices.SortStableFunc(cases, func(a, b faultCase) int { return cmp.Compare(a.nth, b.nth) })

	seen, rank := map[string]int{}, map[faultCase]int{}
	for _, c := range cases {
		kind := fmt.Sprint(c.kind(), c.fault)
		rank[c] = seen[kind]
		seen[kind]++
	}
	slices.SortStableFunc(cases, func(a, b faultCase) int { return cmp.Compare(rank[a], rank[b]) })
}
