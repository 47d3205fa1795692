package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/dissemination"
	"grapevine/dissemination/fresh"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// setGossip changes the gossip of all nodes, and returns when they follow.
func (w *testNetwork) setGossip(g dissemination.Gossip) {
	for _, n := range w.nodes {
		testkit.NoError(w.t, n.SetGossip(g))
	}
	synctest.Wait()
}

// countsWhileCommitting commits a transaction, idles for a while, and returns by how much the nodes' counters have grown.
func (w *testNetwork) countsWhileCommitting(payload string) map[string]float64 {
	before := w.counters()
	tx := w.tx(payload)
	w.submit(0, tx)
	testkit.Wait(w.t, "all nodes have the transaction", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
	time.Sleep(5 * time.Second)

	counts := w.counters()
	for key, count := range before {
		counts[key] -= count
	}
	return counts
}

const (
	pushesCounter = "grapevine_protocol_events_total fresh relayed"
	pullsCounter  = "grapevine_protocol_events_total fresh pull"
	shardsCounter = "grapevine_protocol_events_total spread passed"
)

func TestGossipChangesWhileNodesRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 5
		w := newTestNetwork(t, nodes, nil)
		defer w.stop()

		for i, step := range []struct {
			gossip                 dissemination.Gossip
			minPushes, maxPushes   float64
			fewestPulls, mostPulls float64
		}{
			{dissemination.Gossip{Mode: fresh.PullOnly, PullEvery: 200 * time.Millisecond}, 0, 0, 15 * nodes, 60 * nodes},
			{dissemination.Gossip{Mode: fresh.PushOnly}, 2 * nodes, nodes * nodes, 0, 0},
			{dissemination.Gossip{Fanout: 1}, 1, nodes, nodes, 15 * nodes},
		} {
			w.setGossip(step.gossip)
			counts := w.countsWhileCommitting(fmt.Sprint("payload ", i))
			pushes, pulls := counts[pushesCounter], counts[pullsCounter]
			if pushes < step.minPushes || pushes > step.maxPushes || pulls < step.fewestPulls || pulls > step.mostPulls {
				t.Errorf("%v pushes and %v pulls with %+v", pushes, pulls, step)
			}
		}

		before := w.nodes[0].Gossip()
		err := w.nodes[0].SetGossip(dissemination.Gossip{Fanout: -1})
		if err == nil || w.nodes[0].Gossip() != before {
			t.Errorf("a negative fan-out gives the error %v, and the settings %+v", err, w.nodes[0].Gossip())
		}
	})
}

func TestTreesOfShardsFollowTheMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var coded *genesis.Genesis
		w := openNodes(t, 10, usualLink, func(_ int, c *node.Config) {
			if coded == nil {
				definition := *c.Genesis
				definition.Coding = genesis.ReedSolomon
				coded = testkit.Must(genesis.New(definition))
			}
			c.Genesis, c.Neighbours, c.Protocol.Fresh.Mode = coded, 4, fresh.PullOnly
		})
		w.genesis = coded
		w.runAll()
		defer w.stop()
		w.awaitAgreement()

		for i, mode := range []fresh.Mode{fresh.PushPull, fresh.PullOnly, fresh.PushOnly} {
			w.setGossip(dissemination.Gossip{Mode: mode})
			time.Sleep(5 * time.Second) // the trees grow
			relayed := w.countsWhileCommitting(strings.Repeat(fmt.Sprint(i), 60_000))[shardsCounter]
			if (relayed == 0) != (mode == fresh.PullOnly) {
				t.Errorf("in the mode %v, the nodes have relayed %v messages with shards", mode, relayed)
			}
		}
	})
}
