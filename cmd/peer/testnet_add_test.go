package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// beginAdd starts peer testnet add, and returns with the newcomer's process, and with a function that interrupts the command.
func (n testnet) beginAdd(t *testing.T) (pid int, interrupt func() string) {
	before := len(testkit.Must(local.Open(n.dir)).Peers)
	add := program.Command(t, n.args("add", "--timeout", hang.String())...)
	said := &testkit.Buffer{}
	add.Stderr = said
	testkit.NoError(t, add.Start())

	clitest.Eventually(t, func() bool {
		peers := testkit.Must(local.Open(n.dir)).Peers
		pid = peers[len(peers)-1].Process.PID
		return len(peers) > before && pid != 0
	}, "no peer was started: %s", said)

	return pid, func() string {
		testkit.NoError(t, add.Process.Signal(os.Interrupt))
		if _, hasFailed := add.Wait().(*exec.ExitError); !hasFailed {
			t.Fatalf("the interrupted command has succeeded: %s", said)
		}
		return said.String()
	}
}

// files returns the names in the testnet's directory and in that of its links, and the logged actions.
func (n testnet) files(t *testing.T) string {
	names := testkit.Must(dirglob.Match(n.dir, "*"))
	names = append(names, testkit.Must(dirglob.Match(filepath.Join(n.dir, "testnet-links"), "*"))...)
	return strings.Join(names, "\n") + "\n" + string(testkit.Must(os.ReadFile(filepath.Join(n.dir, "testnet-actions.log"))))
}

func TestInterruptedAddLeavesNothingBehind(t *testing.T) {
	testkit.Slow(t)
	timeout := " --timeout=" + hang.String()
	n := newTestnet(t, 1, "--latency", "1ms")
	n.prints(t, "link --latency 10s") // the newcomer never gets ready
	before := n.files(t)

	pid, interrupt := n.beginAdd(t)
	if said := interrupt(); said != "peer testnet add: interrupted: no peer was added\n" {
		t.Errorf("the command says %q", said)
	}
	clitest.CheckExited(t, []int{pid})
	if after := n.files(t); after != before {
		t.Errorf("the testnet had\n%s\nand has\n%s", before, after)
	}

	n.prints(t, "heal")
	n.prints(t, "down")
	n.prints(t, "up"+timeout, "1 peer is up")
	n.submitTo(t, 0, "the orderer is alone again")
	n.prints(t, "add"+timeout, "peer 1 was added")
}

func TestCommandsWorkWhileAddWaitsAndItsPeerThenStays(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2, "--latency", "1ms")
	n.prints(t, "link 0 1 --latency 10s")

	_, interrupt := n.beginAdd(t)
	isKilled := func() bool { return n.do(t, "kill", "1").Code == cli.ExitOK } // add saves the process just before it unlocks
	clitest.Eventually(t, isKilled, "kill is refused while add waits")
	if said := interrupt(); !strings.Contains(said, "peer 2 stays in the testnet") {
		t.Errorf("the command says %q", said)
	}
}
