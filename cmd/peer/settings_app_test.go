package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestOnlyNewHomesGetSnapshots(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	wantAfter := func(command, home string, want time.Duration) {
		t.Helper()
		peerIn(t, dir, command+" --home "+home).Want(t, cli.ExitOK)
		cfg, err := defaultSettings().loadHome(filepath.Join(dir, home), new(pflag.FlagSet))
		if err != nil || cfg.SnapshotInterval != want {
			t.Errorf("after peer %s the interval is %v, %v: want %v", command, cfg.SnapshotInterval, err, want)
		}
	}

	wantAfter("init", "usual", 6*time.Hour)
	wantAfter("init --snapshot-interval 0", "off", 0)
	wantAfter("init --snapshot-interval 1s", "often", time.Second)

	const provision = "provision home net --index 0 --host peer-{index}"
	peerIn(t, dir, "provision network net --peers 4").Want(t, cli.ExitOK)
	wantAfter(provision, "pod", 6*time.Hour)
	wantAfter(provision, "pod", 6*time.Hour)
	clitest.Write(t, "", dir, "pod", configFile)
	wantAfter(provision, "pod", 0)
}

func TestWrongSnapshotFlagsAreRefused(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	peerIn(t, dir, "init --home a --snapshot-interval 999ms").Want(t, cli.ExitUsage, "at least 1s")
	peerIn(t, dir, "init --home a").Want(t, cli.ExitOK)
	peerIn(t, dir, "start --home a --app-snapshot abcd").Want(t, cli.ExitUsage, "64 hex digits")
	peerIn(t, dir, "start --home a --app-snapshot "+strings.Repeat("ab", 32)).Want(t, cli.ExitUsage, "without an application")
}
