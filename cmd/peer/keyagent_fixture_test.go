package main

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

var softHSM = flag.String("softhsm", "", "the PKCS #11 `library` of SoftHSM, in which the agents then keep their keys; it takes OpenSSH 10.1 or later")

// keyAgent is OpenSSH's agent with one peer's key.
type keyAgent struct {
	dir, socket string
	secret      string // in OpenSSH's form; empty: the key is in SoftHSM
	process     *exec.Cmd
}

// moveKeyIntoAgent follows the manual's procedure for the home of a stopped peer.
func moveKeyIntoAgent(t *testing.T, home string) *keyAgent {
	t.Helper()
	dir := testkit.Must(os.MkdirTemp("", "")) // the path of a socket must be short
	t.Cleanup(func() { os.RemoveAll(dir) })
	a := &keyAgent{dir: dir, socket: filepath.Join(dir, "s")}
	if *softHSM == "" {
		a.secret = peer(t, "key", "export", "--home", home, "--format", "openssh").Want(t, cli.ExitOK).Out
	} else {
		a.importIntoHSM(t, peer(t, "key", "export", "--home", home, "--format", "pkcs8").Want(t, cli.ExitOK).Out)
	}
	a.start(t)

	clitest.Write(t, peer(t, "key", "export", "--home", home).Want(t, cli.ExitOK).Out, home, keyFile)
	clitest.Write(t, fmt.Sprintf("key_agent = %q\n", a.socket)+clitest.Read(t, home, configFile), home, configFile)
	return a
}

// command returns a command of OpenSSH or SoftHSM that works on this agent and its token.
func (a *keyAgent) command(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := tool(t, name, args...)
	cmd.Env = append(os.Environ(), "SSH_AUTH_SOCK="+a.socket, "SOFTHSM2_CONF="+filepath.Join(a.dir, "softhsm.conf"),
		"SSH_ASKPASS="+filepath.Join(a.dir, "pin"), "SSH_ASKPASS_REQUIRE=force")
	return cmd
}

// importIntoHSM makes a token with a key in PKCS #8, and a program that tells ssh-add the token's PIN.
func (a *keyAgent) importIntoHSM(t *testing.T, key string) {
	t.Helper()
	const pin = "1234"
	clitest.Write(t, "directories.tokendir = "+a.dir+"\n", a.dir, "softhsm.conf")
	testkit.NoError(t, os.WriteFile(filepath.Join(a.dir, "pin"), []byte("#!/bin/sh\necho "+pin+"\n"), 0o700))
	clitest.Run(t, a.command(t, "softhsm2-util", "--init-token", "--free", "--label", "peer", "--pin", pin, "--so-pin", pin)).Want(t, 0)

	file := filepath.Join(a.dir, "key.pem")
	testkit.NoError(t, os.WriteFile(file, []byte(key), 0o600))
	clitest.Run(t, a.command(t, "softhsm2-util", "--import", file, "--token", "peer", "--label", "key", "--id", "01", "--pin", pin)).Want(t, 0)
	testkit.NoError(t, os.Remove(file))
}

// start starts the agent, and adds the key.
func (a *keyAgent) start(t *testing.T) {
	t.Helper()
	os.Remove(a.socket)
	process := a.command(t, "ssh-agent", "-D", "-a", a.socket)
	testkit.NoError(t, process.Start())
	t.Cleanup(func() { process.Wait() })
	a.process = process

	const hasNoKeys = 1 // the exit code of ssh-add -l
	clitest.Eventually(t, func() bool { return clitest.Run(t, a.command(t, "ssh-add", "-l")).Code == hasNoKeys }, "ssh-agent does not answer")

	add := a.command(t, "ssh-add", "-s", *softHSM)
	if a.secret != "" {
		add = a.command(t, "ssh-add", "-")
		add.Stdin = strings.NewReader(a.secret)
	}
	clitest.Run(t, add).Want(t, 0)
}

// killHSMHelper kills the child process through which the agent reaches its HSM. The agent then still lists the key.
func (a *keyAgent) killHSMHelper(t *testing.T) {
	t.Helper()
	children := clitest.Read(t, fmt.Sprintf("/proc/%d/task/%[1]d/children", a.process.Process.Pid))
	testkit.NoError(t, syscall.Kill(testkit.Must(strconv.Atoi(strings.TrimSpace(children))), syscall.SIGKILL))
}

// slowDown replaces the agent by another one, behind a relay that delays each signature.
func (a *keyAgent) slowDown(t *testing.T, delay time.Duration) {
	t.Helper()
	behind, front := *a, a.socket+".front"
	behind.socket += ".behind"
	behind.start(t)

	listener := testkit.Must(net.Listen("unix", front))
	t.Cleanup(func() { listener.Close() })
	testkit.NoError(t, os.Rename(front, a.socket))
	testkit.NoError(t, a.process.Process.Kill()) // ends the peer's connection
	a.process = behind.process

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go relayToSocket(conn, behind.socket, delay)
		}
	}()
}

// relayToSocket joins a connection to an agent's socket, until the client closes it. It delays each request.
func relayToSocket(client net.Conn, socket string, delay time.Duration) {
	defer client.Close()
	server, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer server.Close()

	go io.Copy(client, server)
	for {
		var size uint32
		if binary.Read(client, binary.BigEndian, &size) != nil {
			return
		}
		time.Sleep(delay)
		binary.Write(server, binary.BigEndian, size)
		io.CopyN(server, client, int64(size))
	}
}
