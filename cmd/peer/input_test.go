package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

// withOpenPipe starts the program with a standard input that stays open.
func withOpenPipe(t *testing.T, args ...string) (cmd *exec.Cmd, stdin io.WriteCloser, wait func() clitest.Result) {
	cmd = program.Command(t, args...)
	cmd.Dir = t.TempDir()
	stdin = testkit.Must(cmd.StdinPipe())
	return cmd, stdin, clitest.Start(t, cmd)
}

func (d *desk) awaitTaken(t *testing.T, count int) {
	t.Helper()
	clitest.Eventually(t, func() bool { return len(d.taken()) == count }, "the node has not got %d payloads", count)
}

func TestOpenPipeIsSubmittedAsItArrives(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, command := range []string{"tx", "testnet"} {
		d := newDesk(t)
		at := "--api=" + d.addr
		if command == "testnet" {
			dir := t.TempDir()
			clitest.Write(t, fmt.Sprintf(`{"version": 1, "peers": [{"api": %q}]}`, d.addr), dir, "testnet.json")
			at = "--dir=" + dir
		}
		_, stdin, wait := withOpenPipe(t, command, "submit", "-", at, "-o", "json")
		fmt.Fprint(stdin, "one\n\nod")
		d.awaitTaken(t, 1)
		fmt.Fprint(stdin, "d\nlast")
		d.awaitTaken(t, 2)
		stdin.Close()

		r := wait().Want(t, cli.ExitRefused, "line 3")
		var res submitResult
		testkit.NoError(t, json.Unmarshal([]byte(r.Out), &res))
		if res.Accepted != 2 || res.Refused != 1 || !slices.Equal(d.taken(), []string{"one", "odd", "last"}) {
			t.Errorf("peer %s submit has sent %q, and printed %s", command, d.taken(), r.Out)
		}
	}
}

// A valid line that arrives together with the invalid one is not sent either.
func TestFailedPipeNamesTheLinesThatWereSent(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	d := newDesk(t)
	_, stdin, wait := withOpenPipe(t, "tx", "submit", "-", "--api", d.addr)
	fmt.Fprint(stdin, "one\n")
	d.awaitTaken(t, 1)
	fmt.Fprint(stdin, "two\nZo\xeb\n")

	wait().Want(t, cli.ExitUsage, "line 3", "only line 1 of the standard input was sent")
	if !slices.Equal(d.taken(), []string{"one"}) {
		t.Errorf("the node has got %q", d.taken())
	}
}

func TestRejectsGetTheRestOfAFailedPipe(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	d := newDesk(t)
	cmd, stdin, wait := withOpenPipe(t, "tx", "submit", "-", "--api", d.addr, "--rejects", "rest")
	fmt.Fprint(stdin, "odd\none\n")
	d.awaitTaken(t, 2)
	fmt.Fprint(stdin, "Zo\xeb\nlast\n")
	stdin.Close()

	wait().Want(t, cli.ExitUsage, "line 3", "only lines 1 to 2 of the standard input were sent")
	if rest := clitest.Read(t, cmd.Dir, "rest"); rest != "odd\nZo\xeb\nlast\n" {
		t.Errorf("the rejects are %q", rest)
	}
}

func TestWaitForInputIsStatedAndEndsAtASignal(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	d := newDesk(t)
	for _, command := range []string{"tx submit -", "tx submit - --binary", "tx sign -", "query -", "event send name -"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			cmd := program.Command(t, strings.Fields(command+" --api "+d.addr)...)
			said := &testkit.Buffer{}
			cmd.Dir, cmd.Stderr = t.TempDir(), said
			testkit.Must(cmd.StdinPipe())
			testkit.NoError(t, cmd.Start())
			clitest.Eventually(t, func() bool { return strings.Contains(said.String(), "the standard input") }, "it says %s", said)

			testkit.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
			if cmd.Wait() == nil || !strings.Contains(said.String(), "interrupted") {
				t.Errorf("it has ended with %v: %s", cmd.ProcessState, said)
			}
		})
	}
}

func TestRepeatedPayloadFilesAddUp(t *testing.T) {
	dir := t.TempDir()
	d := newDesk(t)
	clitest.Write(t, "one\nodd", dir, "a")
	clitest.Write(t, "odder\n", dir, "b")
	command := "tx submit --api " + d.addr + " --file a --file "

	peerIn(t, dir, command+"missing").Want(t, cli.ExitNotFound)
	peerIn(t, dir, command+"b").Want(t, cli.ExitRefused, "line 2 of a; line 1 of b")
	if !slices.Equal(d.taken(), []string{"one", "odd", "odder"}) {
		t.Errorf("the node has got %q", d.taken())
	}
}

func TestSignedOutputIsSubmittedAsItIs(t *testing.T) {
	testkit.Slow(t)
	for _, encoding := range []string{"", "--encoding hex", "--encoding raw", "-o json"} {
		dir := t.TempDir()
		d := newDesk(t)
		run := func(line string) clitest.Result { return peerIn(t, dir, line+" --api "+d.addr) }
		clitest.Write(t, "one\nodd\n", dir, "payloads")
		clitest.Write(t, run("tx sign --file payloads --key cold.key "+encoding).Want(t, cli.ExitOK).Out, dir, "signed")

		run("tx submit --signed --file payloads").Want(t, cli.ExitUsage, "line 1", "leave --signed out")
		run("tx submit --signed --file signed --wait --rejects rest").Want(t, cli.ExitRefused, "1 of 2")
		run("tx submit --signed --file rest").Want(t, cli.ExitRefused, "1 of 1")
		if !slices.Equal(d.taken(), []string{"one", "odd", "odd"}) || homefile.Exists(dir, "client.key") {
			t.Errorf("%s: the node has got %q, or a key was created", encoding, d.taken())
		}

		wantTexts(t, run("tx submit --file signed").Err, "--signed")
		run("tx sign --file signed --binary").Want(t, cli.ExitOK, "signed again")
	}
}

func TestFileNameAsPayloadGetsAWarning(t *testing.T) {
	dir := t.TempDir()
	d := newDesk(t)
	clitest.Write(t, "one\n", dir, "orders.txt")

	peerIn(t, dir, "tx submit orders.txt --api "+d.addr).Want(t, cli.ExitOK, "--file")
	r := peerIn(t, dir, "tx submit other.txt --api "+d.addr).Want(t, cli.ExitOK)
	if strings.Contains(r.Err, "--file") || !slices.Equal(d.taken(), []string{"orders.txt", "other.txt"}) {
		t.Errorf("the node has got %q, and the second command says %s", d.taken(), r.Err)
	}
}

func TestRefusalsOfTheApplicationAreEscaped(t *testing.T) {
	dir := t.TempDir()
	d := newDesk(t)
	clitest.Write(t, "odd:\x1b[2J\n", dir, "lines")
	clitest.Write(t, fmt.Sprintf(`{"version": 1, "peers": [{"api": %q}]}`, d.addr), dir, "testnet.json")

	for _, line := range []string{"tx submit --file lines --api " + d.addr, "testnet submit lines --dir ."} {
		r := peerIn(t, dir, line).Want(t, cli.ExitRefused)
		wantTexts(t, r.Out+r.Err, `odd:\x1b[2J\nforged`)
	}
}

func TestRepeatedSignedTransactionIsKnownAlready(t *testing.T) {
	testkit.Slow(t)
	n := newClientNetwork(t)
	signed := peer(t, "tx", "sign", "a=1", "--key", n.keyFile, "--api", n.api).Want(t, cli.ExitOK).Out
	for _, want := range []string{"1 accepted, 0 known", "0 accepted, 1 known"} {
		r := peer(t, "tx", "submit", strings.TrimSpace(signed), "--signed", "--wait", "--api", n.api).Want(t, cli.ExitOK)
		wantTexts(t, r.Out, want)
	}
}
