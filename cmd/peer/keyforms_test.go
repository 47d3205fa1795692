package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// tool returns the command of a program of OpenSSL or OpenSSH. It skips the test if the program is not installed.
func tool(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		t.Skipf("%s is not installed", name)
	}
	return exec.CommandContext(t.Context(), name, args...)
}

func keyShown(t *testing.T, args ...string) (k keyResult) {
	t.Helper()
	r := peer(t, append([]string{"key", "show", "-o", "json"}, args...)...).Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &k); err != nil {
		t.Fatal(err)
	}
	return k
}

// startAgent starts an ssh-agent, and returns the variable that names it.
func startAgent(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	agent := tool(t, "ssh-agent", "-D", "-a", socket)
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { agent.Wait() })
	variable := "SSH_AUTH_SOCK=" + socket
	clitest.Eventually(t, func() bool { return runWith(t, variable, tool(t, "ssh-add", "-l")).Code == 1 }, "ssh-agent does not answer")
	return variable
}

func runWith(t *testing.T, variable string, cmd *exec.Cmd) clitest.Result {
	t.Helper()
	cmd.Env = append(cmd.Environ(), variable)
	return clitest.Run(t, cmd)
}

func TestKeysOfOpenSSLAndOpenSSH(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	pem, ssh := filepath.Join(dir, "client.pem"), filepath.Join(dir, "id_ed25519")
	clitest.Run(t, tool(t, "openssl", "genpkey", "-algorithm", "ed25519", "-out", pem)).Want(t, 0)
	clitest.Run(t, tool(t, "openssl", "pkey", "-in", pem, "-pubout", "-out", pem+".pub")).Want(t, 0)
	clitest.Run(t, tool(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "at work, #2", "-f", ssh)).Want(t, 0)
	client, administrator := keyShown(t, "--file", pem), keyShown(t, "--file", ssh)
	if k := keyShown(t, "--file", pem+".pub"); k.PeerID != client.PeerID || keyShown(t, client.Hex).PeerID != client.PeerID {
		t.Errorf("the public key is %+v, and the private key %+v", k, client)
	}
	if r := peer(t, "key", "show", client.PeerID).Want(t, cli.ExitOK); r.Out != client.PeerID+"\n" || r.Err != client.Hex+"\n" {
		t.Errorf("peer key show prints %q and %q, want the peer ID and the digits of %+v", r.Out, r.Err, client)
	}

	n := started(t, "--administrator", clitest.Read(t, ssh+".pub"), "--admit", client.Hex)
	if got := administrators(t, n.home).Keys; !slices.Equal(got, []string{administrator.PeerID}) {
		t.Errorf("the administrators are %v, want %s", got, administrator.PeerID)
	}
	for _, k := range []keyResult{client, administrator} {
		peer(t, "tx", "submit", "hello", "--wait", "--api", n.api, "--key", k.File).Want(t, cli.ExitOK)
	}
	if out := peer(t, "block", "get", "1", "--txs", "full", "-o", "json", "--api", n.api).Want(t, cli.ExitOK).Out; !strings.Contains(out, client.Hex) {
		t.Errorf("block 1 lacks the sender %s: %s", client.Hex, out)
	}
	peer(t, "tx", "submit", "hello", "--api", n.api, "--key", pem+".pub").Want(t, cli.ExitFailed, "public key")

	agent := startAgent(t)
	propose := func(args ...string) clitest.Result {
		return runWith(t, agent, program.Command(t, append([]string{"chain", "propose", "--submit", "--api", n.api}, args...)...))
	}
	propose("--exclude", client.Hex, "--key", ssh+".pub").Want(t, cli.ExitRefused, "ssh-add")
	runWith(t, agent, tool(t, "ssh-add", ssh)).Want(t, 0)
	clitest.Run(t, tool(t, "ssh-keygen", "-q", "-p", "-P", "", "-N", "a passphrase", "-a", "1", "-f", ssh)).Want(t, 0)
	propose("--exclude", client.Hex, "--key", ssh+".pub").Want(t, cli.ExitOK)
	propose("--readmit-file", pem+".pub", "--key", ssh).Want(t, cli.ExitOK)
	propose("--exclude-file", filepath.Join(n.home, keyFile), "--key", ssh).Want(t, cli.ExitUsage, "private key")
}
