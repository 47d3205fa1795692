package main

import (
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// runningCommand is a command with an open standard input, whose output can be read while it runs.
type runningCommand struct {
	*exec.Cmd
	stdin    io.WriteCloser
	out, log testkit.Buffer
}

func runInBackground(t *testing.T, args ...string) *runningCommand {
	c := &runningCommand{Cmd: program.Command(t, args...)}
	c.Dir, c.Stdout, c.Stderr = t.TempDir(), &c.out, &c.log
	c.stdin = testkit.Must(c.StdinPipe())
	testkit.NoError(t, c.Start())
	return c
}

func (c *runningCommand) awaitText(t *testing.T, text string) {
	t.Helper()
	hasText := func() bool { return strings.Contains(c.out.String()+c.log.String(), text) }
	clitest.Eventually(t, hasText, "%v has not printed %s: %s%s", c.Args, text, &c.out, &c.log)
}

func TestPipeAndWatchOutlastARestart(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1)
	pipe := runInBackground(t, "tx", "submit", "-", "--dir", n.dir)
	txs := runInBackground(t, "tx", "watch", "--from", "1", "--count", "2", "--dir", n.dir)
	blocks := runInBackground(t, "block", "watch", "--from", "1", "--to", "2", "--txs", "full", "--dir", n.dir)
	all := []*runningCommand{pipe, txs, blocks}

	fmt.Fprintln(pipe.stdin, "one")
	pipe.awaitText(t, "accepted")
	txs.awaitText(t, `"one"`)
	blocks.awaitText(t, `"one"`)

	n.do(t, "kill", "0").Want(t, cli.ExitOK)
	fmt.Fprintln(pipe.stdin, "two")
	for _, c := range all {
		c.awaitText(t, "retrying")
	}
	n.do(t, "start", "0").Want(t, cli.ExitOK)

	pipe.stdin.Close()
	for _, c := range all {
		if err := c.Wait(); err != nil {
			t.Fatalf("%v: %v: %s", c.Args, err, &c.log)
		}
	}
	if !regexp.MustCompile(`^.*"one"\n.*"two"\n$`).MatchString(txs.out.String()) {
		t.Errorf("peer tx watch has printed %s", &txs.out)
	}
	wantTexts(t, blocks.out.String(), `"two"`)
}
