package speedrules

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"grapevine/internal/test/seeds"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
)

var (
	seedCount = flag.Int("seeds", 0, "run the campaign with so many seeds for each rule")
	firstSeed = flag.Int("first-seed", 1001, "the campaign's first seed")
)

// moreSeeds is by how many times the seeds are multiplied for a rule that seems to have lost its gain.
const moreSeeds = 4

func skipOutsideCampaign(t *testing.T) {
	if *seedCount == 0 {
		t.Skip("a campaign: run scripts/soak.sh --rules")
	}
}

func TestCampaignGains(t *testing.T) {
	skipOutsideCampaign(t)
	l := &lab{program: filepath.Join(t.TempDir(), "lab")}
	runGo(t, "build", writeOverlay(t), "-o", l.program, "./cmd/lab")

	rules := readTable(t)
	lines := make([]string, len(rules))
	t.Cleanup(func() { printTable(t, lines) })

	for i, r := range rules {
		t.Run(r.ID(), func(t *testing.T) {
			t.Parallel()
			if r.Unmeasured != "" || r.Scenario == "" {
				lines[i] = fmt.Sprintf("%s\t%s\t%s\t\t\t\t\t%s", r.ID(), r.Scenario, r.Figure, verdictOf(r, gain{}))
				return
			}

			g := l.measure(t, r)
			lines[i] = fmt.Sprintf("%s\t%s\t%s\t%s\t%s", r.ID(), r.Scenario, r.Figure, g, verdictOf(r, g))
			if r.ClaimsGain() && g.isLost() {
				t.Errorf("%s has lost its gain in %s: find a scenario that needs the rule, or mark its row with no_gain", r.ID(), r.Scenario)
			}
		})
	}
}

func verdictOf(r Rule, g gain) string {
	switch {
	case r.Unmeasured != "":
		return "unmeasured: " + r.Unmeasured
	case r.NoGain != "":
		return "no gain: " + r.NoGain
	case g.isShown():
		return "gain"
	case g.isLost():
		return "LOST"
	}
	return "within the noise"
}

func printTable(t *testing.T, lines []string) {
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	if len(lines) == 0 && !t.Failed() {
		t.Error("no rule has been measured")
	}

	fmt.Printf("Geometric means of the seeds from %d on:\n", *firstSeed)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "rule\tscenario\tfigure\twith\twithout\tworse by\tseeds\tverdict")
	fmt.Fprintln(w, strings.Join(lines, "\n"))
	w.Flush()
}

// lab is the program with the switches.
type lab struct {
	program string
	runs    sync.Map // rules share the runs of their scenario in which none is omitted
}

func (l *lab) measure(t *testing.T, r Rule) gain {
	figure := seeds.Figures[r.Figure]
	g := gain{isMoreBetter: figure.IsMoreBetter()}
	addSeed := func() {
		seed := *firstSeed + len(g.with)
		g.with = append(g.with, figure.Comparable(l.run(t, r.Scenario, seed, "")))
		g.without = append(g.without, figure.Comparable(l.run(t, r.Scenario, seed, r.ID())))
	}

	for range *seedCount {
		addSeed()
	}
	if r.ClaimsGain() && !g.isShown() {
		for range (moreSeeds - 1) * *seedCount {
			addSeed()
		}
	}
	return g
}

// run plays a scenario without a rule. It ignores the scenario's checks, which other tests enforce.
func (l *lab) run(t *testing.T, scenario string, seed int, omitted string) outcome.Row {
	play := sync.OnceValues(func() (outcome.Row, error) {
		var stderr bytes.Buffer
		cmd := exec.Command(l.program, "run", Locate(root, scenario), "--protocol", "grapevine", "--seed", fmt.Sprint(seed), "-o", "json")
		cmd.Env = append(os.Environ(), SwitchVariable+"="+omitted, "GOMAXPROCS=1", "GOGC=400")
		cmd.Stderr = &stderr
		out, err := cmd.Output()

		var rows []outcome.Row
		if json.Unmarshal(out, &rows) != nil || len(rows) != 1 {
			return outcome.Row{}, fmt.Errorf("%s, without the rule %q: %v\n%s", cmd, omitted, err, &stderr)
		}
		return rows[0], nil
	})

	first, _ := l.runs.LoadOrStore(fmt.Sprintln(scenario, seed, omitted), play)
	row, err := first.(func() (outcome.Row, error))()
	testkit.NoError(t, err)
	return row
}

// A rule with a gain cannot be deleted unnoticed: a test of CI fails without it.
func TestCampaignGuards(t *testing.T) {
	skipOutsideCampaign(t)
	overlay, dir := writeOverlay(t), t.TempDir()
	programs := map[string]string{} // by package

	for _, r := range readTable(t) {
		if !r.ClaimsGain() {
			continue
		}
		t.Run(r.ID(), func(t *testing.T) {
			guard := cmp.Or(r.Guard, "testnet/events TestLargeRulesForSpeedKeepTheirGains/"+r.Scenario)
			pkg, test, _ := strings.Cut(guard, " ")
			if programs[pkg] == "" {
				programs[pkg] = filepath.Join(dir, fmt.Sprint(len(programs), ".test"))
				runGo(t, "test", "-c", overlay, "-vet=off", "-o", programs[pkg], "./"+pkg)
			}
			program := programs[pkg]
			t.Parallel()

			cmd := exec.CommandContext(t.Context(), program, "-test.run", "^"+strings.ReplaceAll(test, "/", "$/^")+"$")
			cmd.Dir = filepath.Join(root, pkg)
			cmd.Env = append(os.Environ(), SwitchVariable+"="+r.ID(), "TESTKIT_CAMPAIGN=", "GOMAXPROCS=1", "GOGC=400")
			if out, _ := cmd.CombinedOutput(); !bytes.Contains(out, []byte("--- FAIL: "+test)) {
				t.Errorf("%s does not fail without the rule:\n%s", guard, out)
			}
		})
	}
}
