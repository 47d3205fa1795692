package statetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/app/transfer"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

func TestLargeApplicationInMemoryPrunesAndRestarts(t *testing.T) {
	n := newPrunedNetwork(t, setup{orderers: 1, members: 1, inMemory: true})
	for _, p := range n.peers {
		p.resetApp()
	}
	n.wantValueEverywhere("k", "right")
	n.peers[1].wantWorking()
}

func TestLargeNewcomerJoinsAPrunedNetwork(t *testing.T) {
	p := newPrunedNetwork(t, setup{orderers: 4}).newPeer()
	p.join()
	p.wantWorking()
	p.snapshot()
	p.wantText(p.do("status", "--api", p.client.Addr()), p.awaitReady().App.Snapshots.Manifest)
}

func TestLargeLostApplicationIsRestored(t *testing.T) {
	p := newPrunedNetwork(t, setup{orderers: 1, members: 1}).peers[1]
	p.resetApp()
	p.wantWorking()

	p.run("reset", "snapshots", "--home", p.home).Want(t, cli.ExitRefused)
	p.stop()
	p.run("reset", "snapshots/../ledger", "--home", p.home).Want(t, cli.ExitUsage)
	p.do("ledger", "reset", "--home", p.home)
	p.wantText(p.do("reset", "snapshots", "--home", p.home), "snapshots.old-1")
	p.resetApp()
	p.start()
	p.wantWorking()
}

func TestLargeBackupRebuildsTheApplication(t *testing.T) {
	p := newPrunedNetwork(t, setup{orderers: 1}).peers[0]
	p.wantText(p.do("backup", "saved", "--home", p.home), "snapshot")
	p.snapshot()
	p.commit("set after snapshot")
	p.stop()
	p.do("backup", "saved", "--home", p.home)
	p.wantText(p.do("ledger", "verify", "saved"), ", certified")

	must(t, os.RemoveAll(p.home))
	p.resetApp()
	if restored := p.run("restore", "saved", "--home", p.home); restored.Err != "" {
		t.Fatal(restored.Err)
	}
	p.start()
	p.wantValue("after", "snapshot")
	p.wantWorking()

	p.node.end(os.Kill) // the home is now like a snapshot of its disk
	p.resetApp()
	p.do("restore", "--in-place", "--home", p.home)
	p.start()
	p.wantWorking()
}

func TestLargeBackupChecksACertificateOfLaterOrderers(t *testing.T) {
	n := newNetwork(t, setup{orderers: 1, members: 1})
	former, p := n.peers[0], n.peers[1]
	key := testkit.Must(dirglob.Match(n.dir, "*.key"))[0]
	p.do("chain", "propose", "--add-orderer", p.id, "--remove-orderer", former.id, "--key", key, "--submit", "--api", former.client.Addr())
	n.snapshot()

	p.do("backup", "saved", "--home", p.home)
	n.wantText(p.do("ledger", "verify", "saved"), fmt.Sprintf("of height %d, certified", n.height))
}

// victims says which processes a test kills.
type victims struct{ peer, app bool }

var allVictims = []victims{{peer: true}, {app: true}, {peer: true, app: true}}

// killWhenPaused waits for the middle of a Write or a Restore, kills processes, and starts them again.
func (p *peer) killWhenPaused(v victims) {
	p.t.Logf("killing %+v", v)
	p.await("the application pauses", func(*status) bool { return exists(p.appDir, pausedFile) })
	if v.peer {
		p.node.end(os.Kill)
		defer p.start()
	}
	if v.app {
		p.app.end(os.Kill)
		defer p.startApp()
	}
	must(p.t, os.Remove(filepath.Join(p.appDir, pauseFile)))
}

func TestLargeKillsDuringAWrite(t *testing.T) {
	p := newNetwork(t, setup{orderers: 1, ballast: pauseAt + 2*transfer.ChunkSize}).peers[0]
	drafted := func() []string {
		return testkit.Must(dirglob.Match(filepath.Join(p.home, homefile.Snapshots), "temporary-*"))
	}

	for _, v := range allVictims {
		must(t, os.RemoveAll(filepath.Join(p.appDir, pausedFile)))
		clitest.Write(t, "", p.appDir, pauseFile)
		p.beginPeriod()
		p.await("a chunk is written", func(*status) bool {
			drafts := drafted()
			return len(drafts) == 1 && exists(drafts[0], "000000.chunk")
		})
		p.killWhenPaused(v)

		p.wantWorking()
		p.snapshot()
		p.await("the unfinished snapshot is gone", func(*status) bool { return len(drafted()) == 0 })
	}
	p.stop()
	p.do("ledger", "verify", "--home", p.home)
}

func TestLargeKillsDuringARestore(t *testing.T) {
	p := newPrunedNetwork(t, setup{orderers: 1, ballast: pauseAt + 2*transfer.ChunkSize}).peers[0]
	for _, v := range allVictims {
		p.stop()
		p.resetApp()
		clitest.Write(t, "", p.appDir, pauseFile)
		p.start()
		p.await("the application pauses", func(*status) bool { return exists(p.appDir, pausedFile) })
		p.wantText(p.do("status", "--api", p.client.Addr()), "restores", "chunks")
		p.killWhenPaused(v)

		// The application has stored the snapshot's height first.
		p.await("it asks for a reset", func(s *status) bool { return strings.Contains(s.Reason, "otherwise reset the application") })
		p.resetApp()
		p.wantWorking()
		if exists(p.home, homefile.Restoring) {
			t.Errorf("%s remains", homefile.Restoring)
		}
	}
}
