package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
)

// administrators returns those of the genesis in a home.
func administrators(t *testing.T, home string) genesis.Administrators {
	t.Helper()
	g, err := genesis.Load(filepath.Join(home, genesisFile))
	if err != nil {
		t.Fatal(err)
	}
	return g.Administrators
}

// The key is beside the home, secret, and never replaced: a network's rules cannot change without it.
func TestAdministratorsKeyIsNeverLost(t *testing.T) {
	dir := t.TempDir()
	home := filepath.Join(dir, "new", "alice")
	path := home + "-administrator.key"
	peer(t, "init", "--home", home, "--listen", "nonsense").Want(t, cli.ExitUsage)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a refused init left a key: %v", err)
	}
	first := inited(t, "--home", home)
	if info, err := os.Stat(path); first.AdministratorKey != path || err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("init printed %+v, and the key is %v, %v: want mode 0600", first, info, err)
	}
	key := clitest.Read(t, path)
	peer(t, "init", "--home", home).Want(t, cli.ExitRefused, "nothing was changed")
	if err := os.RemoveAll(home); err != nil { // as if the first init had been interrupted after it created the key
		t.Fatal(err)
	}
	was := peer(t, "key", "new", "--file", path).Want(t, cli.ExitRefused, "exists already", "12D3KooW")
	inited(t, "--home", home)
	if a := administrators(t, home); clitest.Read(t, path) != key || a.Threshold != 1 || !strings.Contains(was.Err, a.Keys[0]) {
		t.Errorf("the second init has changed the key, or not used it: %+v", a)
	}

	bob := filepath.Join(dir, "bob")
	clitest.Write(t, "a letter", bob+"-administrator.key")
	peer(t, "init", "--home", bob).Want(t, cli.ExitRefused, bob+"-administrator.key", "move it away", "--administrator")
	if clitest.Read(t, bob+"-administrator.key") != "a letter" {
		t.Error("init has replaced a file")
	}
	if c := inited(t, "--home", bob, "--genesis", filepath.Join(home, genesisFile)); c.AdministratorKey != "" {
		t.Errorf("a peer that joins has the key of an administrator: %+v", c)
	}

	here := filepath.Join(dir, "here")
	if err := os.Mkdir(here, 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := program.Command(t, "init", "--home", ".")
	cmd.Dir = here
	clitest.Run(t, cmd).Want(t, cli.ExitOK)
	clitest.Read(t, here+"-administrator.key")
}

func TestAdministratorsOfANewNetwork(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	one, two, three := newAdministrator(t, at("1.key")), newAdministrator(t, at("2.key")), newAdministrator(t, at("3.key"))
	clitest.Write(t, "# of the bank\r\n"+two+"\r\n", at("ids.txt"))
	for i, c := range []struct {
		args []string
		want genesis.Administrators
	}{
		{[]string{"--administrator", one}, genesis.Administrators{Keys: []string{one}, Threshold: 1}},
		{[]string{"--administrator", at("1.key") + "," + at("ids.txt"), "--administrator", three}, genesis.Administrators{Keys: []string{one, two, three}, Threshold: 2}},
		{[]string{"--administrator", one + "," + two, "--administrator-threshold", "2"}, genesis.Administrators{Keys: []string{one, two}, Threshold: 2}},
		{[]string{"--fixed-rules", "--max-lifetime", "1000000"}, genesis.Administrators{}},
	} {
		home := at(string(rune('a' + i)))
		made := inited(t, append([]string{"--home", home}, c.args...)...)
		if got := administrators(t, home); got.Threshold != c.want.Threshold || strings.Join(got.Keys, " ") != strings.Join(c.want.Keys, " ") || made.AdministratorKey != "" {
			t.Errorf("%q: the administrators are %+v, and init printed %+v: want %+v", c.args, got, made, c.want)
		}
	}
	init := func(args ...string) clitest.Result {
		t.Helper()
		return peer(t, append([]string{"init", "--home", at("x")}, args...)...)
	}
	init("--administrator", one[:20]).Want(t, cli.ExitNotFound, one[:20], "neither a file nor an ID")
	init("--administrator", one, "--fixed-rules").Want(t, cli.ExitUsage, "--fixed-rules")
	init("--administrator", one+","+one).Want(t, cli.ExitUsage, one, "twice")
	init("--administrator", one+","+two, "--administrator-threshold", "1").Want(t, cli.ExitUsage, "administrators.threshold is 1: want 2 to 2")
	init("--administrator", at("a/config.toml")).Want(t, cli.ExitUsage, "config.toml", "one ID per line")
	init("--administrator", one, "--genesis", at("a/genesis.json")).Want(t, cli.ExitUsage, "--administrator", "peer chain propose")
	init("--max-lifetime", "1000000").Want(t, cli.ExitUsage, "max_lifetime is 1000000", "100000")
	if _, err := os.Stat(at("x-administrator.key")); err == nil {
		t.Error("a refused init left a key")
	}
}

// Where there can be no key beside the home, peer init still makes a network, as in earlier releases.
func TestNoPlaceForAnAdministratorsKey(t *testing.T) {
	parent := filepath.Join(t.TempDir(), "parent")
	home := filepath.Join(parent, "home")
	cmd := program.Command(t, "init", "--home", home)
	if err := os.MkdirAll(home, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, d := range []struct {
		path string
		mode fs.FileMode
	}{{home, 0o777}, {parent, 0o555}, {filepath.Dir(t.TempDir()), 0o755}, {filepath.Dir(cmd.Path), 0o755}} {
		if err := os.Chmod(d.path, d.mode); err != nil {
			t.Fatal(err)
		}
	}
	defer os.Chmod(parent, 0o755) // so that it can be removed
	if os.Geteuid() == 0 {        // root may write everywhere
		const nobody = 65534
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	clitest.Run(t, cmd).Want(t, cli.ExitOK, "no administrators", "peer chain upgrade", "may not create files in "+parent)
	if a := administrators(t, home); len(a.Keys) > 0 {
		t.Errorf("the administrators are %+v", a)
	}
}

// In a container whose home is a volume, what is beside the home is deleted with the container.
func TestTemporaryBesideAHome(t *testing.T) {
	const memory = "/dev/shm" // a tmpfs on Linux
	if _, err := os.Stat(memory); err != nil {
		t.Skip("there is no " + memory)
	}
	const home = "/proc/self" // on another file system, wherever TMPDIR is
	if !isTemporaryBeside(home, memory) || isTemporaryBeside(home, filepath.Dir(home)) || isTemporaryBeside(memory, home) || isTemporaryBeside(memory+"/none", memory) {
		t.Errorf("%s is temporary beside %s: %v; and the other way round: %v", memory, home, isTemporaryBeside(home, memory), isTemporaryBeside(memory, home))
	}
}
