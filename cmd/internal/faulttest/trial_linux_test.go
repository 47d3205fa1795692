package faulttest

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"grapevine/api"
	"grapevine/block"
)

// The outcomes of a trial that has passed.
const (
	missed  = "the call was not made"
	wentOn  = "went on"
	stopped = "stopped with the cause"
	killed  = "was killed"
	refused = "stopped, and its ledger is refused by name"
)

// droppedTable is the cause that a peer gives where Badger has discarded the system's error.
const droppedTable = "could not write all its tables"

var (
	stackDump   = regexp.MustCompile(`(?m)^goroutine \d+ |\\ngoroutine \d+ `)
	damageClaim = regexp.MustCompile(`is damaged|move (it|the \w+) away`)
)

func (p *process) hasLogged(text string) bool { return strings.Contains(p.log.String(), text) }

func (n *network) tracer(t *testing.T, in injection) tracer {
	return tracer{injection: in, dir: n.dir, output: filepath.Join(t.TempDir(), "trace")}
}

// record returns the calls of a phase.
func (ph phase) record(t *testing.T, n *network) map[site]int {
	tr := n.tracer(t, injection{})
	if ph.command != nil {
		ph.runCommand(t, n, tr)
	} else {
		ph.run(t, n, tr)
	}
	return tr.calls()
}

func (ph phase) runCommand(t *testing.T, n *network, tr tracer) *process {
	if ph.needsPeer {
		n.start(t)
		n.commit(t, 5)
	}
	p := n.launch(t, tr.prefix(), ph.command(n)...)
	p.wait(t)
	return p
}

// try runs a phase with an injection, checks the result, and returns the outcome.
func (ph phase) try(t *testing.T, n *network, in injection) string {
	if ph.command != nil {
		return ph.tryCommand(t, n, n.tracer(t, in))
	}

	tr := n.tracer(t, in)
	ph.run(t, n, tr)
	n.commit(t, 5)
	if ph.name != "stop" && n.peer.hasExited() && n.peer.wait(t) == 0 {
		t.Fatal("the peer has exited by itself, with the code 0")
	}
	n.peer.end(t, syscall.SIGTERM)
	outcome := judgeExit(t, n.peer, tr)
	if outcome == missed {
		return missed
	}

	if verify := n.launch(t, nil, "ledger", "verify", "--home", n.path("home")); verify.wait(t) != 0 {
		if outcome != stopped || n.peer.hasLogged(droppedTable) {
			t.Fatalf("the peer %s, and its home is damaged: %s", outcome, lastLine(verify))
		}
		checkRefusal(t, n)
		return refused
	}
	if damageClaim.MatchString(n.peer.log.String()) {
		t.Fatalf("the peer calls an intact file damaged: %s", lastLine(n.peer))
	}
	checkRestart(t, n)
	return outcome
}

func (ph phase) tryCommand(t *testing.T, n *network, tr tracer) string {
	p := ph.runCommand(t, n, tr)
	outcome := judgeExit(t, p, tr)
	if damageClaim.MatchString(p.log.String()) {
		t.Fatalf("the command calls an intact file damaged: %s", lastLine(p))
	}

	if outcome == stopped || outcome == killed {
		again := n.launch(t, nil, ph.command(n)...)
		wasComplete := again.wait(t) != 0 && ph.name == "restore" && again.hasLogged("already belongs to a peer")
		if again.wait(t) != 0 && !wasComplete {
			t.Fatalf("the command %s, and cannot be repeated: %s", outcome, lastLine(again))
		}
	}
	n.mustRun(t, ph.verify(n)...)
	return outcome
}

// judgeExit checks how a traced process has ended.
func judgeExit(t *testing.T, p *process, tr tracer) (outcome string) {
	t.Helper()
	code := p.wait(t)
	switch {
	case stackDump.MatchString(p.log.String()):
		t.Fatal("the process has dumped its stack")
	case tr.fault == kill && code == -1:
		return killed
	case code == 0 && !tr.hasInjected():
		return missed
	case code == 0:
		return wentOn
	}

	if !p.hasLogged(errnos[tr.fault].Error()) && !p.hasLogged(droppedTable) {
		t.Fatalf("the process exits with %d, and without the cause: %s", code, lastLine(p))
	}
	return stopped
}

func lastLine(p *process) string {
	text := strings.TrimSpace(p.log.String())
	return text[strings.LastIndex(text, "\n")+1:]
}

// checkRefusal checks that a peer with a damaged home does not start.
func checkRefusal(t *testing.T, n *network) {
	t.Helper()
	n.start(t)
	if !n.peer.hasExited() || !strings.Contains(lastLine(n.peer), n.path("home")) {
		t.Fatalf("the damaged home is not refused by name: %s", lastLine(n.peer))
	}
	t.Log(lastLine(n.peer))
}

// checkRestart checks that the peer starts and commits, and has each acknowledged transaction once.
func checkRestart(t *testing.T, n *network) {
	t.Helper()
	n.start(t)
	n.commit(t, 1)
	n.await(t, "each acknowledged transaction is committed once", n.checkAcknowledged)
	if n.peer.hasExited() {
		t.Fatalf("the peer does not run again: %s", lastLine(n.peer))
	}

	n.await(t, "the peer answers repeated transactions", func(ctx context.Context, c *api.Client) error {
		verdicts, err := c.Submit(ctx, n.someAcknowledged()...)
		for _, v := range verdicts {
			if v.Status != api.StatusCommitted {
				t.Fatalf("the repeated transaction %s is %s %s", v.Id, v.Status, v.Reason)
			}
		}
		return err
	})
	if code := n.peer.end(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("the restarted peer exits with %d: %s", code, lastLine(n.peer))
	}
	n.mustRun(t, "ledger", "verify", "--home", n.path("home"))
}

// checkAcknowledged returns an error unless each acknowledged transaction is in one block. For pruned blocks it asks the index.
func (n *network) checkAcknowledged(ctx context.Context, c *api.Client) error {
	counts, base, err := committedIDs(ctx, c)
	if err != nil {
		return err
	}

	for id, tx := range n.acknowledged {
		if base > 1 {
			found, err := c.Tx(ctx, tx.ID())
			if err == nil && found.Status == api.StatusCommitted && found.Height < base {
				counts[id]++
			}
		}
		if counts[id] != 1 {
			return fmt.Errorf("%s is in %d blocks", id, counts[id])
		}
	}
	return nil
}

// someAcknowledged returns as many of the acknowledged transactions as fit a block.
func (n *network) someAcknowledged() (txs []*block.Tx) {
	for _, tx := range n.acknowledged {
		if len(txs) < blockTxs {
			txs = append(txs, tx)
		}
	}
	return txs
}
