package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// spellNode is busy whenever it gets a payload that begins with "busy", and commits all others at once.
type spellNode struct {
	fullNode

	mu        sync.Mutex
	committed []string // guarded by mu
}

// startSpellNode returns a node and its address.
func startSpellNode(t *testing.T) (*spellNode, string) {
	node := &spellNode{}
	_, handler := apipbconnect.NewNodeHandler(node)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return node, server.URL
}

func (n *spellNode) SubmitTxs(_ context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	res := &apipb.SubmitTxsResponse{}
	for _, raw := range req.Msg.Txs {
		payload := string(testkit.Must(block.DecodeTx(raw)).Payload)
		if strings.HasPrefix(payload, "busy") {
			res.Verdicts = append(res.Verdicts, busyVerdict)
			continue
		}
		n.committed = append(n.committed, payload)
		res.Verdicts = append(res.Verdicts, &apipb.TxVerdict{Status: api.StatusCommitted, Height: 1})
	}
	return connect.NewResponse(res), nil
}

func (n *spellNode) wantCommitted(t *testing.T, want ...string) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.committed, want) {
		t.Errorf("the node has committed %.20q: want %q", n.committed, want)
	}
}

// wantCounts checks the JSON output of peer tx submit.
func wantCounts(t *testing.T, out, want string) {
	t.Helper()
	var res struct {
		Accepted, Refused, Unsent int
		Txs                       []struct{}
	}
	testkit.NoError(t, json.Unmarshal([]byte(out), &res))

	got := fmt.Sprintf("%d accepted, %d refused, %d unsent, %d txs", res.Accepted, res.Refused, res.Unsent, len(res.Txs))
	if got != want {
		t.Errorf("the JSON has %s: want %s", got, want)
	}
}

// submitFromPipe starts a command that gives up at the first refusal, and waits until it has submitted the line "first" of its open pipe.
func submitFromPipe(t *testing.T, addr string, flags ...string) *runningCommand {
	c := runInBackground(t, append([]string{"tx", "submit", "-", "--api", addr, "--timeout", "0s", "-o", "json"}, flags...)...)
	fmt.Fprintln(c.stdin, "first")
	c.awaitText(t, `"line":1}`)
	return c
}

func (c *runningCommand) wantExit(t *testing.T, want int) {
	t.Helper()
	c.Wait()
	if c.ProcessState.ExitCode() != want {
		t.Errorf("the command has ended with %v: want the exit code %d: %s", c.ProcessState, want, &c.log)
	}
}

func TestOpenPipeWithRejectsResumesAfterABusySpell(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		flags []string
		lines int // of the spell
		size  int // that each has at least
	}{
		"one line":         {nil, 1, 0},
		"with --wait":      {[]string{"--wait"}, 1, 0},
		"several batches":  {nil, 2*submitBatch + 1, 0},
		"several requests": {nil, 40, 60_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node, addr := startSpellNode(t)
			pipe := submitFromPipe(t, addr, append(c.flags, "--rejects", "rest")...)

			spell := strings.Repeat("busy"+strings.Repeat("x", c.size)+"\n", c.lines)
			fmt.Fprintln(pipe.stdin, spell+"behind the spell")
			pipe.awaitText(t, fmt.Sprintf(`"line":%d}`, 1+c.lines))
			fmt.Fprintln(pipe.stdin, "later")
			pipe.stdin.Close()

			pipe.wantExit(t, cli.ExitRefused)
			node.wantCommitted(t, "first", "behind the spell", "later")
			wantCounts(t, pipe.out.String(), fmt.Sprintf("3 accepted, %d refused, 0 unsent, %d txs", c.lines, 3+c.lines))
			if rest := clitest.Read(t, pipe.Dir, "rest"); rest != spell {
				t.Errorf("the rejects have %d bytes, and end in %q: want the %d of the spell", len(rest), rest[max(0, len(rest)-30):], len(spell))
			}
		})
	}
}

func TestInterruptedPipeKeepsTheLinesOfABusySpell(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	node, addr := startSpellNode(t)
	pipe := submitFromPipe(t, addr, "--rejects", "rest")

	fmt.Fprintln(pipe.stdin, "busy")
	pipe.awaitText(t, `"line":2}`)
	fmt.Fprintln(pipe.stdin, "later")
	pipe.awaitText(t, `"line":3}`)
	testkit.NoError(t, pipe.Process.Signal(syscall.SIGINT))

	if pipe.Wait() == nil {
		t.Error("the command has succeeded")
	}
	node.wantCommitted(t, "first", "later")
	wantCounts(t, pipe.out.String(), "2 accepted, 1 refused, 0 unsent, 3 txs")
	if rest := clitest.Read(t, pipe.Dir, "rest"); rest != "busy\n" {
		t.Errorf("the rejects are %q", rest)
	}
}

// No file would keep the lines of the spell, so the command ends, although its input stays open.
func TestOpenPipeWithoutRejectsEndsAtABusySpell(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	node, addr := startSpellNode(t)
	pipe := submitFromPipe(t, addr)

	fmt.Fprintln(pipe.stdin, "busy")

	pipe.wantExit(t, cli.ExitRefused)
	wantTexts(t, pipe.log.String(), "continue at line 2")
	node.wantCommitted(t, "first")
}

func TestFileStopsAtABusySpellAndCountsAllItsLines(t *testing.T) {
	dir := t.TempDir()
	rest := strings.Repeat("busy\n", submitBatch+1) + "later\n"
	clitest.Write(t, "first\n"+rest, dir, "lines")
	node, addr := startSpellNode(t)
	command := "tx submit --file lines --rejects rest --timeout 0s --api " + addr

	r := peerIn(t, dir, command+" -o json").Want(t, cli.ExitRefused, "continue at line 2\n")
	node.wantCommitted(t, "first")
	wantCounts(t, r.Out, "1 accepted, 1002 refused, 3 unsent, 1000 txs")
	if got := clitest.Read(t, dir, "rest"); got != rest {
		t.Errorf("the rejects have %d bytes: want %d", len(got), len(rest))
	}

	wantTexts(t, peerIn(t, dir, command).Out, "1 accepted, 0 known already, 1002 refused; 3 not sent\n")
}

// These lines are no refusals, since the node was not busy.
func TestJSONCountsTheLinesThatAFailureLeavesUnsent(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	_, addr := startSpellNode(t)
	pipe := submitFromPipe(t, addr, "--rejects", "rest")

	fmt.Fprint(pipe.stdin, "Zo\xeb\nlast\n")
	pipe.stdin.Close()

	pipe.wantExit(t, cli.ExitUsage)
	wantCounts(t, pipe.out.String(), "1 accepted, 0 refused, 2 unsent, 1 txs")
}
