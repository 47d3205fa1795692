package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// The settings of a service are in /etc, and its home has a link to them. The link exists before the settings. Existing
// settings are used.
func TestInitWithSettingsElsewhere(t *testing.T) {
	dir := t.TempDir()
	etc, home := filepath.Join(dir, "etc"), filepath.Join(dir, "home")
	for _, d := range []string{etc, home} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	link, config := filepath.Join(home, configFile), filepath.Join(etc, "peer.toml")
	if err := os.Symlink(filepath.Join("..", "etc", "peer.toml"), link); err != nil {
		t.Fatal(err)
	}
	inited(t, "--home", home, "--log-level", "warn")
	if text := clitest.Read(t, config); !strings.Contains(text, "\nlog_level = \"warn\"\n") {
		t.Errorf("the settings are\n%s", text)
	}
	if to, err := os.Readlink(link); err != nil {
		t.Errorf("the link is %q, %v", to, err)
	}

	for _, name := range []string{genesisFile, keyFile, lockFile} { // so that peer init can create the home again
		if err := os.Remove(filepath.Join(home, name)); err != nil {
			t.Fatal(err)
		}
	}
	peer(t, "init", "--home", home, "--log-level", "debug").Want(t, cli.ExitRefused, link, "set log_level in it")
	clitest.Write(t, "log_level = \"loud\"\n", config)
	peer(t, "init", "--home", home).Want(t, cli.ExitUsage, link, "loud")
	clitest.Write(t, "log_level = \"error\"\n", config)
	inited(t, "--home", home)
	if text := clitest.Read(t, config); text != "log_level = \"error\"\n" {
		t.Errorf("the settings that were there are now\n%s", text)
	}
}

// Files that root creates in the directory of a service's user belong to that user.
func TestInitByRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("for root alone")
	}
	const user, group = 61184, 61185 // IDs that no account has
	home := t.TempDir()
	if err := os.Chown(home, user, group); err != nil {
		t.Fatal(err)
	}
	peer(t, "key", "new", "--home", home).Want(t, cli.ExitOK)
	inited(t, "--home", home)
	for _, name := range []string{keyFile, genesisFile, configFile, lockFile} {
		info, err := os.Stat(filepath.Join(home, name))
		if err != nil {
			t.Fatal(err)
		}
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != user || owner.Gid != group {
			t.Errorf("%s belongs to %d:%d, want %d:%d", name, owner.Uid, owner.Gid, user, group)
		}
	}
}

// The service's unit file has a valid command, with the home that peer init knows.
func TestServiceStartsWhatThereIs(t *testing.T) {
	unit := clitest.Read(t, "..", "..", "packaging", "grapevine.service")
	_, line, _ := strings.Cut(unit, "\nExecStart=/usr/bin/peer ")
	line, _, _ = strings.Cut(line, "\n")
	cmd, flags, err := newRoot().Find(strings.Fields(line))
	if err != nil || cmd.Name() != "start" {
		t.Fatalf("the service runs peer %s: %v", line, err)
	}
	if err := cmd.ParseFlags(flags); err != nil {
		t.Errorf("the service runs peer %s: %v", line, err)
	}
	if home := cmd.Flags().Lookup("home").Value.String(); home != serviceHome || !strings.Contains(unit, "\nConditionPathExists="+filepath.Join(home, genesisFile)+"\n") {
		t.Errorf("the service's home is %s, and that of peer init %s; it waits for %s there", home, serviceHome, genesisFile)
	}
	if want := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", cli.ExitRefused); !strings.Contains(unit, want) {
		t.Errorf("the service has no line %q", want)
	}
}

func TestServiceStartsAfterTheClockIsSet(t *testing.T) {
	unit := clitest.Read(t, "..", "..", "packaging", "grapevine.service")
	wantTexts(t, unit, "\nAfter=network-online.target time-sync.target\n")
}

// A container has the service's home, but no systemd.
func TestInitAdvisesSystemctlOnlyWhereItExists(t *testing.T) {
	advice := func() string {
		var made strings.Builder
		initResult{Home: serviceHome}.table(&made, false)
		return made.String()
	}
	programs := t.TempDir()
	t.Setenv("PATH", programs)
	wantTexts(t, advice(), "next\tpeer start --home "+serviceHome+"\n")

	if err := os.WriteFile(filepath.Join(programs, "systemctl"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	wantTexts(t, advice(), "next\tsudo systemctl start grapevine\n")
}
