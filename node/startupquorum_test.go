package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// In a network with a single peer the orderer needs no special setting: it waits half a minute for other peers,
// signs, and records that it has found none.
func TestOrdererWithoutKnownPeersSignsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) { home(t, c); c.Alone = true })
		defer w.stop()
		commit := func() time.Duration {
			t.Helper()
			tx := w.tx("a transaction")
			w.submit(0, tx)
			return w.waitFor(time.Minute, "the transaction is committed", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
		}
		commit()
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Alone = false })
		took := commit()
		if took < 25*time.Second {
			t.Errorf("the orderer signed after %v, want half a minute", took)
		}
		testkit.AtMost(t, "time until the orderer signs", took, 35*time.Second)

		w.stopNode(0)
		w.restart(0, func(*node.Config) {})
		testkit.AtMost(t, "time until it signs after the next start", commit(), 5*time.Second)
	})
}

// newSoloNetwork returns three peers with homes, of which the first one orders. With BFT, the rules have changed once.
func newSoloNetwork(t *testing.T, isBFT bool) *testNetwork {
	if isBFT {
		w := newBFTNetwork(t, 3, 2)
		w.commit(2, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(1).Public()}), time.Minute)
		return w
	}
	return newTestNetwork(t, 3, func(i int, c *node.Config) {
		if c.Dir = t.TempDir(); i == 0 {
			home(t, c)
		}
	})
}

// stopAndLose stops a node, and deletes files of its home.
func (w *testNetwork) stopAndLose(i int, names ...string) {
	w.stopNode(i)
	for _, name := range names {
		testkit.NoError(w.t, os.RemoveAll(filepath.Join(w.configs[i].Dir, name)))
	}
}

// A peer with blocks, no log and nobody to dial catches up with the peers that dial it. So it is new in a later set.
func TestLargeDialledPeerBecomesOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, true)
		defer w.stop()
		w.stopAndLose(1, homefile.VoteLog, homefile.LogUsed, homefile.Neighbours)
		w.restart(1, func(c *node.Config) { c.Bootstrap = nil })
		w.commit(2, w.tx("by one"), time.Minute)
		time.Sleep(12 * time.Second) // for the startup quorum
		w.commit(2, w.change(1, chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()}), time.Minute)
		w.commit(2, w.tx("by both"), 20*time.Second)
	})
}

// appoint commits the change that replaces the only orderer.
func (w *testNetwork) appoint(rules uint32, from, to int) {
	w.t.Helper()
	add, remove := chain.Step{Action: chain.AddOrderer, Key: nodeKey(to).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(from).Public()}
	w.commit(2, w.change(rules, add, remove), time.Minute)
}

// The orderer of the genesis starts with an empty home. It signs if it is appointed again after it has caught up. It does not if it only
// fetches an appointment, after which its last process may have signed.
func TestLargeReinstalledOrdererSignsOnlyAfterANewAppointment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		reinstall := func(alone bool) {
			w.stopNode(0)
			w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap, c.Alone = t.TempDir(), w.nodes[1].Addrs(), alone })
			time.Sleep(12 * time.Second) // for the startup quorum
		}
		w.appoint(0, 0, 1)
		reinstall(false)
		w.appoint(1, 1, 0)
		w.appoint(2, 0, 1) // the reinstalled orderer signs this block
		w.appoint(3, 1, 0)
		tip := w.nodes[2].Tip()
		for _, alone := range []bool{false, true} {
			reinstall(alone)
			w.submit(0, w.tx("pending"))
			time.Sleep(time.Second)
			if err, got := w.nodes[0].Ready(), w.nodes[0].Tip(); !errors.Is(err, ordering.ErrNoLock) || got != tip {
				t.Errorf("alone %v: the height is %d, and Ready returns %v: want %d, and a missing lock", alone, got.Height, err, tip.Height)
			}
		}
	})
}

// The only orderer is restored with its current lock and without a log. It adds a second orderer before its replica has caught up.
func TestLargeRestoredOrdererTakesPartInTheSetThatItBegins(t *testing.T) {
	for _, isBFT := range []bool{false, true} {
		t.Run(fmt.Sprint("BFT ", isBFT), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, isBFT)
				defer w.stop()
				w.commit(2, w.tx("by one"), time.Minute)
				time.Sleep(3 * time.Second) // for the startup quorum of the second orderer
				w.stopAndLose(0, homefile.VoteLog, homefile.LogUsed)
				var isChanged atomic.Bool
				lateReplica := func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) {
					wait := cfg.Wait
					cfg.Wait = func(now time.Time, height uint64) error {
						if !isChanged.Load() {
							return errors.New("not yet")
						}
						return wait(now, height)
					}
					return ordering.NewReplica(cfg)
				}
				w.restart(0, func(c *node.Config) { c.Bootstrap, c.NewConsensus = w.nodes[1].Addrs(), lateReplica })
				add := chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()}
				change := w.change(1, add)
				if !isBFT {
					change = w.change(0, add, chain.Step{Action: chain.SetOrdererThreshold, Value: 2})
				}
				w.commit(0, change, time.Minute)
				isChanged.Store(true)
				w.commit(2, w.tx("by both"), 20*time.Second)
			})
		})
	}
}

// In a large permissioned network the orderer is connected only to some members. It signs as soon as these members
// have answered, and it has the member records of the others.
func TestLargeOrdererQuorumInLargePermissionedNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peers, neighbours = 10, 4 // with up to 8 peers, all peers would be neighbours
		var keys []sig.Key
		var admitted []string
		for i := range peers {
			keys = append(keys, sig.NewKey([32]byte{1, byte(i)}))
			admitted = append(admitted, genesis.PeerID(keys[i].Public()))
		}
		g, err := genesis.New(genesis.Genesis{
			ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: admitted[0]},
			Admission: genesis.Admission{Type: "list", Peers: admitted[1:]},
		})
		if err != nil {
			t.Fatal(err)
		}
		w := newEmptyNetwork(t, g, usualLink)
		orderer, reached := w.linkConfig(0).SourceIP.String(), map[string]bool{}
		for i := range neighbours {
			reached[w.linkConfig(i+1).SourceIP.String()] = true
		}
		partition := func(from, to net.Addr) bool {
			a, b := from.(*net.UDPAddr).IP.String(), to.(*net.UDPAddr).IP.String()
			return a == orderer && !reached[b] || b == orderer && !reached[a]
		}
		w.partition.Store(&partition)
		for i := range peers {
			c := w.linkConfig(i)
			c.Genesis, c.Key, c.Seed, c.Neighbours = g, keys[i], uint64(i+1), neighbours
			c.Registry = prometheus.NewRegistry()
			if i == 0 {
				home(t, &c)
			} else {
				c.Bootstrap = w.nodes[min(1, i-1)].Addrs()
			}
			w.configs = append(w.configs, c)
			w.nodes = append(w.nodes, w.open(i))
			w.run(i)
		}
		defer w.stop()
		w.waitFor(time.Minute, "the orderer signs", func() bool { return w.nodes[0].Ready() == nil })
	})
}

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
