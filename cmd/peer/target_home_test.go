package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
	"grapevine/internal/files/homelock"
	"grapevine/internal/test/testkit"
)

func TestHomeSelectsItsOwnPeer(t *testing.T) {
	testkit.Slow(t)
	other := started(t)
	t.Setenv("GRAPEVINE_API", other.api)

	// The settings have the other peer's address, and a flag overrides it.
	dir := t.TempDir()
	addr, flags := loopback(t)
	n := &runningNode{home: filepath.Join(dir, "bob"), api: addr}
	id := inited(t, "--home", n.home, "--alone", "--api", other.api).PeerID
	peerIn(t, dir, "token create --home bob --name app --scope read").Want(t, cli.ExitOK)
	n.start(t, flags...)

	printed(t, peerIn(t, dir, "status --home bob"), id)
	printed(t, peerIn(t, dir, "tx submit hello --wait --home bob"), "block 1")
	printed(t, peerIn(t, dir, "backup backup --home bob"), "up to height 1")
	printed(t, peerIn(t, dir, "ledger export archive --home bob"), "1 to 1")
	printed(t, peerIn(t, dir, "health --home bob"), "ready")
	peerIn(t, dir, "status --home bob --api "+addr).Want(t, cli.ExitUsage, "one way")
	peerIn(t, dir, "status --home nobody").Want(t, cli.ExitNotFound, "nobody")

	n.stop(t)
	for _, command := range []string{"status", "tx submit hello", "ledger prune 1000", "step-down"} {
		peerIn(t, dir, command+" --home bob").Want(t, cli.ExitUnreachable, "another peer answers")
	}
	peerIn(t, dir, "health --home bob").Want(t, cli.ExitFailed, "another peer answers")
}

// targetWithHomeVariable returns a target whose default address is another than that of real peers, and what it prints.
func targetWithHomeVariable(t *testing.T, home, defaultAddr string) (*target, *strings.Builder) {
	t.Setenv("GRAPEVINE_HOME", home)
	t.Setenv("GRAPEVINE_API", "")
	said := new(strings.Builder)
	at := targetFlags(new(cobra.Command))
	at.cmd.SetContext(t.Context())
	at.cmd.SetErr(said)
	*at.addr = defaultAddr
	return at, said
}

func TestHomeVariableSelectsOnlyARunningPeer(t *testing.T) {
	testkit.Slow(t)
	other := started(t)
	wantPeer := func(home, want string) *target {
		t.Helper()
		at, said := targetWithHomeVariable(t, home, other.api)
		for range 2 {
			client, err := at.dial()
			testkit.NoError(t, err)
			client.Close()
			saysSoOnce := strings.Count(said.String(), "using the peer at "+other.api) == 1
			if client.Addr() != want || saysSoOnce != (want == other.api) {
				t.Errorf("%s selects %s, and prints %q: want %s", home, client.Addr(), said, want)
			}
		}
		return at
	}

	addr, flags := loopback(t)
	n := &runningNode{home: filepath.Join(t.TempDir(), "bob"), api: addr}
	wantPeer(n.home, other.api)
	peer(t, "key", "new", "--home", n.home).Want(t, cli.ExitOK)
	wantPeer(n.home, other.api)
	inited(t, "--home", n.home, "--alone", "--api", addr)
	wantPeer(n.home, other.api)

	n.start(t, flags...)
	longRunning := wantPeer(n.home, addr)
	n.stop(t)
	if _, err := longRunning.dial(); err == nil {
		t.Error("a command has moved to another peer")
	}

	prune := ledgerPruneCommand()
	prune.SetContext(t.Context())
	testkit.NoError(t, prune.Flag("api").Value.Set(other.api)) // as its default
	if err := prune.RunE(prune, []string{"1000"}); cli.ExitCode(err) != cli.ExitUnreachable {
		t.Errorf("pruning a stopped peer gives %v", err)
	}

	release := testkit.Must(homelock.Hold(n.home))
	withoutAPI, _ := targetWithHomeVariable(t, n.home, other.api)
	if _, err := withoutAPI.dial(); err == nil {
		t.Error("another peer replaces one that runs without an API")
	}
	testkit.NoError(t, release())

	for _, lastAddr := range []string{addr, other.api} { // of a killed peer
		clitest.Write(t, "token\n"+lastAddr+"\n", n.home, homefile.Cookie)
		wantPeer(n.home, other.api)
	}

	failing := httptest.NewServer(http.NotFoundHandler())
	defer failing.Close()
	clitest.Write(t, "token\n"+failing.Listener.Addr().String()+"\n", n.home, homefile.Cookie)
	at, _ := targetWithHomeVariable(t, n.home, other.api)
	if _, err := at.dial(); err == nil {
		t.Error("another peer replaces one that listens, and fails")
	}
}

func TestHomeVariableYieldsToAnAddress(t *testing.T) {
	t.Setenv("GRAPEVINE_HOME", t.TempDir())
	for _, c := range []struct {
		addr, flags string
		want        bool
	}{
		{"", "", true},
		{"127.0.0.1:1", "", false},
		{"", "--peer 1", false},
	} {
		t.Setenv("GRAPEVINE_API", c.addr)
		at := targetFlags(new(cobra.Command))
		testkit.NoError(t, at.cmd.ParseFlags(strings.Fields(c.flags)))
		if at.prefersHome() != c.want {
			t.Errorf("want %+v", c)
		}
	}
}
