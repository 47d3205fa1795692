package faulttest

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"grapevine/internal/test/testkit"
)

// phase is a part of a peer's life, or a command.
type phase struct {
	name    string
	prepare func(*testing.T, *network) // once, for all trials; nil: they begin with a new network

	// A phase of the peer has run, which leaves the peer running unless it has exited.
	run func(*testing.T, *network, tracer)

	// A command has its arguments, and those that verify its result.
	command, verify func(*network) []string
	needsPeer       bool
}

var phases = []phase{
	{name: "start", run: func(t *testing.T, n *network, tr tracer) { n.start(t, tr.prefix()...) }},
	{name: "commit", run: attached(func(t *testing.T, n *network) {
		for range 3 {
			n.commit(t, 5)
		}
	})},
	{name: "flush", run: attached(fillMemtable)},
	{name: "compaction", prepare: func(t *testing.T, n *network) { n.addTable(t) }, run: startAndCompact},
	{name: "replay", prepare: crash, run: startAndCompact},
	{name: "undo", prepare: crashInCompaction, run: startAndCompact},
	{name: "prune", run: attached(func(t *testing.T, n *network) {
		n.launch(t, nil, "ledger", "prune", "1", "--home", n.path("home")).wait(t)
	})},
	{name: "stop", run: attached(func(t *testing.T, n *network) { n.peer.end(t, syscall.SIGTERM) })},

	{name: "backup", command: backUp, verify: verifyBackup, needsPeer: true},
	{name: "cold-backup", prepare: crashInCompaction, command: backUp, verify: verifyBackup},
	{
		name:    "restore",
		prepare: func(t *testing.T, n *network) { n.mustRun(t, backUp(n)...) },
		command: func(n *network) []string { return []string{"restore", n.path("backup"), "--home", n.path("new")} },
		verify:  verifyNewHome,
	},
	{
		name: "import",
		prepare: func(t *testing.T, n *network) {
			n.mustRun(t, "ledger", "export", n.path("archive"), "--home", n.path("home"))
			n.mustRun(t, "init", "--home", n.path("new"), "--genesis", n.path("home", "genesis.json"))
		},
		command: func(n *network) []string {
			return []string{"ledger", "import", n.path("archive"), "--home", n.path("new")}
		},
		verify: verifyNewHome,
	},
}

func backUp(n *network) []string {
	return []string{"backup", n.path("backup"), "--home", n.path("home")}
}

func verifyBackup(n *network) []string { return []string{"ledger", "verify", n.path("backup")} }

func verifyNewHome(n *network) []string { return []string{"ledger", "verify", "--home", n.path("new")} }

// attached returns a phase that begins when the peer has committed a block.
func attached(act func(*testing.T, *network)) func(*testing.T, *network, tracer) {
	return func(t *testing.T, n *network, tr tracer) {
		n.start(t)
		n.commit(t, 5)

		detach := tr.attach(t, n.peer)
		act(t, n)
		detach()
	}
}

// hasTable reports whether the peer's ledger has the file of a table.
func (n *network) hasTable(number int) bool {
	_, err := os.Stat(n.path("home", "ledger", fmt.Sprintf("%06d.sst", number)))
	return err == nil
}

// isCompacted reports whether the first tables are gone. A failed call may have left one of them.
func (n *network) isCompacted() bool { return !n.hasTable(4) || !n.hasTable(3) }

func awaitCompaction(t *testing.T, n *network) {
	t.Helper()
	testkit.Wait(t, "the ledger is compacted", func() bool { return n.peer.hasExited() || n.isCompacted() })
}

func startAndCompact(t *testing.T, n *network, tr tracer) {
	n.start(t, tr.prefix()...)
	awaitCompaction(t, n)
}

// fillMemtable commits until Badger writes the fifth table, and so compacts under load.
func fillMemtable(t *testing.T, n *network) {
	hasFlushed := func() bool { return n.hasTable(5) || n.hasTable(6) || n.isCompacted() }
	for !n.peer.hasExited() && !hasFlushed() {
		n.commit(t, blockTxs)
	}
	awaitCompaction(t, n)
}

// crash leaves a write-ahead log, whose replay writes the fifth table.
func crash(t *testing.T, n *network) {
	n.start(t)
	n.commit(t, 5)
	n.peer.end(t, syscall.SIGKILL)
	n.stop(t)
}

// crashInCompaction leaves a compaction that the manifest has, with all its inputs.
func crashInCompaction(t *testing.T, n *network) {
	n.addTable(t)
	if n.isCompacted() {
		return
	}

	tr := n.tracer(t, injection{site{"fsync", "home/ledger/MANIFEST"}, 1, kill})
	n.start(t, tr.prefix()...)
	n.peer.wait(t)
	n.stop(t)
}
