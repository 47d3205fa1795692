package packets

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/p2p/membership"
	"grapevine/testnet/baseline"
	"grapevine/testnet/baseline/fabric"
	"grapevine/testnet/scenario"
)

// dials is the number of peers that a GossipSub peer dials. The reference measurements of
// TestLargeBaselineIsTheOneMeasured have the same number. About as many other peers dial the peer, so it
// has about 20 neighbours. Its mesh consists of some of them.
const dials = 10

// baselinePeer is a peer that speaks GossipSub or Fabric's gossip.
type baselinePeer interface {
	ID() peer.ID
	Connected(id peer.ID) bool
	// Publish has the peer make a block.
	Publish(ctx context.Context, b fabric.Block) error
	DuplicateBytes() int64
	runner
}

// gossip is a peerSet whose peers all run one baseline protocol, such as GossipSub.
type gossip struct {
	w        *world
	protocol string
	largest  int        // bytes of the largest block body
	height   uint64     // height of the last published block
	seeds    [][32]byte // by peer: the seed of its identity
	targets  [][]int    // by peer: the peers that it dials
	chains   []*baseline.Chain
	messages *baseline.Messages // shared by the peers that speak Fabric's gossip
	peers    []baselinePeer     // by peer, since its last start; nil: it never started
	txs      *gossipTxs         // nil: the plan has no tx_rate
}

func newGossip(w *world, protocol string) *gossip {
	n := w.plan.Peers
	g := &gossip{
		w: w, protocol: protocol, seeds: make([][32]byte, n), chains: make([]*baseline.Chain, n),
		messages: &baseline.Messages{}, targets: make([][]int, n), peers: make([]baselinePeer, n),
	}
	if w.plan.Load.TxRate > 0 {
		g.txs = &gossipTxs{w: w, latest: make([]atomic.Pointer[baseline.Peer], w.plan.Peers), arrived: make(chan struct{}, 1)}
	}
	for k := range w.plan.Load.BlockSizes {
		g.largest = max(g.largest, w.plan.BodyBytes(k))
	}
	for i := range n {
		g.chains[i] = &baseline.Chain{}
		g.seeds[i] = w.seed("identity", i)
		w.recorder.Numbers[baseline.PeerID(g.seeds[i])] = i
	}
	if !g.connectsLikeNodes() {
		for i := range n {
			others := slices.DeleteFunc(w.plan.Random("dials", uint64(i)).Perm(n), func(other int) bool { return other == i || !w.plan.Accepts(other) })
			g.targets[i] = others[:min(dials, len(others))]
		}
		return g
	}
	want := n - 1
	if n > membership.DefaultFullMeshMax {
		want = membership.DefaultActive
	}
	for _, l := range scenario.DrawLinks(n, want, w.plan.Random("neighbours", 0)) { // both ends dial
		g.targets[l[0]], g.targets[l[1]] = append(g.targets[l[0]], l[1]), append(g.targets[l[1]], l[0])
	}
	return g
}

// connectsLikeNodes says whether the peers have the topology of Grapevine's nodes: a full mesh, or random
// neighbours in a large network. GossipSub's peers do not; each of them dials a fixed number of others.
func (g *gossip) connectsLikeNodes() bool { return g.protocol != gossipsub && g.protocol != chunked }

func (g *gossip) open(i int) (_ runner, err error) {
	g.peers[i], err = g.newPeer(i)
	return g.peers[i], err
}

// config returns a peer's configuration without the peers to dial.
func (g *gossip) config(i int) baseline.Config {
	port := g.w.network.ports[i]
	return baseline.Config{
		Seed: g.seeds[i], Listen: listenAddr(port.ip), SourceIP: port.ip, ListenPacket: port.listen,
		Chain: g.chains[i], OnBlock: func(a arrival.Accepted) { g.w.recorder.Accepted(i, a) },
	}
}

func (g *gossip) newPeer(i int) (baselinePeer, error) {
	cfg := g.config(i)
	for _, other := range g.targets[i] {
		if g.w.plan.Accepts(other) {
			cfg.Dial = append(cfg.Dial, g.config(other).Address())
		}
	}
	if g.txs != nil {
		return g.txs.open(i, cfg, g.protocol == chunked)
	}
	if !g.connectsLikeNodes() {
		return baseline.New(cfg, g.protocol == chunked, g.largest)
	}
	protocol := g.w.plan.Fabric.Protocol()
	if g.protocol == enhanced {
		protocol = fabric.Enhanced()
	}
	return baseline.NewFabric(cfg, protocol, g.w.plan.Random("protocol", uint64(i)).Uint64(), g.messages)
}

func (g *gossip) missingLink() string {
	for i, proc := range g.w.running {
		if proc == nil {
			continue
		}
		for _, other := range g.targets[i] {
			if g.w.running[other] != nil && g.w.plan.CanConnect(i, other) && !g.peers[i].Connected(g.peers[other].ID()) {
				return fmt.Sprintf("peer %d has no connection to peer %d", i, other)
			}
		}
	}
	return ""
}

func (g *gossip) propose(number int) error { return g.publish(0, number) }

func (g *gossip) load(ctx context.Context) error {
	if g.txs == nil {
		return nil
	}
	return g.txs.load(ctx)
}

func (g *gossip) hasPending(int) bool { return g.txs != nil && g.txs.uncommitted() > 0 }

func (g *gossip) leader() int { return 0 }

func (g *gossip) lostTxs([]int) ([]string, error) {
	if g.txs == nil {
		return nil, nil
	}
	g.txs.mu.Lock()
	defer g.txs.mu.Unlock()

	g.w.backlog = len(g.txs.pool)
	if missing := g.txs.pending - g.w.backlog; missing > 0 {
		return []string{fmt.Sprintf("%d never reached the orderer", missing)}, nil
	}
	return nil, nil
}

// publish makes a peer publish the next block.
func (g *gossip) publish(peer, number int) error {
	g.height++
	return g.peers[peer].Publish(context.Background(), baseline.NewBlock(g.height, g.w.plan.BodyBytes(number)))
}

func (g *gossip) chain(i int) (uint64, block.ID) { return g.chains[i].Tip() }

func (g *gossip) duplicateBytes(i int) int64 {
	if g.peers[i] == nil {
		return 0
	}
	return g.peers[i].DuplicateBytes()
}
