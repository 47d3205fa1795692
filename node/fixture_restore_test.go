package node_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p"
)

// home gives an orderer a data directory with a lock.
func home(t *testing.T, c *node.Config) {
	t.Helper()
	c.Dir = t.TempDir()
	if err := ordering.CreateLock(filepath.Join(c.Dir, "orderer.lock"), c.Genesis.ID()); err != nil {
		t.Fatal(err)
	}
}

// backup copies a directory.
func backup(t *testing.T, dir string) (copied string) {
	t.Helper()
	copied = filepath.Join(t.TempDir(), "backup")
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return copied
}

// announce sends a node the announcement of a block with its first transactions, from a peer that does not serve its body.
func (w *testNetwork) announce(to int, b *block.Block, txs ...*block.Tx) {
	w.t.Helper()
	c := w.linkConfig(50)
	begun := chain.AtGenesis(w.genesis)
	host, err := p2p.Listen(p2p.Config{
		Key: sig.NewKey([32]byte{50}), Network: p2p.Network{ID: w.genesis.ID(), State: func() *chain.State { return begun }}, Listen: c.Listen, SourceIP: c.SourceIP, ListenPacket: c.ListenPacket,
		Bootstrap: w.nodes[to].Addrs(),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error)
	go func() { ended <- host.Run(ctx, &announcer{host, b, txs}) }()
	time.Sleep(5 * time.Second)
	cancel()
	if err := <-ended; err != nil {
		w.t.Fatal(err)
	}
}

// commitLarge commits blocks of which each takes a second on a link of 250 kbit/s.
func (w *testNetwork) commitLarge(blocks int) {
	w.t.Helper()
	for range blocks {
		w.commit(0, w.tx(strings.Repeat("x", 30_000)), time.Minute)
	}
}

// wantNoFork watches for a time that the first node appends only blocks of another one, and that this one does not halt.
func (w *testNetwork) wantNoFork(other int, watch time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(watch); time.Now().Before(end); time.Sleep(time.Second) {
		tip := w.nodes[0].Tip()
		if b, err := w.nodes[other].Block(tip.Height); err == nil && b.ID() != tip.ID {
			w.t.Fatalf("there is a second block at height %d of %d", tip.Height, w.nodes[other].Tip().Height)
		}
		if err := w.nodes[other].Ready(); err != nil && strings.Contains(err.Error(), "halted") {
			w.t.Fatal(err)
		}
	}
}

func addOrdererStep(i int) chain.Step {
	return chain.Step{Action: chain.AddOrderer, Key: nodeKey(i).Public()}
}

var networksOfSeveral = map[string]networkMaker{"raft": whenReady(newRaftNetwork), "bft": whenReady(newBFTNetwork)}

// whenReady waits for all nodes. An orderer that is not ready before the first block would first need a marker or a renewal.
func whenReady(create networkMaker) networkMaker {
	return func(t *testing.T, nodes, orderers int) *testNetwork {
		w := create(t, nodes, orderers)
		w.awaitReady()
		return w
	}
}

func removeOrdererStep(i int) chain.Step {
	return chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(i).Public()}
}

func (w *testNetwork) wantNextBlock(at int, others ...int) {
	w.t.Helper()
	height := w.nodes[at].Tip().Height
	w.submit(at, w.tx("next"))
	for range 150 {
		if time.Sleep(time.Second); w.nodes[at].Tip().Height > height {
			return
		}
	}
	for _, i := range append(others, at) {
		w.t.Errorf("no block: node %d at height %d: %v", i, w.nodes[i].Tip().Height, w.nodes[i].Ready())
	}
}

func asBefore(*node.Config) {}

// copyHome stops a node, copies its home, and starts it again.
func (w *testNetwork) copyHome(i int) string {
	time.Sleep(10 * time.Second) // time to save its neighbours
	w.stopNode(i)
	dir := backup(w.t, w.configs[i].Dir)
	w.restart(i, asBefore)
	time.Sleep(15 * time.Second)
	return dir
}

// lastBlockAtTwo has the orderer make a block for node 2, and stops both.
func (w *testNetwork) lastBlockAtTwo(orderer int) block.Tip {
	r := rules{testNetwork: w, height: w.nodes[2].Tip().Height}
	r.commit(w.tx("after the backup"), orderer, 2)
	last := w.nodes[2].Tip()
	w.stopNode(orderer)
	w.stopNode(2)
	return last
}

func (w *testNetwork) wantNoOtherBlock(orderer int, last block.Tip) {
	w.t.Helper()
	w.submit(orderer, w.tx("after the restore"))
	time.Sleep(70 * time.Second)
	if b, err := w.nodes[orderer].Block(last.Height); err == nil && b.ID() != last.ID {
		w.restart(2, asBefore)
		time.Sleep(20 * time.Second)
		w.t.Fatalf("fork at height %d: %s and %s; node 2 returns: %.90v", last.Height, last.ID.Short(), b.ID().Short(), w.nodes[2].Ready())
	}
}

// markRestored prepares a copy of a home for its first start by hand, as the manual of release 0.5.0 says.
func markRestored(t *testing.T, dir string) {
	testkit.NoError(t, os.RemoveAll(filepath.Join(dir, homefile.VoteLog)))
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, homefile.Restored), nil, 0o644))
}

// onlyFiles returns a new directory with some entries of a home.
func onlyFiles(t *testing.T, from string, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		testkit.NoError(t, os.Rename(filepath.Join(from, name), filepath.Join(dir, name)))
	}
	return dir
}

func (w *testNetwork) allButOrderer(orderer int) (addrs []string) {
	for i, c := range w.configs {
		if i != orderer {
			addrs = append(addrs, c.Listen[0]+"/p2p/"+string(w.nodes[i].ID()))
		}
	}
	return addrs
}

// upgrade restarts a node without the files that release 0.4.0 does not write.
func (w *testNetwork) upgrade(i int) {
	w.stopAndLose(i, homefile.LockUsed, homefile.LogUsed)
	w.restart(i, asBefore)
	time.Sleep(time.Second)
}
