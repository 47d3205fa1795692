package abci

import (
	"os"
	"testing"

	"grapevine/internal/testsize"
)

func TestMain(m *testing.M) { os.Exit(testsize.Run(m)) }
