package testkit

import (
	"strings"
	"testing"
)

func TestOnlyAFailedTestPrintsTheEndOfALog(t *testing.T) {
	t.Setenv("GRAPEVINE_TEST_LOG", "")
	if o := observe(t, func(t testing.TB) { Logger(t, "alice").Info("started") }); o.output != "" {
		t.Errorf("a test that passes prints %q", o.output)
	}

	o := observe(t, func(t testing.TB) {
		log := Logger(t, "alice")
		for height := range 2000 {
			log.Info("block accepted", "height", height)
		}
		t.Errorf("a failure")
	})
	_, log, _ := strings.Cut(o.output, "alice ends with:\n")
	hasWholeLastLines := strings.HasPrefix(log, "time=") && strings.HasSuffix(log, "height=1999\n")
	if !hasWholeLastLines || len(log) > tailBytes {
		t.Errorf("a test that fails prints %d bytes:\n%s", len(log), o.output)
	}
}
