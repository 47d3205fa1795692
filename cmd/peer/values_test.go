package main

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// The commands accept their values, and then find no testnet.
func TestAmbiguousFlagsAreAcceptedWithAWarning(t *testing.T) {
	for line, want := range map[string]string{
		"testnet link --loss 0.5":                  `--loss "0.5" is read as 50%`,
		"testnet link --bandwidth 1mbit,2.000kbit": "read as 2kbit",
		"testnet load --rate 1.000":                "or 1000",
		"block watch --since 07:00-09:00":          "use --since and --until",
		"block watch --since 2200-01-01":           "in the future",
		"testnet link --loss 0.01 --loss 50%":      "",
		"testnet add --through 1.000":              "",
	} {
		r := peer(t, append(strings.Fields(line), "--dir", t.TempDir())...).Want(t, cli.ExitNotFound, want)
		if strings.Contains(r.Err, "warning") != (want != "") {
			t.Errorf("%s says %q", line, r.Err)
		}
	}
}

func TestAmbiguousSettingsKeepTheirMeaningAndAreLogged(t *testing.T) {
	path := filepath.Join(t.TempDir(), configFile)
	clitest.Write(t, `keep = "1.000d"`, path)
	t.Setenv("GRAPEVINE_POOL_MAX_BYTES", "2.000MB")

	s := defaultSettings()
	testkit.NoError(t, s.load(new(pflag.FlagSet), path))
	if s.Keep.Age != 24*time.Hour || s.PoolMaxBytes != 2e6 {
		t.Errorf("keep is %v, and the pool has %d bytes", s.Keep, s.PoolMaxBytes)
	}

	var log strings.Builder
	s.warnOfAmbiguous(slog.New(slog.NewTextHandler(&log, nil)))
	if !strings.Contains(log.String(), "or 1000d") || !strings.Contains(log.String(), "or 2000MB") {
		t.Errorf("the log is\n%s", &log)
	}
}

func TestEndlessRateIsRefused(t *testing.T) {
	for _, rate := range []string{"inf", "nan", "1e30"} {
		testnet{t.TempDir()}.do(t, "load", "--rate", rate).Want(t, cli.ExitUsage, "lower")
	}
}

func TestDecimalSizesAreWrittenBackAsGiven(t *testing.T) {
	for _, text := range []string{"2GB", "16MB", "1000KiB", "3GiB", "1000000"} {
		size := cli.Size(new(0))
		testkit.NoError(t, size.Set(text))
		if size.String() != text {
			t.Errorf("%s is written as %s", text, size)
		}
	}
}
