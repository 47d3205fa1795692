package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli/clitest"
)

func TestAmbiguousValueOfAScenarioIsNamedWithItsLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s.toml")
	clitest.Write(t, "[link]\nup = '1mbit' # not '1.000kbit'\nlatency = '50ms 10ms'\n", path)

	var out strings.Builder
	warnOfAmbiguous(&out, path)
	if strings.Count(out.String(), "warning") != 1 || !strings.Contains(out.String(), `s.toml:3: "50ms 10ms" is read as the sum, 60ms`) {
		t.Errorf("got %q", &out)
	}
}
