package main

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"
)

// These packages have steps of their own.
const (
	clientSuite = "internal/test/clientsuite"
	browser     = "web/browser"
)

func (p *goPackage) hasOwnStep() bool { return p.dir == clientSuite || p.dir == browser }

// order has the steps by the size of their jobs, so that no large job begins late. But the static checks answer first.
var order = []string{
	"format", "vet", "lint", "race", "short", "edited", "fuzz", "browser", "clients", "package", "demo", "generated", "modules", "scripting", "chart",
	"soak", "large",
}

// planner divides steps into jobs.
type planner struct {
	packages       []*goPackage
	work           string // the directory for built tests
	canDetectRaces bool
}

// ofSteps returns the jobs of some steps, in the order in which they begin.
func (p planner) ofSteps(steps []string) []job {
	long := p.longTests(p.packages)

	var jobs []job
	for _, step := range slices.Compact(slices.Sorted(slices.Values(steps))) {
		switch step {
		case "short":
			jobs = append(jobs, shortTests(where(p.packages, func(*goPackage) bool { return true }))...)
		case "race":
			jobs = append(jobs, p.raceTests()...)
		case "clients":
			jobs = append(jobs, goTest(step, "go test", where(p.packages, func(p *goPackage) bool { return p.dir == clientSuite }))...)
		case "large", "soak":
			jobs = append(jobs, slices.DeleteFunc(slices.Clone(long), func(j job) bool { return j.step != step })...)
		default:
			jobs = append(jobs, script(step))
		}
	}
	return sorted(jobs)
}

// ofChange returns the jobs for changed files: all tests of their packages, and the quick ones of those that they affect.
func (p planner) ofChange(files []string) []job {
	if len(files) == 0 {
		return nil
	}

	c := newChange(p.packages, files)
	edited := where(p.packages, func(p *goPackage) bool { return c.edited[p.dir] && !p.hasOwnStep() })
	affected := where(p.packages, func(p *goPackage) bool { return c.affects(p) && !c.edited[p.dir] })

	var steps []string
	for _, file := range files {
		steps = append(steps, stepsFor(file)...)
	}

	// For these, go test only compiles the code.
	untested := slices.DeleteFunc(slices.Clone(p.packages), func(p *goPackage) bool { return p.hasTests || !c.affects(p) })
	affected = append(affected, untested...)

	ordinary := goTest("edited", "go test", edited, "-skip", longName.String())
	return sorted(slices.Concat(ordinary, p.longTests(edited), shortTests(affected), p.ofSteps(steps)))
}

// sorted orders jobs by their steps. Within a step it mixes the packages, so that tests that wait run beside tests that compute.
func sorted(jobs []job) []job {
	slices.SortFunc(jobs, func(a, b job) int {
		byStep := cmp.Compare(slices.Index(order, a.step), slices.Index(order, b.step))
		return cmp.Or(byStep, cmp.Compare(crc32.ChecksumIEEE([]byte(a.name)), crc32.ChecksumIEEE([]byte(b.name))))
	})
	return jobs
}

func shortTests(packages []*goPackage) []job {
	return goTest("short", "go test -short", packages, "-short")
}

// raceTests returns the jobs of the step race. A package without concurrency has no races, so only its slow tests run here,
// and without the detector.
func (p planner) raceTests() []job {
	packages := where(p.packages, func(p *goPackage) bool { return !p.hasOwnStep() })
	ordinary := []string{"-skip", longName.String()}
	detected := slices.Concat(ordinary, []string{"-p", halfOfProcessors()})
	if p.canDetectRaces {
		detected = append(detected, "-race")
	}

	// Bubbles of virtual time get one processor. On two, Go 1.26 lets their timers run at the same time in one context of the
	// detector, which then crashes (golang/go#78156). It still finds races, since it looks at the order of events.
	inBubbles := where(packages, func(p *goPackage) bool { return p.hasBubbles })
	others := where(packages, func(p *goPackage) bool { return p.isConcurrent && !p.hasBubbles })
	jobs := slices.Concat(
		goTest("race", "packages with virtual time", inBubbles, slices.Concat(detected, []string{"-cpu", "1"})...),
		goTest("race", "other concurrent packages", others, detected...),
	)

	for _, sequential := range where(packages, func(p *goPackage) bool { return !p.isConcurrent && len(p.slow) > 0 }) {
		slow := slices.Concat(ordinary, []string{"-run", "^(" + strings.Join(sequential.slow, "|") + ")$"})
		jobs = append(jobs, goTest("race", "slow tests of "+sequential.dir, []*goPackage{sequential}, slow...)...)
	}
	return jobs
}

// longTests returns a job for each test named TestLarge… or TestSoak….
func (p planner) longTests(packages []*goPackage) []job {
	var jobs []job
	for _, of := range where(packages, func(p *goPackage) bool { return !p.hasOwnStep() }) {
		binary := newTestBinary(of, p.work)
		for _, name := range of.long {
			step := strings.ToLower(longName.FindStringSubmatch(name)[1])
			jobs = append(jobs, binary.test(step, name))
		}
	}
	return jobs
}
