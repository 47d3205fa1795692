package testkit

import (
	"flag"
	"testing"
)

// Run runs the tests of a package, and returns the exit code. With -short it leaves out those named TestLarge… and TestSoak…, unless
// -skip is given. The TestMain of every package that has such tests must call it.
func Run(m *testing.M) int {
	flag.Parse()
	if skip := flag.Lookup("test.skip").Value; testing.Short() && skip.String() == "" {
		if err := skip.Set("^Test(Large|Soak)"); err != nil {
			panic(err)
		}
	}
	return m.Run()
}

// Slow skips a test under -short. It is for tests that take more than about half a second, and still run with the race detector.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
