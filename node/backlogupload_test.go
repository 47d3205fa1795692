package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// uploadedBytes returns the size of the messages that a node has sent.
func (w *testNetwork) uploadedBytes(i int) (sum float64) {
	for name, value := range w.series(i) {
		if strings.HasPrefix(name, "grapevine_message_bytes_total") && strings.Contains(name, `"out"`) {
			sum += value
		}
	}
	return sum
}

// untilDisconnected is the time after which all connections of a peer that is cut off have ended.
const untilDisconnected = 45 * time.Second

// A member with a link of 2 Mbit/s accepts 1 MB during an outage of a minute. Its link carries that in 4 s.
func TestLargeBacklogOfAnOutageIsUploadedOnce(t *testing.T) {
	const count, size = 125, 8000
	for name, c := range map[string]struct {
		nodes             int
		hasBFT, isJournal bool
	}{
		"four orderers":    {nodes: 7, hasBFT: true},
		"from the journal": {nodes: 7, hasBFT: true, isJournal: true},
		"one orderer":      {nodes: 3},
		"two peers":        {nodes: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				member := c.nodes - 1
				narrow := &throttle{host: member, queue: 200 * time.Millisecond, began: time.Now()}
				configure := func(i int, cfg *node.Config) {
					narrow.attach(cfg)
					if c.isJournal && i == member {
						cfg.Dir = t.TempDir()
					}
				}
				var w *testNetwork
				if c.hasBFT {
					w, _ = meshWithRules(t, c.nodes, configure)
				} else {
					w = newTestNetwork(t, c.nodes, configure)
					w.commit(member, w.tx("first"), time.Minute)
				}
				defer w.stop()
				narrow.rate.Store(2_000_000)

				w.disconnect(member)
				time.Sleep(untilDisconnected) // virtual
				client := w.sequenceAt(member, size)
				client.send(count)
				if c.isJournal {
					w.stopNode(member)
					w.restart(member, func(*node.Config) {})
					w.registries[member] = w.configs[member].Registry
				}
				time.Sleep(15 * time.Second) // virtual
				before := w.uploadedBytes(member)

				w.partition.Store(nil)
				w.waitFor(time.Minute, "the member has a neighbour", func() bool { return len(w.nodes[member].Neighbours()) > 0 })
				took := client.await()
				copies := (w.uploadedBytes(member) - before) / (count * size)

				t.Logf("%.2f copies, committed %v after the first connection", copies, took)
				if client.accepted != count || copies > 2 {
					t.Errorf("%d transactions are accepted, and uploaded %.1f times", client.accepted, copies)
				}
				testkit.MedianAtMost(t, "copies", copies, 1.5)
				testkit.MedianAtMost(t, "time to commit 1 MB", took, 8*time.Second)
			})
		})
	}
}

// The member postpones its repairs, so the followers must know the transaction from the backlog's only upload.
func TestLargeLeaderCannotCensorABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 4
		w, _ := meshWithRules(t, member+1, asItIs)
		defer w.stop()
		censor := w.producer()

		w.disconnect(member)
		time.Sleep(untilDisconnected) // virtual
		client := w.sequenceAt(member, 8000)
		backlog := client.send(125)
		w.censored.Store(&censorship{censor, backlog[60].ID()})

		w.partition.Store(nil)
		w.waitFor(time.Minute, "the member has a neighbour", func() bool { return len(w.nodes[member].Neighbours()) > 0 })
		took := client.await()
		client.wantOrder()
		if w.producer() == censor {
			t.Error("the censor still leads")
		}
		t.Logf("committed %v after the first connection", took)
		testkit.MedianAtMost(t, "time to commit", took, 6*time.Second)
	})
}

// A member accepts 24 MB during an outage. Six blocks hold that, and the window of a backlog begins at a quarter of one.
func TestLargeBacklogFillsSpacedBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 2
		solo := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
		w := newNetworkConfigured(t, 3, solo, asItIs)
		defer w.stop()
		w.awaitReady()
		w.commit(0, w.change(0, spaceBlocks(5*time.Second)), time.Minute)

		w.disconnect(member)
		time.Sleep(45 * time.Second) // virtual
		c := w.sequenceAt(member, 60_000)
		for range 40 {
			c.send(10)
		}

		before := w.nodes[0].Tip().Height
		w.partition.Store(nil)
		took := c.await()
		blocks := w.nodes[0].Tip().Height - before
		t.Logf("%d transactions in %d blocks and %v", c.accepted, blocks, took)
		if blocks > 13 || c.accepted < 300 {
			t.Errorf("%d transactions have taken %d blocks, want at least 300 in at most 13", c.accepted, blocks)
		}
	})
}
