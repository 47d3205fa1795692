package packets

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
	"grapevine/testnet/schedule"
	"grapevine/testnet/traffic"
)

// bootstraps is how many bootstrap peers the nodes have. They discover the others.
const bootstraps = 3

// nodes is the peerSet of Grapevine's nodes.
type nodes struct {
	w         *world
	genesis   *genesis.Genesis
	keys      []sig.Key
	ids       []string
	memories  []*ledger.Memory // the peers' disks
	counters  []*prometheus.Registry
	orderers  []*orderer // orderers[i] runs at peer i; they make blocks in turn; empty: peer 0 runs a node's own orderer
	bootstrap []string
	latest    []atomic.Pointer[node.Node] // by peer: the node since its last start; nil: it never started

	due          chan int // numbers of the planned blocks that are due, if there are several orderers
	mu           sync.Mutex
	acknowledged []block.ID       // guarded by mu; transactions
	origins      map[block.ID]int // guarded by mu; the peer that has acknowledged each transaction of the users
}

func newNodes(w *world) (*nodes, error) {
	n := w.plan.Peers
	ns := &nodes{
		w: w, keys: w.identities(), ids: make([]string, n),
		memories: make([]*ledger.Memory, n), counters: make([]*prometheus.Registry, n),
		latest: make([]atomic.Pointer[node.Node], n), origins: map[block.ID]int{},
	}
	for i := range n {
		ns.memories[i] = ledger.NewMemory()
		ns.ids[i] = genesis.PeerID(ns.keys[i].Public())
		w.recorder.Numbers[wire.PeerID(ns.ids[i])] = i
		if w.plan.PeerPlans[i].Joins == 0 && w.plan.Accepts(i) && len(ns.bootstrap) < bootstraps {
			ns.bootstrap = append(ns.bootstrap, listenAddr(w.network.ports[i].ip)+"/p2p/"+ns.ids[i])
		}
	}
	definition := genesis.Genesis{
		ChainID:   "packets",
		Ordering:  genesis.Ordering{Type: "solo", Orderer: ns.ids[0]},
		Admission: genesis.Admission{Type: "open"},
		Coding:    genesis.ReedSolomon,
		Limits:    genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},

		MinBlockIntervalMs: uint64(w.plan.Settings.MinBlockInterval.D().Milliseconds()),
	}
	if w.plan.Orderers > 1 || definition.MinBlockIntervalMs > 0 {
		definition.Administrators = ns.administrators()
	}
	if w.plan.IsRestricted() {
		definition.Admission = genesis.Admission{Type: "list", Peers: slices.Clone(ns.ids)}
	}
	if w.plan.Orderers > 1 {
		ns.defineOrderers(&definition)
	} else if w.plan.Load.TxRate == 0 {
		ns.orderers = []*orderer{newOrderer(ns)}
	}
	var err error
	if ns.genesis, err = genesis.New(definition); err != nil {
		return nil, fmt.Errorf("genesis: %w", err)
	}
	return ns, nil
}

// identities returns the peers' keys. Orderers lead in the order of their keys, so the plan's leaders get the lowest ones.
func (w *world) identities() []sig.Key {
	keys := make([]sig.Key, w.plan.Peers)
	for i := range keys {
		keys[i] = sig.NewKey(w.seed("identity", i))
	}
	if w.plan.Leaders == nil {
		return keys
	}

	ascending := slices.SortedFunc(slices.Values(keys[:w.plan.Orderers]), func(a, b sig.Key) int {
		x, y := a.Public(), b.Public()
		return bytes.Compare(x[:], y[:])
	})
	for rank, orderer := range w.plan.Succession() {
		keys[orderer] = ascending[rank]
	}
	return keys
}

// seed returns the seed of a private key, derived from the plan's seed.
func (w *world) seed(purpose string, number int) (seed [32]byte) {
	rng := w.plan.Random(purpose, uint64(number))
	for part := range slices.Chunk(seed[:], 8) {
		binary.LittleEndian.PutUint64(part, rng.Uint64())
	}
	return seed
}

func (ns *nodes) open(i int) (runner, error) {
	port := ns.w.network.ports[i]
	ns.counters[i] = prometheus.NewRegistry()
	cfg := node.Config{
		Genesis: ns.genesis, Key: ns.keys[i], Memory: ns.memories[i], Seed: ns.w.plan.Random("node", uint64(i)).Uint64(),
		Listen: []string{listenAddr(port.ip)}, SourceIP: port.ip, ListenPacket: port.listen, Bootstrap: ns.bootstrap,
		// Enough for the transactions of the largest block, and of the blocks that a
		// partitioned peer misses.
		PoolMaxPerSender: 100_000,
		OnAccepted:       func(a node.Accepted) { ns.w.recorder.Accepted(i, a) },
		OnDropped:        func(p wire.PeerID, why string) { ns.w.recorder.Dropped(i, p, time.Now(), why) },
		Registry:         ns.counters[i],
		Logger:           ns.w.logger(i),
		Protocol:         ns.w.plan.Settings.Protocol(),
		Neighbours:       ns.w.plan.Settings.Neighbours,
	}
	if ns.w.plan.Load.TxRate > 0 {
		cfg.Cutter.Timeout, cfg.GossipTxs = ns.w.plan.Settings.BlockTimeout.D(), ns.w.plan.Settings.GossipTxs
		cfg.OnBlock = func(_ context.Context, b *block.Block) error {
			ns.w.txs.Committed(b.Height, b.TxIDs)
			ns.w.txs.Durable(i, b.Height, time.Now())
			return nil
		}
	}
	if i < len(ns.orderers) {
		cfg.Orderer = ns.orderers[i]
	}
	if ns.w.plan.Orderers > 1 {
		ns.configureOrderer(i, &cfg)
	}
	nd, err := node.New(cfg)
	if err != nil {
		return nil, err
	}
	ns.latest[i].Store(nd)
	return nd, nil
}

// node returns a peer's node since its last start; nil: the peer never started.
func (ns *nodes) node(i int) *node.Node { return ns.latest[i].Load() }

// wantedNeighbours returns how many neighbours a peer needs before the run begins. In a small network they are all that
// are possible; in a larger one, as many as membership looks for.
func (ns *nodes) wantedNeighbours(peer int) int {
	plan := ns.w.plan
	var up, possible int
	for other, proc := range ns.w.running {
		if proc == nil {
			continue
		}
		up++
		if plan.CanConnect(peer, other) {
			possible++
		}
	}

	drawn := cmp.Or(plan.Settings.Neighbours, membership.DefaultActive)
	switch {
	case up <= 2*drawn:
		return possible
	case plan.IsRestricted(): // the peers that accept connections may have no room for more
		return min(possible, 1)
	}
	return drawn
}

// missingLink implements peerSet.
func (ns *nodes) missingLink() string {
	for i, proc := range ns.w.running {
		if proc == nil {
			continue
		}
		want := ns.wantedNeighbours(i)
		if got := len(ns.node(i).Neighbours()); got < want {
			return fmt.Sprintf("peer %d has %d neighbours, want %d", i, got, want)
		}
	}
	return ""
}

func (ns *nodes) propose(number int) error {
	if ns.w.plan.Orderers > 1 {
		ns.due <- number // never blocks: the channel has room for all blocks
		return nil
	}
	ns.orderers[number%len(ns.orderers)].due <- number // never blocks: the channel has room for all blocks
	return nil
}

func (ns *nodes) chain(i int) (uint64, block.ID) {
	nd := ns.node(i)
	if nd == nil {
		return 0, block.ID{}
	}
	tip := nd.Tip()
	if tip.Height == 0 {
		return 0, block.ID{}
	}
	return tip.Height, tip.ID
}

// duplicateMetric counts the bytes of duplicate block bodies.
const duplicateMetric = "grapevine_block_again_bytes_total"

func (ns *nodes) duplicateBytes(i int) int64 {
	for _, f := range ns.metrics(i) {
		if f.GetName() == duplicateMetric {
			return int64(f.Metric[0].GetCounter().GetValue())
		}
	}
	return 0
}

// metrics returns the metrics of a peer's node since its last start.
func (ns *nodes) metrics(i int) []*dto.MetricFamily {
	if ns.counters[i] == nil {
		return nil
	}
	families, err := ns.counters[i].Gather()
	if err != nil {
		panic(fmt.Sprintf("packets: a node's metrics: %v", err))
	}
	return families
}

// orderer replaces a node's own orderer and makes the plan's blocks. It signs a block's
// transactions only when the block is due: signing takes no virtual time, and earlier the
// transactions would take memory.
type orderer struct {
	nodes  *nodes
	sender sig.Key
	due    chan int // numbers of the blocks that are due
}

func newOrderer(ns *nodes) *orderer {
	return &orderer{nodes: ns, sender: sig.NewKey(ns.w.seed("sender", 0)), due: make(chan int, ns.w.plan.Load.Blocks)}
}

// Run implements node.Orderer.
func (o *orderer) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case number := <-o.due:
			if err := propose(ctx, o.newBlock(number)); err != nil && ctx.Err() == nil {
				return fmt.Errorf("block %d of the plan: %w", number, err)
			}
		}
	}
}

// newBlock returns a block of the plan. Before, it puts the block's transactions into the pools that have them
// by the plan's warm and young.
func (o *orderer) newBlock(number int) *block.Block {
	ns := o.nodes
	tip := ns.node(0).Tip()
	txs := schedule.Transactions(ns.w.plan, number, traffic.Signer{Key: o.sender, Genesis: ns.genesis.ID(), Expiry: tip.Height + lifetime})
	for i := range ns.w.plan.Peers {
		if nd := ns.node(i); nd != nil {
			o.fillPool(nd, i, number, txs)
		}
	}
	key := ns.keys[0]
	h := block.Draft(ns.genesis.ID(), ns.genesis.BlockLimits(), tip, time.Now().UnixNano(), key.Public(), txs)
	return block.New(key.SignHeader(h), txs)
}

// fillPool puts those of a block's transactions into a peer's pool that the plan has there. The orderer's
// pool has all transactions of a warm block, and the young ones of every block.
func (o *orderer) fillPool(nd *node.Node, peer, number int, txs []*block.Tx) {
	plan := o.nodes.w.plan
	var old, young []*block.Tx
	for k, t := range txs {
		switch {
		case peer == 0 && plan.Young(number, k):
			young = append(young, t)
		case peer == 0 && plan.Load.Warm.Of(number) > 0, peer > 0 && plan.Warm(number, peer, k):
			old = append(old, t)
		}
	}
	if len(old) > 0 {
		nd.Offer(longAgo(), old)
	}
	if len(young) > 0 {
		nd.Offer(time.Now(), young)
	}
}

// lifetime is the number of blocks for which a transaction of a planned block stays valid.
const lifetime = 1000

// load submits transactions at the plan's rate, each batch to a random peer. It does not submit
// transactions again that a peer refused, or that were for a peer that is down. It ignores the load's
// result: if a peer fails, the peer's run returns the error.
func (ns *nodes) load(ctx context.Context) error {
	if ns.w.plan.Load.TxRate == 0 {
		if ns.w.plan.Orderers > 1 {
			ns.loadPlanned(ctx)
		}
		return nil
	}
	load := traffic.Load{Sender: ns, Senders: 1, Genesis: ns.genesis.ID()}
	load.Expiry = func() uint64 {
		_, height := ns.w.recorder.Tip()
		return traffic.Expiry(height, genesis.NewMaxLifetime)
	}
	return schedule.RunUsers(ctx, ns.w.plan, load, &ns.w.txs)
}

// Count and Deliver implement traffic.Deliverer.
func (ns *nodes) Count() int { return ns.w.plan.Peers }

var errDown = errors.New("the peer does not run")

func (ns *nodes) Deliver(ctx context.Context, peer int, txs []*block.Tx) (traffic.Outcome, error) {
	if !ns.w.up[peer].Load() {
		return traffic.Outcome{}, errDown
	}
	verdicts, err := ns.node(peer).Submit(ctx, txs)
	for i, v := range verdicts {
		if v.Err == nil {
			ns.mu.Lock()
			ns.origins[txs[i].ID()] = peer
			ns.mu.Unlock()
			ns.acknowledge(txs[i])
		}
	}
	return traffic.Outcome{}, err
}

func (ns *nodes) hasPending(i int) bool {
	nd := ns.node(i)
	if nd == nil || ns.w.plan.Load.TxRate == 0 {
		return false
	}
	waiting, _ := nd.Pending()
	return waiting > 0
}
