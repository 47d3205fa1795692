//go:build linux

package deploy

import (
	"os/exec"
	"testing"
)

// The name makes it a test of the part compose, for which test.sh requires promtool.
func TestComposeAlertsFireInTime(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("it needs promtool")
	}
	run(t, "promtool", "test", "rules", "testdata/alerts_test.yml")
}
