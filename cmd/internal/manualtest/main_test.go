package manualtest

import (
	"testing"

	"grapevine/cmd/internal/cli/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }
