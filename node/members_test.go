package node_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// nodeKey returns the key of the i-th node of a test network.
func nodeKey(i int) sig.Key { return sig.NewKey([32]byte{1, byte(i)}) }

// newPermissionedNetwork is newTestNetwork with a genesis that lists exactly these nodes.
func newPermissionedNetwork(t *testing.T, n int) *testNetwork {
	t.Helper()
	admission := genesis.Admission{Type: "list"}
	for i := range n {
		admission.Peers = append(admission.Peers, genesis.PeerID(nodeKey(i).Public()))
	}
	g, err := genesis.New(genesis.Genesis{
		ChainID:        "test",
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
		Admission:      admission,
	})
	if err != nil {
		t.Fatal(err)
	}
	w := newTestNetwork(t, n, func(_ int, c *node.Config) { c.Genesis, c.Memory = g, ledger.NewMemory() })
	w.genesis = g
	return w
}

// join starts a new node, which knows the genesis and the addresses of some nodes, and returns its number.
func (w *testNetwork) join(bootstrap ...int) int {
	w.t.Helper()
	return w.joinWith(nil, bootstrap...)
}

// joinWith is join for a node with changed settings.
func (w *testNetwork) joinWith(change func(*node.Config), bootstrap ...int) int {
	w.t.Helper()
	i := len(w.nodes)
	c := w.linkConfig(i)
	c.Genesis, c.Key, c.Seed, c.Dir = w.genesis, nodeKey(i), uint64(i+1), w.t.TempDir()
	c.Registry = prometheus.NewRegistry()
	for _, b := range bootstrap {
		c.Bootstrap = append(c.Bootstrap, w.nodes[b].Addrs()...)
	}
	if change != nil {
		change(&c)
	}
	w.configs, w.registries = append(w.configs, c), append(w.registries, c.Registry)
	w.nodes = append(w.nodes, w.open(i))
	w.run(i)
	return i
}

// rules commits changes of the rules, one after the other.
type rules struct {
	*testNetwork
	height uint64
	number uint32
}

// commit commits a transaction, and waits until some nodes have the block.
func (r *rules) commit(tx *block.Tx, nodes ...int) {
	r.t.Helper()
	r.submit(nodes[0], tx)
	r.height++
	for _, i := range nodes {
		r.waitFor(10*time.Second, fmt.Sprintf("node %d has block %d", i, r.height), func() bool { return r.nodes[i].Tip().Height == r.height })
	}
}

func (r *rules) change(nodes []int, steps ...chain.Step) {
	r.t.Helper()
	r.commit(r.testNetwork.change(r.number, steps...), nodes...)
	r.number++
}

func add(i int) chain.Step { return chain.Step{Action: chain.AddMember, Key: nodeKey(i).Public()} }
func remove(i int) chain.Step {
	return chain.Step{Action: chain.RemoveMember, Key: nodeKey(i).Public()}
}

// liveMembers returns the number of live members that a node knows.
func (w *testNetwork) liveMembers(i int) int {
	w.t.Helper()
	families, err := w.configs[i].Registry.Gather()
	if err != nil {
		w.t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "grapevine_live_members" {
			return int(f.Metric[0].GetGauge().GetValue())
		}
	}
	w.t.Fatal("no metric grapevine_live_members")
	return 0
}

// All members of the genesis have left. A newcomer knows only the genesis and the address of a later member.
func TestLargeNewcomerAfterAllFoundersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPermissionedNetwork(t, 2)
		defer w.stop()
		r := &rules{testNetwork: w}
		r.change([]int{0, 1}, add(2), add(3))
		w.join(0)
		w.join(1)
		w.waitFor(20*time.Second, "the later members are connected to all others", func() bool {
			return len(w.nodes[2].Neighbours()) == 3 && len(w.nodes[3].Neighbours()) == 3
		})
		r.change([]int{0, 1, 2, 3}, remove(1), remove(0),
			chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(0).Public()}, chain.Step{Action: chain.AddOrderer, Key: nodeKey(2).Public()})
		w.leave(0)
		w.leave(1)
		r.commit(w.tx("by the new orderer"), 3, 2)
		for i := range 40 { // more than catch-up leaves to pulls
			r.commit(w.tx(fmt.Sprint("payload ", i)), 3, 2)
		}
		late := w.join(3)
		time.Sleep(90 * time.Second) // it is refused meanwhile
		if tip := w.nodes[late].Tip().Height; tip != 0 {
			t.Fatalf("a peer that nobody admits is at height %d", tip)
		}
		if err := w.nodes[late].Ready(); err == nil || !strings.Contains(err.Error(), "admit") {
			t.Errorf("the refused newcomer is ready: %v", err)
		}
		r.change([]int{3, 2}, add(late))
		took := w.waitFor(10*time.Second, "the newcomer has the tip", func() bool {
			tip := w.nodes[late].Tip().Height
			if err := w.nodes[late].Ready(); err == nil && tip < r.height {
				t.Fatalf("the newcomer is ready at height %d of %d", tip, r.height)
			}
			if why := w.nodes[late].DegradedReason(); strings.Contains(why, "orderer has not been heard") {
				t.Fatalf("the newcomer misses the network's first orderer: %s", why)
			}
			return tip == r.height
		})
		t.Logf("the newcomer had %d blocks %v after it was admitted", r.height, took)
		w.waitFor(30*time.Second, "the newcomer is connected to both members", func() bool { return len(w.nodes[late].Neighbours()) == 2 })
		r.commit(w.tx("from the newcomer"), late, 2, 3)
		if err := w.nodes[late].Ready(); err != nil {
			t.Errorf("the newcomer is not ready: %v", err)
		}
	})
}

// leave stops a node for good.
func (w *testNetwork) leave(i int) {
	w.t.Helper()
	w.stopNode(i)
}

// A member is removed while it receives nothing. It still gets the closing block, and nothing above it.
func TestLargeRemovedMemberGetsTheClosingBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPermissionedNetwork(t, 4)
		defer w.stop()
		r := &rules{testNetwork: w}
		r.commit(w.tx("for all"), 0, 1, 2, 3)
		for i := range 4 {
			w.waitFor(10*time.Second, "all members are counted", func() bool { return w.liveMembers(i) == 4 })
		}
		isRemoved := func(a net.Addr) bool { return a.String() == w.addr(3) }
		partition := func(from, to net.Addr) bool { return isRemoved(from) != isRemoved(to) }
		w.partition.Store(&partition)
		r.change([]int{0, 1, 2}, remove(3))
		for i := range 3 {
			w.waitFor(time.Second, "the removed member is not counted", func() bool { return w.liveMembers(i) == 3 })
		}
		w.partition.Store(nil)
		closing := r.height
		r.commit(w.tx("for the others"), 0, 1, 2)
		w.waitFor(4*time.Second, "the removed member has the closing block", func() bool { return w.nodes[3].Tip().Height == closing })
		w.waitFor(5300*time.Millisecond, "the removed member is disconnected", func() bool { return len(w.nodes[3].Neighbours()) == 0 })
		time.Sleep(time.Minute)
		if tip := w.nodes[3].Tip().Height; tip != closing {
			t.Errorf("the removed member is at height %d, want %d", tip, closing)
		}
		if err := w.nodes[3].Ready(); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("block at height %d has removed this peer", closing)) {
			t.Errorf("the removed member reports %v", err)
		}
		if why := w.nodes[3].DegradedReason(); !strings.Contains(why, "has removed this peer") {
			t.Errorf("the removed member says why transactions wait: %s", why)
		}
		if v, err := w.nodes[3].Submit(t.Context(), []*block.Tx{w.tx("to nobody")}); err != nil || v[0].Status != mempool.Refused || !strings.Contains(v[0].Err.Error(), "submit it to another peer") {
			t.Errorf("the removed member answers a client %+v, %v", v, err)
		}
		for i := range 3 {
			if live, neighbours := w.liveMembers(i), len(w.nodes[i].Neighbours()); live != 3 || neighbours != 2 {
				t.Errorf("node %d has %d live members and %d neighbours", i, live, neighbours)
			}
		}
		if dials := w.counters()["grapevine_p2p_gated_total not admitted"]; dials == 0 {
			t.Error("the removed member did not try to connect, so that the test proves nothing")
		}
	})
}

// A member is removed while it does not run. When it returns, it gets the blocks up to its removal, and learns why it is alone.
func TestLargeReturningMemberLearnsOfItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPermissionedNetwork(t, 3)
		defer w.stop()
		r := &rules{testNetwork: w}
		r.commit(w.tx("for all"), 0, 1, 2)
		w.stopNode(2)
		for i := range 40 {
			r.commit(w.tx(fmt.Sprint("while it is away ", i)), 0, 1)
		}
		r.change([]int{0, 1}, remove(2))
		removal := r.height
		r.commit(w.tx("for the others"), 0, 1)
		w.restart(2, func(*node.Config) {})
		w.waitFor(10*time.Second, "the removed member has the blocks up to its removal", func() bool { return w.nodes[2].Tip().Height == removal })
		w.waitFor(time.Minute, "the removed member is disconnected", func() bool { return len(w.nodes[2].Neighbours()) == 0 })
		time.Sleep(time.Minute)
		connected := 0
		for range 60 {
			time.Sleep(time.Second)
			connected += len(w.nodes[2].Neighbours())
		}
		if tip := w.nodes[2].Tip().Height; tip != removal || connected > 0 {
			t.Errorf("the removed member is at height %d, want %d, and was connected for %d s", tip, removal, connected)
		}
		if err := w.nodes[2].Ready(); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("block at height %d has removed this peer", removal)) {
			t.Errorf("the removed member reports %v", err)
		}
	})
}

// addr returns the address of a node's socket.
func (w *testNetwork) addr(i int) string { return fmt.Sprintf("%s:4001", w.configs[i].SourceIP) }

// A member is added, removed and added again. Each time it connects or disconnects within seconds.
func TestMemberIsAddedRemovedAndAddedAgain(t *testing.T) { removedFor(t, 0, 3*time.Second) }

// While a member is refused, it and the others dial each other hundreds of times.
func TestSoakLongRemovedMemberIsAddedAgain(t *testing.T) { removedFor(t, 10*time.Minute) }

// removedFor removes a member for each of the given times.
func removedFor(t *testing.T, pauses ...time.Duration) {
	for _, open := range []bool{false, true} {
		t.Run(fmt.Sprintf("open=%v", open), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				in, out := add(3), remove(3)
				var w *testNetwork
				if open {
					w = newTestNetwork(t, 4, func(_ int, c *node.Config) { c.Memory = ledger.NewMemory() })
					in, out = chain.Step{Action: chain.Readmit, Key: nodeKey(3).Public()}, chain.Step{Action: chain.Exclude, Key: nodeKey(3).Public()}
				} else {
					w = newPermissionedNetwork(t, 4)
				}
				defer w.stop()
				r := &rules{testNetwork: w}
				for _, pause := range pauses {
					r.change([]int{0, 1, 2}, out)
					w.waitFor(6*time.Second, "node 3 is disconnected", func() bool { return len(w.nodes[3].Neighbours()) == 0 })
					time.Sleep(pause)
					r.commit(w.tx("without node 3"), 0, 1, 2)
					r.change([]int{0, 1, 2}, in)
					took := w.waitFor(6*time.Second, "node 3 is connected again", func() bool { return len(w.nodes[3].Neighbours()) > 0 })
					t.Logf("connected %v after the block, refused for %v", took, pause)
					r.commit(w.tx("with node 3"), 0, 1, 2, 3)
					w.waitFor(40*time.Second, "node 3 is connected to all", func() bool { return len(w.nodes[3].Neighbours()) == 3 })
				}
			})
		})
	}
}

// liar is a peer that claims to have a million blocks, and asks each neighbour for blocks and transactions.
type liar struct {
	host *p2p.Host
	mu   sync.Mutex
	ups  int      // guarded by mu; number of calls of PeerUp
	got  []string // guarded by mu; received messages
}

func (l *liar) PeerUp(p wire.PeerID, _ wire.Hello) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ups++
	l.host.Send(p, wire.Catchup, message.Encode(&message.GetRange{RequestID: 1, From: 1, Upto: 5, MaxBytes: 1 << 20}))
	l.host.Send(p, wire.Blocks, message.Encode(&message.Pull{Headers: true}))
}
func (l *liar) PeerDown(wire.PeerID) {}
func (l *liar) Receive(_ wire.PeerID, lane wire.Lane, msg []byte) {
	m, err := message.Decoder{Limits: genesis.MaxLimits()}.Decode(lane, msg)
	chunk, isChunk := m.(*message.Chunk)
	_, isRequest := m.(*message.GetRange)
	if err != nil || !isRequest && !(isChunk && chunk.Size == 0) {
		l.record(fmt.Sprintf("%T %v", m, err))
	}
}

func (l *liar) record(what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.got = append(l.got, what)
}

// newLiar runs a stranger that dials some nodes, until the returned function is called.
func (w *testNetwork) newLiar(bootstrap ...int) (*liar, func()) {
	w.t.Helper()
	return w.newLiarWith(nodeKey(50), bootstrap...)
}

// newLiarWith is newLiar for a peer with a given key.
func (w *testNetwork) newLiarWith(key sig.Key, bootstrap ...int) (*liar, func()) {
	return w.newLiarWithBase(key, 1, bootstrap...)
}

// newLiarWithBase is newLiarWith for a peer that claims to have deleted the blocks below a height.
func (w *testNetwork) newLiarWithBase(key sig.Key, base uint64, bootstrap ...int) (*liar, func()) {
	w.t.Helper()
	c := w.linkConfig(50)
	state := chain.AtGenesis(w.genesis)
	config := p2p.Config{
		Key: key, Network: p2p.Network{ID: w.genesis.ID(), State: func() *chain.State { return state }},
		Listen: c.Listen, SourceIP: c.SourceIP, ListenPacket: c.ListenPacket, Logger: testkit.Logger(w.t, "the stranger"),
		Status: func() (uint64, uint64) { return 1e6, base },
	}
	for _, b := range bootstrap {
		config.Bootstrap = append(config.Bootstrap, w.nodes[b].Addrs()...)
	}
	l := &liar{}
	config.Validate = func(context.Context, wire.PeerID, []byte) p2p.Verdict {
		l.record("gossip")
		return p2p.VerdictAccept
	}
	host, err := p2p.Listen(config)
	if err != nil {
		w.t.Fatal(err)
	}
	l.host = host
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error)
	go func() { ended <- host.Run(ctx, l) }()
	return l, func() {
		cancel()
		if err := <-ended; err != nil {
			w.t.Error(err)
		}
	}
}

// A stranger who claims to be far ahead gets no connection, not even from a node that is behind. If the operator has named
// him by mistake, he gets a connection for a while, and no data.
func TestLargeStrangerWhoClaimsToBeAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPermissionedNetwork(t, 3)
		defer w.stop()
		r := &rules{testNetwork: w}
		for i := range 5 {
			r.commit(w.tx(fmt.Sprint("payload ", i)), 0, 1, 2)
		}
		w.stopNode(2)
		w.restart(2, func(*node.Config) {}) // is behind again
		l, stop := w.newLiar(0, 1, 2)
		defer stop()
		time.Sleep(30 * time.Second)
		if l.ups > 0 {
			t.Fatalf("the stranger had %d connections", l.ups)
		}
		w.stopNode(2)
		w.restart(2, func(c *node.Config) { c.Bootstrap = append(l.host.Addrs(), c.Bootstrap...) })
		w.waitFor(5*time.Second, "the stranger is dialled", func() bool { return len(l.host.Neighbours()) == 1 })
		for i := range 10 {
			r.commit(w.tx(fmt.Sprint("meanwhile ", i)), 2, 0, 1)
		}
		w.waitFor(time.Minute, "the stranger is disconnected", func() bool { return len(l.host.Neighbours()) == 0 })
		time.Sleep(5 * time.Minute)
		if l.ups > 1 || len(l.got) > 0 {
			t.Errorf("the stranger had %d connections, and received %v", l.ups, l.got)
		}
		r.commit(w.tx("afterwards"), 0, 1, 2)
	})
}
