package txroute

import (
	"maps"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	ms    = time.Millisecond
	delay = 50 * ms // of each link
)

// testNet runs cores in steps of a millisecond. Gossip reaches all pools, and a block all peers, after twice the delay of a link.
type testNet struct {
	t      *testing.T
	now    time.Time
	peers  map[wire.PeerID]*testPeer
	ids    []wire.PeerID
	events map[time.Time][]func()

	leader      wire.PeerID
	queueing    time.Duration // how long the leader keeps a transaction
	censors     bool          // the leader orders nothing
	losesGossip bool
	submitted   map[block.ID]time.Time
	latency     map[block.ID]time.Duration // of committed transactions
	copies      int                        // transactions in messages
}

type testPeer struct {
	*Core
	pool map[block.ID]bool
	own  []*block.Tx // of its clients
	// hold returns for how long the peer holds back routed transactions that it receives; negative: for ever. Nil: not at all.
	hold func() time.Duration
	lie  []message.Route // advertised instead of its routes; nil: it is honest
}

// newNet connects peers, whose names are single letters. A link is a pair of names. Capital letters are orderers, and the first of them
// leads. Digits are peers of an older release.
func newNet(t *testing.T, links ...string) *testNet {
	n := &testNet{
		t: t, now: time.Unix(1000, 0), peers: map[wire.PeerID]*testPeer{}, events: map[time.Time][]func(){},
		submitted: map[block.ID]time.Time{}, latency: map[block.ID]time.Duration{},
	}
	for _, l := range links {
		for _, name := range l {
			p := &testPeer{pool: map[block.ID]bool{}}
			p.Core = New(Config{Self: wire.PeerID(name), MeshDegree: 3, Pending: func() []*block.Tx { return n.uncommitted(p.own) }}, uint64(name))
			n.peers[wire.PeerID(name)] = p
		}
	}
	n.ids = slices.Sorted(maps.Keys(n.peers))
	orderers := slices.DeleteFunc(slices.Clone(n.ids), func(id wire.PeerID) bool { return id < "A" || id > "Z" })
	n.leader = orderers[0]
	for _, p := range n.peers {
		p.SetOrderers(n.now, orderers)
		p.SetMembers(n.now, 1000)
	}
	for _, l := range links {
		a, b := wire.PeerID(l[:1]), wire.PeerID(l[1:])
		routes := a > "9" && b > "9"
		n.peers[a].PeerUp(n.now, b, routes, delay)
		n.peers[b].PeerUp(n.now, a, routes, delay)
	}
	n.run(2 * time.Second)
	return n
}

func (n *testNet) uncommitted(list []*block.Tx) []*block.Tx {
	return slices.DeleteFunc(slices.Clone(list), func(t *block.Tx) bool { return n.latency[t.ID()] > 0 })
}

func (n *testNet) after(d time.Duration, fn func()) {
	at := n.now.Add(max(d.Round(ms), ms))
	n.events[at] = append(n.events[at], fn)
}

func (n *testNet) run(d time.Duration) {
	for end := n.now.Add(d); n.now.Before(end); n.now = n.now.Add(ms) {
		for _, fn := range n.events[n.now] {
			fn()
		}
		delete(n.events, n.now)
		for _, id := range n.ids {
			p := n.peers[id]
			if deadline.Due(p.Deadline(), n.now) {
				p.Tick(n.now)
			}
			if deadline.Due(p.Deadline(), n.now) {
				n.t.Fatalf("the deadline of %s is still due after Tick", id)
			}
			for _, x := range p.Effects() {
				n.apply(id, x)
			}
		}
	}
}

func (n *testNet) apply(from wire.PeerID, x Effect) {
	switch x := x.(type) {
	case Gossip:
		n.after(2*delay, func() {
			for _, id := range n.ids {
				if !n.losesGossip {
					n.addToPool(id, x.Txs)
				}
			}
		})
	case Send:
		for _, to := range x.To {
			n.after(delay, func() { n.deliver(from, to, x.Msg) })
		}
	}
}

func (n *testNet) deliver(from, to wire.PeerID, m message.Message) {
	p := n.peers[to]
	if routes, ok := m.(*message.Routes); ok {
		if lie := n.peers[from].lie; lie != nil {
			routes = &message.Routes{List: lie}
		}
		p.OnRoutes(n.now, from, routes)
		return
	}
	batch := m.(*message.Txs)
	n.copies += len(batch.Txs)
	receive := func() {
		n.addToPool(to, batch.Txs)
		p.OnRouted(n.now, from, batch.Orderers, batch.Txs)
	}
	if p.hold == nil {
		receive()
	} else if d := p.hold(); d >= 0 {
		n.after(d, receive)
	}
}

func (n *testNet) addToPool(id wire.PeerID, list []*block.Tx) {
	list = slices.DeleteFunc(slices.Clone(list), func(t *block.Tx) bool { return n.peers[id].pool[t.ID()] })
	for _, t := range list {
		n.peers[id].pool[t.ID()] = true
	}
	if id != n.leader || n.censors || len(list) == 0 {
		return
	}
	n.after(n.queueing+2*delay, func() {
		for _, t := range list {
			n.latency[t.ID()] = n.now.Sub(n.submitted[t.ID()])
		}
		for _, p := range n.peers {
			p.Committed(n.now, id, uint64(len(n.latency)), list)
		}
	})
}

func testTx(nonce, size int) *block.Tx {
	return block.TxFields{Nonce: uint64(nonce), Expiry: 1, Payload: make([]byte, size)}.WithSignature(block.Signature{})
}

func (n *testNet) submit(at wire.PeerID) block.ID {
	t := testTx(len(n.submitted), 250)
	n.submitted[t.ID()] = n.now
	n.addToPool(at, []*block.Tx{t})
	n.peers[at].own = append(n.peers[at].own, t)
	n.peers[at].Submit(n.now, []*block.Tx{t})
	return t.ID()
}

// submitLost submits a transaction whose first copies are lost.
func (n *testNet) submitLost(at wire.PeerID) {
	n.submit(at)
	n.peers[at].Tick(n.now)
	n.peers[at].Effects()
}

// load submits ten transactions a second, and returns the last one.
func (n *testNet) load(at wire.PeerID, d time.Duration) (last block.ID) {
	for range d / (100 * ms) {
		last = n.submit(at)
		n.run(100 * ms)
	}
	return last
}

// holders returns the names of the peers whose pools have had a transaction.
func (n *testNet) holders(id block.ID) (names string) {
	for _, p := range n.ids {
		if n.peers[p].pool[id] {
			names += string(p)
		}
	}
	return names
}

// nextHop returns a peer's next hop to the leader.
func (n *testNet) nextHop(id wire.PeerID) *testPeer {
	return n.peers[n.peers[id].table.orderers[0].hop.id]
}

// wantCommitted checks that all transactions are committed within a time.
func (n *testNet) wantCommitted(within time.Duration) {
	n.t.Helper()
	n.run(within)
	if len(n.latency) != len(n.submitted) {
		n.t.Fatalf("%d of %d transactions are committed", len(n.latency), len(n.submitted))
	}
	if worst := slices.Max(slices.Collect(maps.Values(n.latency))); worst > within {
		n.t.Errorf("a transaction took %v, want at most %v", worst, within)
	}
}

func (n *testNet) wantStats(id wire.PeerID, want Stats) {
	n.t.Helper()
	if got := n.peers[id].Stats(); got != want {
		n.t.Errorf("%s counts %+v, want %+v", id, got, want)
	}
}

func drop() time.Duration { return -1 }
