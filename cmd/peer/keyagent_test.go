package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/machine/sshagent"
	"grapevine/internal/test/testkit"
)

func TestHomeWithoutASecretIsMadeCheckedAndRestored(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	source, home, restored := filepath.Join(dir, "source"), filepath.Join(dir, "home"), filepath.Join(dir, "restored")
	inited(t, "--home", source)
	agent := moveKeyIntoAgent(t, source)
	public := filepath.Join(source, keyFile)

	peer(t, "init", "--home", home, "--key", public).Want(t, cli.ExitFailed, "is a public key", "key_agent")
	peer(t, "init", "--home", home, "--key-agent", agent.socket).Want(t, cli.ExitUsage, "is a private key")
	twoKeys := filepath.Join(dir, "two.pub")
	testkit.NoError(t, os.WriteFile(twoKeys, []byte(strings.Repeat(clitest.Read(t, public), 2)), 0o644))
	if r := peer(t, "init", "--home", home, "--key", twoKeys); r.Code == cli.ExitOK || strings.Contains(r.Err, "mode 0644") {
		t.Errorf("a file with two public keys gives the code %d, and %q", r.Code, r.Err)
	}
	peer(t, "key", "export", "--home", source, "--format", "pkcs8").Want(t, cli.ExitRefused, "no secret")
	inited(t, "--home", home, "--key", public, "--key-agent", agent.socket, "--api", "off", "--listen", "/ip4/127.0.0.1/udp/0/quic-v1")
	if out := peer(t, "check", "--home", home).Out; !strings.Contains(out, "it takes") {
		t.Errorf("the check has not tried the agent:\n%s", out)
	}

	testkit.NoError(t, agent.process.Process.Kill())
	clitest.Eventually(t, func() bool { return strings.Contains(peer(t, "check", "--home", home).Out, "no ssh-agent answers") }, "the check passes")
	peer(t, "backup", filepath.Join(dir, "backup"), "--home", home).Want(t, cli.ExitOK)
	peer(t, "restore", filepath.Join(dir, "backup"), "--home", restored).Want(t, cli.ExitOK)
	if got, want := clitest.Read(t, restored, keyFile), clitest.Read(t, public); got != want {
		t.Errorf("the restored key is %q, want %q", got, want)
	}
}

func TestFailedSignatureLeavesTheUnsentLinesInTheRejects(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1, "--max-tx-bytes", "512KiB")
	home := filepath.Join(t.TempDir(), "writer")
	inited(t, "--home", home)
	agent := moveKeyIntoAgent(t, home)

	unsent := "before\n" + strings.Repeat("x", sshagent.MaxMessage) + "\nafter\n"
	clitest.Write(t, strings.Repeat("sent\n", submitBatch)+unsent, home, "lines")
	submit := program.Command(t, "tx", "submit", "--file", filepath.Join(home, "lines"), "--rejects", filepath.Join(home, "rest"),
		"--dir", n.dir, "--key", filepath.Join(home, keyFile), "-o", "json")
	r := runWith(t, "SSH_AUTH_SOCK="+agent.socket, submit).Want(t, cli.ExitFailed, "signing line 1002", "signs at most")

	if rest := clitest.Read(t, home, "rest"); rest != unsent || !strings.Contains(r.Out, `"accepted":1000`) {
		t.Errorf("the rejects have %d bytes, want %d; the output ends with %q", len(rest), len(unsent), r.Out[max(0, len(r.Out)-200):])
	}
}

func TestWriterSignsThroughItsAgent(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1)
	home := filepath.Join(t.TempDir(), "writer")
	inited(t, "--home", home)
	agent := moveKeyIntoAgent(t, home)

	submit := []string{"tx", "submit", "hello", "--wait", "--timeout", hang.String(), "--dir", n.dir, "--key", filepath.Join(home, keyFile)}
	runWith(t, "SSH_AUTH_SOCK=", program.Command(t, submit...)).Want(t, cli.ExitFailed, "SSH_AUTH_SOCK is not set")
	runWith(t, "SSH_AUTH_SOCK="+agent.socket, program.Command(t, submit...)).Want(t, cli.ExitOK)
}

func TestPeerThatWaitsForItsAgentHoldsItsHomeAndIsAlive(t *testing.T) {
	testkit.Slow(t)
	addr, settings := loopback(t)
	n := &runningNode{home: filepath.Join(t.TempDir(), "alice"), api: addr}
	inited(t, append([]string{"--home", n.home, "--alone", "--fixed-rules"}, settings...)...)
	agent := moveKeyIntoAgent(t, n.home)
	testkit.NoError(t, agent.process.Process.Kill())
	awaitLife := func() {
		t.Helper()
		clitest.Eventually(t, func() bool { return peer(t, "health", "--api", addr).Code == cli.ExitOK }, "the waiting peer is not alive")
	}

	n.launch(t)
	awaitLife()
	if r := peer(t, "health", "--ready", "--api", addr); r.Code == cli.ExitOK || !strings.Contains(r.Out+r.Err, "waits for its key's agent") {
		t.Errorf("the readiness is %+v", r)
	}
	correction := []string{"init", "--home", n.home, "--fixed-rules", "--chain-id", "corrected"}
	peer(t, correction...).Want(t, cli.ExitRefused, "is running")
	peer(t, "restore", "--in-place", "--home", n.home).Want(t, cli.ExitRefused, "is running")
	peer(t, "start", "--home", n.home).Want(t, cli.ExitFailed, "held by another process")

	if code := n.stop(t); code != cli.ExitOK {
		t.Errorf("SIGTERM has ended the waiting peer with %d", code)
	}
	peer(t, correction...).Want(t, cli.ExitOK)

	n.launch(t)
	awaitLife()
	agent.start(t)
	n.until(t, "the peer runs the corrected network", func(ready bool, status string) bool { return ready && strings.Contains(status, "corrected") })
}

func TestMissingPublicKeyIsNotCreated(t *testing.T) {
	dir, d := t.TempDir(), newDesk(t)
	for _, command := range []string{"tx submit", "tx sign"} {
		peerIn(t, dir, command+" hello --key id_ed2551.pub --api "+d.addr).Want(t, cli.ExitNotFound, "id_ed2551.pub does not exist")
	}
	if files := testkit.Must(os.ReadDir(dir)); len(files) > 0 {
		t.Errorf("the commands have created %v", files)
	}
}

func TestHomeWithAnAgentAsksForThePublicKeyOfOneWithAPassphrase(t *testing.T) {
	dir := t.TempDir()
	clitest.Run(t, tool(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "a passphrase", "-a", "1", "-f", filepath.Join(dir, "id"))).Want(t, 0)

	peerIn(t, dir, "init --home home --key id").Want(t, cli.ExitFailed, "ssh-keygen -p")
	if r := peerIn(t, dir, "init --home home --key id --key-agent socket").Want(t, cli.ExitFailed, "such as id.pub"); strings.Contains(r.Err, "remove") {
		t.Errorf("it advises to remove the passphrase: %s", r.Err)
	}
	peerIn(t, dir, "init --home home --key id.pub --key-agent socket").Want(t, cli.ExitOK)
}

func TestLackOfDescriptorsIsNotBlamedOnTheAgent(t *testing.T) {
	if remedy := agentRemedy(fmt.Errorf("%w: dial", sshagent.ErrNoDescriptor)); strings.Contains(remedy, "agent") {
		t.Errorf("the remedy is %q", remedy)
	}
}
