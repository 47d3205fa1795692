package survey

import (
	"os"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestMain(m *testing.M) { os.Exit(testkit.Run(m)) }
