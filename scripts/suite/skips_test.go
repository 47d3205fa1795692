package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestOnlyExcusedTestsMaySkipThemselvesInCI(t *testing.T) {
	testkit.Slow(t)
	p := inModule(t, map[string]string{
		"core/a_test.go": `import "testing"
			func TestSlow(t *testing.T)         { if testing.Short() { t.Skip("too slow for -short") } }
			func TestQuick(t *testing.T)        { t.Run("part", func(t *testing.T) { t.Log("a line"); t.Skip("there is no jq") }) }
			func TestLargeOne(t *testing.T)     { t.Run("part", func(t *testing.T) { t.Skip("it takes root") }) }
			func TestSoakCampaign(t *testing.T) { t.Skip("a campaign") }`,
		"other/a_test.go":        `import "testing"; func TestSoakCampaign(t *testing.T) { t.Skip("a campaign") }`,
		"scripts/suite/steps.sh": "#!/bin/sh\nprintf '=== RUN   TestPage\\n    a_test.go:1: no fonts\\n--- SKIP: TestPage (0.00s)\\n'\n",
	})

	var out testkit.Buffer
	results := runQueue(t.Context(), p.ofSteps([]string{"short", "large", "soak", "browser"}), 2, &out)
	testkit.NoError(t, summarize(&out, results))
	skips := unexcusedSkips(results, parseExcuses("# a comment\n\ncore TestSoak.* scripts/soak.sh --core\n"))

	var report strings.Builder
	testkit.NoError(t, reportSkips(&report, skips, false))
	const want = `skipped (a campaign): other TestSoakCampaign
skipped (it takes root): core TestLargeOne/part
skipped (no fonts): step browser TestPage
skipped (there is no jq): core TestQuick/part
`
	if report.String() != want {
		t.Errorf("the report is\n%s", &report)
	}
	if reportSkips(&out, skips, true) == nil || reportSkips(&out, nil, true) != nil {
		t.Error("in CI, skipped tests and only they must be an error")
	}
}

func TestCampaignMaySkipOnlyTheTestsOfOtherJobs(t *testing.T) {
	const output = `=== RUN   TestOwn
    a_test.go:1: it takes root
--- SKIP: TestOwn (0.00s)
--- SKIP: TestOfAnother (0.00s)
ok  	grapevine/core	0.1s
--- SKIP: TestOfAnother (0.00s)
FAIL	grapevine/other	0.1s
--- SKIP: TestOfAProgram (0.00s)
`
	excuses := parseExcuses("core TestOwn scripts/soak.sh --own\ncore TestOfAnother scripts/soak.sh --another\n")

	got := unexcusedSkipsOfCampaign("--own", output, excuses)
	want := []skip{{"core", "TestOwn", "it takes root"}, {"other", "TestOfAnother", ""}, {"the campaign's", "TestOfAProgram", ""}}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// matches returns the first group of each match of a pattern in a file.
func matches(t *testing.T, path, pattern string) (groups []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(testkit.Must(os.ReadFile(path))), -1) {
		groups = append(groups, match[1])
	}
	if len(groups) == 0 {
		t.Fatalf("%s has nothing like %s", path, pattern)
	}
	return groups
}

func campaigns(t *testing.T) []string {
	return matches(t, "../soak.sh", `(?m)^(?:Usage:)? +scripts/soak\.sh (--[a-z]+)`)
}

func TestExcusesNameJobsThatExist(t *testing.T) {
	for _, e := range parseExcuses(elsewhere) {
		if _, err := os.Stat("../../" + e.dir); err != nil {
			t.Error(err)
		}

		program, argument, _ := strings.Cut(e.job, " ")
		isCampaign := program == "scripts/soak.sh" && slices.Contains(campaigns(t), argument)
		isStep := program == "scripts/test.sh" && slices.Contains(order, argument)
		hasReason := strings.HasPrefix(e.job, "by hand, ") || e.job == "the test that kills it"
		if !isCampaign && !isStep && !hasReason {
			t.Errorf("%s: there is no job %q", e.dir, e.job)
		}
	}
}

func TestEveryCampaignIsInTheWorkflowOrHasAReason(t *testing.T) {
	const workflow = "../../.github/workflows/campaigns.yml"
	known := slices.Concat(matches(t, workflow, `(?m)^ +- (--[a-z]+)`), matches(t, workflow, `(?m)^#   (--[a-z]+) +\w`))

	for _, campaign := range campaigns(t) {
		if !slices.Contains(known, campaign) {
			t.Errorf("%s neither runs scripts/soak.sh %s, nor says why not", workflow, campaign)
		}
	}
}

func TestEveryStepIsInTheWorkflow(t *testing.T) {
	inWorkflow := strings.Fields(strings.Join(matches(t, "../../.github/workflows/test.yml", `(?m)^ {10}- ([a-z ]+)$`), " "))
	steps := strings.Fields(strings.Join(matches(t, "../test.sh", `(?m)^(?:quick|rest)=\((.*)\)`), " "))

	slices.Sort(inWorkflow)
	slices.Sort(steps)
	if !slices.Equal(inWorkflow, steps) {
		t.Errorf("the workflow runs %q, want %q", inWorkflow, steps)
	}
}
