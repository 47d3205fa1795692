package node_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// claim runs a peer that claims the blocks from base to tip and serves none, until the returned function is called. It announces b unless that is nil.
func (w *testNetwork) claim(key sig.Key, base, tip uint64, b *block.Block, to ...int) (stop func()) {
	c, state := w.linkConfig(50), chain.AtGenesis(w.genesis)
	config := p2p.Config{
		Key: key, Network: p2p.Network{ID: w.genesis.ID(), State: func() *chain.State { return state }},
		Listen: c.Listen, SourceIP: c.SourceIP, ListenPacket: c.ListenPacket, Status: func() (uint64, uint64) { return tip, base },
	}
	for _, i := range to {
		config.Bootstrap = append(config.Bootstrap, w.nodes[i].Addrs()...)
	}
	host, err := p2p.Listen(config)
	testkit.NoError(w.t, err)
	var handler p2p.Handler = &evader{host}
	if b != nil {
		handler = &announcer{host: host, block: b}
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error)
	go func() { ended <- host.Run(ctx, handler) }()
	return func() { cancel(); testkit.NoError(w.t, <-ended) }
}

// A removed orderer shows a distant header to an orderer that has not yet fetched the removal.
func TestSoakOrdererStartsBesideALyingFormerOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnLinks(t, 5, 1_000_000, raftOrdering(2), func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		key, txs := nodeKey(1), []*block.Tx{w.tx("never")}
		distant := chain.AtGenesis(w.genesis).WithTip(block.Tip{Height: 899}).Draft(time.Now().UnixNano(), key.Public(), txs)
		for range 30 {
			w.commit(0, w.tx(strings.Repeat("x", 30_000)), time.Minute)
		}
		w.commit(2, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: key.Public()}, chain.Step{Action: chain.SetOrdererThreshold, Value: 1}), time.Minute)
		w.commit(2, w.tx("by one"), time.Minute)
		w.stopNode(1)
		w.stopAndLose(0, "ledger")
		w.restart(0, func(*node.Config) {})
		defer w.claim(key, 1, 900, block.New(key.SignHeader(distant), txs), 0)()
		w.submit(2, w.tx("after the start"))
		tip := w.nodes[2].Tip()
		time.Sleep(3 * time.Minute)
		if w.nodes[2].Tip() == tip {
			t.Errorf("the chain stays at height %d: %v", tip.Height, w.nodes[0].Ready())
		}
	})
}

// The orderer is restored while all peers run. During its catch-up it is cut off together with a peer that is behind too.
func TestSoakRestoredOrdererRemembersHeightsInAnOutage(t *testing.T) {
	t.Run("from its key", func(t *testing.T) { restoreIntoOutage(t, false) })
	t.Run("from a backup", func(t *testing.T) { restoreIntoOutage(t, true) })
}

func restoreIntoOutage(t *testing.T, hasBackup bool) {
	synctest.Test(t, func(t *testing.T) {
		w := newNodesOnLinks(t, 5, 1_000_000, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		w.commit(0, w.tx("first"), time.Minute)
		dir := t.TempDir()
		if hasBackup {
			time.Sleep(10 * time.Second) // time to save its neighbours
			w.stopNode(0)
			dir = backup(t, w.configs[0].Dir)
			w.restart(0, func(*node.Config) {})
			w.awaitReadyAt(0)
		}
		w.stopNode(4)
		r := rules{testNetwork: w, height: 1}
		for range 40 {
			r.commit(w.tx(strings.Repeat("x", 30_000)), 0, 1, 2, 3)
		}
		w.stopNode(0)
		for i := 1; i < 4; i++ { // they now answer pulls with no headers, as they do for old blocks
			w.stopNode(i)
			w.restart(i, func(*node.Config) {})
		}
		w.restart(4, func(*node.Config) {})
		w.restart(0, func(c *node.Config) {
			c.Dir, c.ResetLock = dir, true
			for _, other := range w.nodes[1:] {
				c.Bootstrap = append(c.Bootstrap, other.Addrs()...)
			}
		})
		time.Sleep(4 * time.Second)
		site := map[string]bool{w.configs[0].SourceIP.String(): true, w.configs[4].SourceIP.String(): true}
		partition := func(a, b net.Addr) bool {
			return site[a.(*net.UDPAddr).IP.String()] != site[b.(*net.UDPAddr).IP.String()]
		}
		w.partition.Store(&partition)
		tx := w.tx("in the outage")
		w.submit(0, tx)
		time.Sleep(time.Minute)
		if tip := w.nodes[0].Tip(); tip.Height > 0 {
			if b, err := w.nodes[1].Block(tip.Height); err != nil || b.ID() != tip.ID {
				t.Fatalf("the orderer has signed a second block at height %d of %d", tip.Height, r.height)
			}
		}
		w.partition.Store(nil)
		w.waitFor(3*time.Minute, "the orderer continues", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
	})
}

// evader answers each request for blocks that it has just deleted the first of them.
type evader struct{ host *p2p.Host }

func (*evader) PeerUp(wire.PeerID, wire.Hello) {}
func (*evader) PeerDown(wire.PeerID)           {}
func (e *evader) Receive(from wire.PeerID, lane wire.Lane, msg []byte) {
	m, _ := message.Decoder{Limits: genesis.MaxLimits()}.Decode(lane, msg)
	if r, ok := m.(*message.GetRange); ok {
		time.Sleep(time.Second)
		e.host.Send(from, wire.Catchup, message.Encode(&message.Chunk{RequestID: r.RequestID, Last: true, Tip: 1e6, Base: r.From + 1}))
	}
}

// The orderer of an idle chain restarts beside a stranger who keeps a false height alive.
func TestLargeReadyBesideAnEvasiveNeighbour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		time.Sleep(20 * time.Second) // until no block is recent
		w.stopNode(0)
		w.restart(0, func(*node.Config) {})
		defer w.claim(nodeKey(50), 1, 1e6, nil, 0)()
		time.Sleep(time.Minute)
		testkit.NoError(t, w.nodes[0].Ready())
	})
}
