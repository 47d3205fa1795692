package scenario_test

import (
	"os"
	"testing"

	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
)

func TestMain(m *testing.M) {
	invariants.Enabled = true
	os.Exit(testkit.Run(m))
}
