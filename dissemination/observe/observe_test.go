package observe

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

var start = time.Unix(1_700_000_000, 0)

// net is a full mesh with a latency of 10 ms.
type net struct {
	t        *testing.T
	now      time.Time
	ids      []wire.PeerID
	cores    map[wire.PeerID]*Core
	inFlight []sent
	heard    map[wire.PeerID][]arrival.Reported // reported arrivals, by observer
	at       map[string]time.Time               // when an observer learned of an arrival
	charged  []effect.Charge
	count    map[wire.PeerID]int        // number of messages received, by peer
	bytes    int                        // size of all Arrivals messages
	pooled   []string                   // reported pool arrivals
	looks    map[wire.PeerID][]block.ID // transactions that each peer watches for in its pool
}

type sent struct {
	at       time.Time
	from, to wire.PeerID
	msg      message.Message
}

const way = 10 * time.Millisecond

var decoder message.Decoder

func newNet(t *testing.T, peers int) *net {
	n := &net{t: t, now: start, cores: map[wire.PeerID]*Core{}, heard: map[wire.PeerID][]arrival.Reported{}, at: map[string]time.Time{}, count: map[wire.PeerID]int{}, looks: map[wire.PeerID][]block.ID{}}
	for i := range peers {
		id := wire.PeerID(fmt.Sprint("peer ", i))
		n.ids = append(n.ids, id)
		n.cores[id] = New(id, 0, uint64(i))
	}
	return n
}

func (n *net) link(a, b wire.PeerID) {
	for _, x := range [][2]wire.PeerID{{a, b}, {b, a}} {
		n.cores[x[0]].PeerUp(x[1])
		n.cores[x[0]].SupportsObserve(n.now, x[1])
	}
}

func mesh(t *testing.T, peers int) *net {
	n := newNet(t, peers)
	for i, a := range n.ids {
		for _, b := range n.ids[i+1:] {
			n.link(a, b)
		}
	}
	return n
}

func blockID(height uint64) block.ID { return block.ID{byte(height), byte(height >> 8), 7} }

// accept makes a peer accept a block with a latency.
func (n *net) accept(id wire.PeerID, height uint64, latency time.Duration) {
	n.cores[id].Accepted(n.now, arrival.Accepted{
		Height: height, ID: blockID(height), Latency: latency, At: n.now,
		Facts: arrival.Facts{Via: arrival.Push, From: n.ids[0], Hop: 1},
	})
}

// play simulates a period of time.
func (n *net) play(d time.Duration) {
	for end := n.now.Add(d); n.now.Before(end); n.now = n.now.Add(time.Millisecond) {
		var due []sent
		n.inFlight = slices.DeleteFunc(n.inFlight, func(s sent) bool {
			if s.at.After(n.now) {
				return false
			}
			due = append(due, s)
			return true
		})
		for _, s := range due {
			n.arrive(s)
		}
		for _, id := range n.ids {
			c := n.cores[id]
			if at := c.Deadline(); !at.IsZero() && !at.After(n.now) {
				c.Tick(n.now)
			}
			n.do(id, c.Effects())
		}
	}
}

func (n *net) arrive(s sent) {
	n.count[s.to]++
	if _, err := decoder.Decode(s.msg.Lane(), message.Encode(s.msg)); err != nil {
		n.t.Errorf("%s sends an invalid message: %v", s.from, err)
	}
	switch m := s.msg.(type) {
	case *message.Observe:
		if m.Hop > 0 && len(m.Txs) > 0 {
			n.t.Errorf("%s forwards the watched transactions", s.from)
		}
		n.cores[s.to].OnObserve(n.now, s.from, m)
	case *message.Arrivals:
		n.bytes += message.Size(m)
		n.cores[s.to].OnArrivals(n.now, s.from, m)
	default:
		n.t.Fatalf("%s sends the unexpected message %T", s.from, m)
	}
}

func (n *net) do(id wire.PeerID, list []effect.Effect) {
	for _, x := range list {
		switch x := x.(type) {
		case effect.Send:
			for _, to := range x.To {
				n.inFlight = append(n.inFlight, sent{n.now.Add(way), id, to, x.Msg})
			}
		case effect.Observed:
			n.heard[id] = append(n.heard[id], x.Arrivals...)
			for _, a := range x.Arrivals {
				n.at[fmt.Sprint(id, "/", a.Peer, "/", a.Height)] = n.now
			}
			for _, p := range x.Pooled {
				n.pooled = append(n.pooled, fmt.Sprintf("%s has %x after %v", p.Peer, p.Tx[0], p.At.Sub(start)))
			}
		case effect.WatchPool:
			n.looks[id] = x.Txs
		case effect.Charge:
			n.charged = append(n.charged, x)
		default:
			n.t.Fatalf("%s has the unexpected effect %T", id, x)
		}
	}
}

// An observer gets every neighbour's arrivals within 300 ms, and the last arrivals from before the subscription.
func TestNeighboursAreObserved(t *testing.T) {
	n := mesh(t, 5)
	for h := uint64(1); h <= 100; h++ {
		for _, id := range n.ids {
			n.accept(id, h, 40*time.Millisecond)
		}
		n.play(20 * time.Millisecond)
	}
	if len(n.count) > 0 {
		t.Fatalf("%v messages without a viewer", n.count)
	}
	watcher := n.ids[1]
	n.cores[watcher].Watch(n.now, true)
	n.play(time.Second)
	if got := len(n.heard[watcher]); got != 4*100 {
		t.Errorf("a new observer gets %d arrivals, want all 100 of each neighbour", got)
	}
	n.heard[watcher], n.count, n.bytes = nil, map[wire.PeerID]int{}, 0
	const blocks = 200
	for h := uint64(101); h <= 100+blocks; h++ {
		accepted := n.now
		for _, id := range n.ids {
			n.accept(id, h, 40*time.Millisecond)
		}
		n.play(300 * time.Millisecond)
		for _, id := range n.ids {
			if at, ok := n.at[fmt.Sprint(watcher, "/", id, "/", h)]; id != watcher && (!ok || at.Sub(accepted) > 300*time.Millisecond) {
				t.Fatalf("the arrival of block %d at %s was reported at %v, want within 300 ms", h, id, at)
			}
		}
	}
	if got := len(n.heard[watcher]); got != 4*blocks {
		t.Errorf("%d arrivals were reported, want %d, each once", got, 4*blocks)
	}
	want := arrival.Reported{Peer: n.ids[2], Reporter: n.ids[2], Accepted: arrival.Accepted{
		Height: 101, ID: block.ID{101, 0, 7}, Latency: 40 * time.Millisecond, Facts: arrival.Facts{Via: arrival.Push, From: n.ids[0], Hop: 1},
	}}
	if !slices.Contains(n.heard[watcher], want) {
		t.Errorf("reported %+v, want %+v among them", n.heard[watcher][:4], want)
	}
	if limit := 4*blocks + 4*4; n.count[watcher] > limit {
		t.Errorf("the observer got %d messages, want at most %d", n.count[watcher], limit)
	}
	if each := n.bytes / (4 * blocks); each > 45 {
		t.Errorf("an arrival takes %d bytes with its message, want 45 at most", each)
	}
	n.wantNoCharge()
}

func (n *net) wantNoCharge() {
	n.t.Helper()
	if len(n.charged) > 0 {
		n.t.Errorf("%d charges of honest peers, the first is %+v", len(n.charged), n.charged[0])
	}
}

// However fast blocks arrive, a neighbour sends an observer at most four reports a second.
func TestReportsAreLimited(t *testing.T) {
	n := mesh(t, 2)
	n.cores[n.ids[0]].Watch(n.now, true)
	n.play(time.Second)
	n.count = map[wire.PeerID]int{}
	for h := uint64(1); h <= 1000; h++ {
		n.accept(n.ids[0], h, 0)
		n.accept(n.ids[1], h, 0)
		n.play(10 * time.Millisecond)
	}
	if got := n.count[n.ids[0]]; got > 40 || got < 30 {
		t.Errorf("%d messages in ten seconds, want 40 at most", got)
	}
	if got := len(n.heard[n.ids[0]]); got < 970 {
		t.Errorf("%d of 1000 arrivals were reported", got)
	}
	n.wantNoCharge()
}

// Soon after the last page is closed there are no more reports. Reloading a page sends no subscription. An observer
// that disappears gets no reports after a minute.
func TestSubscriptionsExpire(t *testing.T) {
	n := mesh(t, 3)
	watcher := n.cores[n.ids[0]]
	height := uint64(0)
	blocks := func(d time.Duration) {
		for end := n.now.Add(d); n.now.Before(end); {
			height++
			for _, id := range n.ids {
				n.accept(id, height, 0)
			}
			n.play(time.Second)
		}
	}
	watcher.Watch(n.now, true)
	blocks(5 * time.Second)
	watcher.Watch(n.now, false)
	blocks(3 * time.Second)
	watcher.Watch(n.now, true)
	blocks(60 * time.Second)
	if got, want := len(n.heard[n.ids[0]]), 2*int(height); got != want {
		t.Errorf("%d arrivals were reported, want %d, since the page was only reloaded", got, want)
	}
	watcher.Watch(n.now, false)
	blocks(linger + time.Second)
	n.count = map[wire.PeerID]int{}
	blocks(time.Minute)
	if len(n.count) > 0 {
		t.Errorf("%v messages after the last page was closed", n.count)
	}
	watcher.Watch(n.now, true)
	blocks(time.Second)
	n.cores[n.ids[0]] = New(n.ids[0], 0, 9) // the observer restarts without its subscription
	blocks(subscriptionTTL)
	n.count = map[wire.PeerID]int{}
	blocks(time.Minute)
	if len(n.count) > 0 {
		t.Errorf("%v messages after the subscription has expired, want none", n.count)
	}
}

// Neighbours that do not support the messages get no subscription. Those that connect while there is a viewer do.
func TestOldReleasesAreNotSubscribed(t *testing.T) {
	n := newNet(t, 3)
	n.cores[n.ids[0]].Watch(n.now, true)
	n.cores[n.ids[0]].PeerUp(n.ids[1]) // an older release
	n.link(n.ids[0], n.ids[2])
	n.play(time.Minute)
	if n.count[n.ids[1]] != 0 || n.count[n.ids[2]] == 0 {
		t.Errorf("%v messages, want some to the third peer only", n.count)
	}
}

// Implausible arrivals are not reported to the driver.
func TestImplausibleArrivalsAreDropped(t *testing.T) {
	n := mesh(t, 2)
	c, other := n.cores[n.ids[0]], n.ids[1]
	c.Watch(n.now, true)
	for h := uint64(4990); h <= 5000; h++ {
		n.accept(n.ids[0], h, time.Second)
	}
	ref := func(h uint64) uint64 { return message.ShortID(blockID(h)) }
	for _, x := range []struct {
		name string
		a    message.Arrived
		want int
	}{
		{"far behind", message.Arrived{Height: 5, ShortBlockID: 1}, 0},
		{"valid", message.Arrived{Height: 5000, ShortBlockID: ref(5000), Latency: time.Second}, 1},
		{"reported before", message.Arrived{Height: 5000, ShortBlockID: ref(5000), Latency: time.Second}, 0},
		{"another block", message.Arrived{Height: 4999, ShortBlockID: 3, Latency: time.Second}, 0},
		{"in the future", message.Arrived{Height: 4999, ShortBlockID: ref(4999), Latency: time.Minute}, 0},
		{"a little late", message.Arrived{Height: 4999, ShortBlockID: ref(4999), Latency: 900 * time.Millisecond}, 1},
		{"the next", message.Arrived{Height: 5001, ShortBlockID: 1}, 1},
		{"far ahead", message.Arrived{Height: 5100, ShortBlockID: 1}, 0},
		{"of an unknown peer", message.Arrived{Height: 4995, ShortBlockID: ref(4995), Peer: 77}, 0},
	} {
		x.a.Via = arrival.Push
		c.OnArrivals(n.now, other, &message.Arrivals{Observer: c.id, List: []message.Arrived{x.a}})
		n.do(n.ids[0], c.Effects())
		if got := len(n.heard[n.ids[0]]); got != x.want {
			t.Errorf("%s: %d arrivals are accepted, want %d", x.name, got, x.want)
		}
		n.heard[n.ids[0]] = nil
	}
}

// unlink ends a connection.
func (n *net) unlink(a, b wire.PeerID) {
	n.cores[a].PeerDown(b)
	n.cores[b].PeerDown(a)
	n.inFlight = slices.DeleteFunc(n.inFlight, func(s sent) bool { return s.from == a && s.to == b || s.from == b && s.to == a })
}

// An observer keeps getting reports after a reconnect, after the end of its hash chain, and while its page is closed
// and opened again.
func TestReportsContinueAfterReconnects(t *testing.T) {
	n := mesh(t, 2)
	watcher, other := n.ids[0], n.ids[1]
	c := n.cores[watcher]
	c.Watch(n.now, true)
	height := uint64(0)
	wantReport := func(when string) {
		t.Helper()
		height++
		n.accept(other, height, 0)
		n.play(300 * time.Millisecond)
		if _, ok := n.at[fmt.Sprint(watcher, "/", other, "/", height)]; !ok {
			t.Errorf("%s the observer gets no report", when)
		}
	}
	n.play(100 * time.Millisecond)
	wantReport("at first")
	n.unlink(watcher, other)
	n.link(watcher, other)
	n.play(100 * time.Millisecond)
	wantReport("after a reconnect")
	c.round = message.MaxRounds - 1
	n.play(2 * renewInterval)
	wantReport("after the end of a hash chain")
	for range 100 {
		c.Watch(n.now, false)
		n.play(900 * time.Millisecond)
		c.Watch(n.now, true)
		n.play(100 * time.Millisecond)
	}
	wantReport("after the page was closed and opened repeatedly")
	n.wantNoCharge()
}

// Arrivals that are too old are not reported, since no observer would accept them.
func TestOldArrivalsAreNotReported(t *testing.T) {
	n := mesh(t, 2)
	n.cores[n.ids[0]].Watch(n.now, true)
	n.accept(n.ids[1], 1, 2*message.MaxLatency)
	n.accept(n.ids[1], 2, message.MaxLatency)
	n.play(time.Second)
	if got := n.heard[n.ids[0]]; len(got) != 1 || got[0].Height != 2 {
		t.Errorf("reported %+v, want only the second block", got)
	}
}

// The number of known short IDs is limited, however many peers connect and disconnect.
func TestNamesAreBounded(t *testing.T) {
	c := New("self", 0, 1)
	for i := range maxNames + 10 {
		id := wire.PeerID(fmt.Sprint(i))
		c.PeerUp(id)
		c.PeerDown(id)
	}
	if got := len(c.view.names); got > maxNames {
		t.Errorf("%d short IDs are known, want at most %d", got, maxNames)
	}
}

// Peers with the same seed, and a peer that starts again with its seed, are different observers.
func TestObserversOfOneSeedDiffer(t *testing.T) {
	n := newNet(t, 2)
	known := map[uint64]bool{}
	for _, id := range []wire.PeerID{n.ids[0], n.ids[1], n.ids[0]} {
		c := New(id, 0, 42)
		c.Watch(n.now, true)
		known[c.id] = true
		n.now = n.now.Add(time.Second)
	}
	if len(known) != 3 {
		t.Errorf("3 observers have %d different IDs", len(known))
	}
}
