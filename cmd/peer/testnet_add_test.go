package main

import (
	"context"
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

// beginAdd starts peer testnet add, and returns when the newcomer runs, with a function that interrupts the command.
func (n testnet) beginAdd(t *testing.T) (interrupt func() string) {
	before := len(testkit.Must(local.Open(n.dir)).Peers)
	add := program.Command(t, n.args("add", "--timeout", hang.String())...)
	said := &testkit.Buffer{}
	add.Stderr = said
	testkit.NoError(t, add.Start())

	clitest.Eventually(t, func() bool {
		peers := testkit.Must(local.Open(n.dir)).Peers
		return len(peers) > before && peers[before].Process.PID != 0
	}, "no peer was started: %s", said)

	return func() string {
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

func TestAddThatIsInterruptedEarlyLeavesNothingBehind(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1, "--latency", "1ms")
	before := n.files(t)

	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	if _, err := local.Add(interrupted, n.dir, 0, nil, hang); err == nil || err.Error() != "interrupted: no peer was added" {
		t.Errorf("the error is %v", err)
	}
	if after := n.files(t); after != before || len(testkit.Must(local.Open(n.dir)).Peers) != 1 {
		t.Errorf("the testnet had\n%s\nand has\n%s", before, after)
	}
}

func TestCommandsWorkWhileAddWaitsAndAnInterruptLeavesARunningPeer(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2, "--latency", "1ms")
	n.prints(t, "link 0 1 --latency 10s") // the newcomer never gets ready

	interrupt := n.beginAdd(t)
	isKilled := func() bool { return n.do(t, "kill", "1").Code == cli.ExitOK } // add saves the process just before it unlocks
	clitest.Eventually(t, isKilled, "kill is refused while add waits")
	if said := interrupt(); !strings.Contains(said, "peer 2 was added, and continues to join") {
		t.Errorf("the command says %q", said)
	}

	if isRunning := testkit.Must(testkit.Must(local.Open(n.dir)).Peers[2].Process.Running()); !isRunning {
		t.Error("the newcomer does not run")
	}
}
