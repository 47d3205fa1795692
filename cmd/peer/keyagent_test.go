package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// keyAgent is OpenSSH's agent with one peer's key.
type keyAgent struct {
	socket, secret string // the secret is in OpenSSH's form
	process        *exec.Cmd
}

// start starts the agent, and adds the key.
func (a *keyAgent) start(t *testing.T) {
	t.Helper()
	os.Remove(a.socket)
	process := tool(t, "ssh-agent", "-D", "-a", a.socket)
	testkit.NoError(t, process.Start())
	t.Cleanup(func() { process.Wait() })
	a.process = process

	clitest.Eventually(t, func() bool {
		add := tool(t, "ssh-add", "-")
		add.Stdin = strings.NewReader(a.secret)
		return runWith(t, "SSH_AUTH_SOCK="+a.socket, add).Code == 0
	}, "ssh-agent does not take the key")
}

// moveKeyIntoAgent follows the manual's procedure for the home of a stopped peer.
func moveKeyIntoAgent(t *testing.T, home string) *keyAgent {
	t.Helper()
	dir := testkit.Must(os.MkdirTemp("", "")) // the path of a socket must be short
	t.Cleanup(func() { os.RemoveAll(dir) })
	a := &keyAgent{socket: filepath.Join(dir, "s")}
	a.secret = peer(t, "key", "export", "--home", home, "--format", "openssh").Want(t, cli.ExitOK).Out
	a.start(t)

	clitest.Write(t, peer(t, "key", "export", "--home", home).Want(t, cli.ExitOK).Out, home, keyFile)
	clitest.Write(t, fmt.Sprintf("key_agent = %q\n", a.socket)+clitest.Read(t, home, configFile), home, configFile)
	return a
}

// checkNoSecret checks that no file in a directory has a key's secret, as bytes or in hexadecimal digits.
func checkNoSecret(t *testing.T, dir string, key sig.Key) {
	t.Helper()
	seed := key.Seed()
	testkit.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, seed[:]) || bytes.Contains(content, fmt.Appendf(nil, "%x", seed)) {
			t.Errorf("%s has the secret", path)
		}
		return err
	}))
}

func TestLargeOrderersWithKeysInAgentsOutlastTheirFailures(t *testing.T) {
	timeout := " --timeout=" + hang.String()
	n := newTestnet(t, 4, "--orderers", "4")
	n.prints(t, "down")
	peers := testkit.Must(local.Open(n.dir)).Peers
	var agents []*keyAgent
	var keys []sig.Key
	for _, p := range peers {
		keys = append(keys, testkit.Must(sig.LoadKey(filepath.Join(p.Home, keyFile))))
		agents = append(agents, moveKeyIntoAgent(t, p.Home))
	}
	n.prints(t, "up"+timeout)

	load := program.Command(t, n.args("load", "--rate", "50", "--duration", "1h")...)
	testkit.NoError(t, load.Start())
	goesOn := func(at int) {
		t.Helper()
		height := n.statusOf(t, at).Height
		clitest.Eventually(t, func() bool { return n.statusOf(t, at).Height > height+5 }, "the chain stands at height %d", height)
	}
	goesOn(0)

	for cause, fail := range map[string]func(*keyAgent){
		"i/o timeout":          func(a *keyAgent) { testkit.NoError(t, a.process.Process.Signal(syscall.SIGSTOP)) },
		"no ssh-agent answers": func(a *keyAgent) { testkit.NoError(t, a.process.Process.Kill()) },
		"failed to sign":       func(a *keyAgent) { runWith(t, "SSH_AUTH_SOCK="+a.socket, tool(t, "ssh-add", "-D")).Want(t, 0) },
	} {
		leader := n.leader(t)
		fail(agents[leader])
		clitest.Eventually(t, func() bool { return n.overview(t).Peers[leader].State == "down" }, "the peer outlives its agent")
		n.prints(t, fmt.Sprintf("logs %d --tail 1 --events", leader), "the key's agent does not sign", cause)
		goesOn(n.leader(t, leader))

		agents[leader].process.Process.Kill()
		agents[leader].start(t)
		n.prints(t, fmt.Sprint("start ", leader, timeout))
	}

	testkit.NoError(t, load.Process.Signal(os.Interrupt))
	load.Wait()
	n.prints(t, "check --acknowledged"+timeout, "exactly once:  yes")

	backup := filepath.Join(t.TempDir(), "backup")
	peer(t, "backup", backup, "--home", peers[0].Home).Want(t, cli.ExitOK)
	n.prints(t, "down")
	checkNoSecret(t, backup, keys[0])
	for i, p := range peers {
		checkNoSecret(t, p.Home, keys[i])
	}
}

func TestHomeWithoutASecretIsMadeCheckedAndRestored(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	source, home, restored := filepath.Join(dir, "source"), filepath.Join(dir, "home"), filepath.Join(dir, "restored")
	inited(t, "--home", source)
	agent := moveKeyIntoAgent(t, source)
	public := filepath.Join(source, keyFile)

	peer(t, "init", "--home", home, "--key", public).Want(t, cli.ExitFailed, "is a public key", "key_agent")
	peer(t, "init", "--home", home, "--key-agent", agent.socket).Want(t, cli.ExitUsage, "is a private key")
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
