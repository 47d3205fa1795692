package testkit

import (
	"flag"
	"os"
	"testing"
	"time"
)

// Run runs the tests of a package, and returns the exit code. It leaves out the tests named TestSoak… unless -run is
// given, so that plain go test ends within its default time-out. With -short it leaves out those and the tests named
// TestLarge…. The TestMain of every package that has such tests must call it.
//
// If GRAPEVINE_FIGURES is set, Run also enforces the exact bounds of figures, over all the runs that -count asks for.
func Run(m *testing.M) int {
	flag.Parse()
	switch {
	case testing.Short():
		alsoSkip("^Test(Large|Soak)[A-Z]")
	case flag.Lookup("test.run").Value.String() == "":
		alsoSkip("^TestSoak[A-Z]")
	}

	if timeout := flag.Lookup("test.timeout").Value.(flag.Getter).Get().(time.Duration); timeout > 0 {
		endOfWaits = time.Now().Add(timeout - timeout/20)
	}
	if os.Getenv("GRAPEVINE_FIGURES") != "" {
		campaign = &figures{byName: map[string]*figure{}}
	}

	code := m.Run()
	if campaign != nil && !campaign.report(os.Stdout) {
		return 1
	}
	return code
}

// alsoSkip adds a pattern to the flag -skip.
func alsoSkip(pattern string) {
	skip := flag.Lookup("test.skip").Value
	if given := skip.String(); given != "" {
		pattern += "|" + given
	}
	if err := skip.Set(pattern); err != nil {
		panic(err)
	}
}

// Slow skips a test under -short. It is for tests that take more than about half a second, and still run with the race detector.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// IsCampaign reports whether scripts/soak.sh runs the tests. A test may then take a larger size than CI has time for.
func IsCampaign() bool { return os.Getenv("TESTKIT_CAMPAIGN") != "" }
