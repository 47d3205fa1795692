package observe

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// sparse returns a network in which every peer has some neighbours, and knows the short IDs of all peers.
func sparse(t *testing.T, peers, links int) *net {
	n := newNet(t, peers)
	names := map[uint64]wire.PeerID{}
	for _, id := range n.ids {
		names[message.ShortPeerID(id)] = id
	}
	rng, linked := rand.New(rand.NewPCG(1, 2)), map[[2]int]bool{}
	for i := range n.ids {
		n.cores[n.ids[i]] = New(n.ids[i], 8, uint64(i))
		n.cores[n.ids[i]].SetMembers(peers)
		n.cores[n.ids[i]].SetMemberNames(maps.Clone(names))
	}
	for i := range n.ids {
		for range links / 2 {
			if j := rng.IntN(peers); j != i && !linked[[2]int{min(i, j), max(i, j)}] {
				linked[[2]int{min(i, j), max(i, j)}] = true
				n.link(n.ids[i], n.ids[j])
			}
		}
	}
	return n
}

// blocks makes all peers accept blocks, and returns the last height.
func (n *net) blocks(from uint64, count int, every time.Duration) uint64 {
	for range count {
		for _, id := range n.ids {
			n.accept(id, from, 40*time.Millisecond)
		}
		from++
		n.play(every)
	}
	return from
}

// In a network that is not a full mesh, an observer gets every peer's arrivals once, from the peer itself or through
// neighbours. When forwarding peers disconnect, the reports continue after the next renewal.
func TestDistantPeersAreObserved(t *testing.T) {
	testkit.Slow(t)
	n := sparse(t, 150, 20)
	watcher := n.ids[3]
	c := n.cores[watcher]
	c.Watch(n.now, true)
	n.play(time.Second)
	next := n.blocks(1, 30, time.Second)
	n.play(2 * time.Second)
	heard := map[string]int{}
	direct := 0
	for _, a := range n.heard[watcher] {
		heard[fmt.Sprint(a.Peer, "/", a.Height)]++
		if a.Reporter == a.Peer {
			direct++
		} else if c.neighbour(a.Peer) != nil {
			t.Fatalf("%s reports for %s, which is a neighbour itself", a.Reporter, a.Peer)
		}
	}
	if want := 30 * (len(n.ids) - 1); len(heard) != want || len(n.heard[watcher]) != want {
		t.Errorf("%d arrivals were reported, %d of them different, want %d, each once", len(n.heard[watcher]), len(heard), want)
	}
	if want := 30 * len(c.neighbours); direct != want {
		t.Errorf("%d arrivals were reported by the peers themselves, want all %d of the neighbours", direct, want)
	}
	gone := c.neighbours[0].id // also ends the reports that this neighbour forwards
	for _, id := range n.ids {
		n.cores[id].PeerDown(gone)
	}
	n.ids = slices.DeleteFunc(n.ids, func(id wire.PeerID) bool { return id == gone })
	n.inFlight = slices.DeleteFunc(n.inFlight, func(s sent) bool { return s.to == gone || s.from == gone })
	n.heard[watcher] = nil
	n.blocks(next, 30, time.Second)
	n.play(2 * time.Second)
	if got, want := len(n.heard[watcher]), 30*(len(n.ids)-1); got != want {
		t.Errorf("%d arrivals were reported after a neighbour had disconnected, want %d", got, want)
	}
	c.Watch(n.now, false)
	n.play(linger + 2*time.Second)
	n.count = map[wire.PeerID]int{}
	n.blocks(next+30, 5, time.Second)
	if len(n.count) > 0 {
		t.Errorf("%d peers got messages after the page was closed, want none", len(n.count))
	}
	n.wantNoCharge()
}

// A hostile neighbour's forged subscriptions reach few peers: four are accepted from it, and sixteen of distant
// observers in all. However often it repeats them, they are forwarded every five seconds at most.
func TestForgedSubscriptionsReachFewPeers(t *testing.T) {
	n := sparse(t, 30, 40)
	c := n.cores[n.ids[0]]
	passed := func() int {
		defer c.Effects()
		return len(n.sentBy(c))
	}
	id, round := uint64(0), 1
	for _, pest := range c.neighbours {
		for range 20 {
			id++
			c.OnObserve(n.now, pest.id, subscription(id, 1, 1))
		}
		for range 20 {
			round++
			c.OnObserve(n.now, pest.id, subscription(1, round%message.MaxRounds, 1))
		}
	}
	if len(c.observers) != maxDistant || len(c.neighbours) < 2*maxDistant/maxPerNeighbour {
		t.Errorf("%d observers are known with %d neighbours, want %d", len(c.observers), len(c.neighbours), maxDistant)
	}
	if got, most := passed(), maxDistant*fanout; got > most {
		t.Errorf("%d messages were forwarded, want at most %d", got, most)
	}
	for range 20 {
		over := subscription(1, message.MaxRounds, 1)
		over.End = true
		c.OnObserve(n.now, c.neighbours[0].id, over)
	}
	if got := passed(); got > fanout {
		t.Errorf("%d messages end a subscription, want at most %d", got, fanout)
	}
	by := map[wire.PeerID]int{}
	for _, o := range c.observers {
		if by[o.via]++; by[o.via] > maxPerNeighbour {
			t.Fatalf("%d observers are known through one neighbour, want at most %d", by[o.via], maxPerNeighbour)
		}
	}
	own := c.neighbours[len(c.neighbours)-1].id
	if c.OnObserve(n.now, own, subscription(1<<40, 1, 0)); len(c.observers) != maxDistant+1 {
		t.Error("there is no room left for a neighbour that observes itself")
	}
}

// subscription returns the subscription of an observer whose hash chain begins with a secret.
func subscription(secret uint64, round, hop int) *message.Observe {
	return &message.Observe{Observer: message.Follow(secret, message.MaxRounds), Round: round, Hop: hop, Key: message.Follow(secret, message.MaxRounds-round)}
}

// A peer that forwards a subscription cannot renew it in the observer's place, to get the reports itself.
func TestOnlyTheObserverRenews(t *testing.T) {
	n := sparse(t, 3, 0)
	n.link(n.ids[0], n.ids[1])
	n.link(n.ids[0], n.ids[2])
	c := n.cores[n.ids[0]]
	c.OnObserve(n.now, n.ids[1], subscription(7, 5, 1))
	n.now = n.now.Add(renewInterval)
	forged := subscription(7, 5, 0)
	forged.Round++
	c.OnObserve(n.now, n.ids[2], forged)
	forged.Round--
	forged.Key++
	c.OnObserve(n.now, n.ids[2], forged)
	if n.do(n.ids[0], c.Effects()); len(n.charged) != 1 || n.charged[0].Peer != n.ids[2] || c.observers[0].via != n.ids[1] {
		t.Errorf("charged %+v, and reports go to %q, want the forger charged and no reports to it", n.charged, c.observers[0].via)
	}
	over := subscription(7, 5, 1)
	over.End = true
	if c.OnObserve(n.now, n.ids[2], over); c.observers[0].ended {
		t.Error("somebody else than who forwarded the subscription ended it")
	}
	if c.OnObserve(n.now, n.ids[2], subscription(7, 6, 3)); c.observers[0].via != n.ids[2] {
		t.Errorf("reports go to %q, want the peer that forwarded the renewal first", c.observers[0].via)
	}
}

// sentBy returns the messages that a core sends.
func (n *net) sentBy(c *Core) (out []sent) {
	before := n.inFlight
	n.inFlight = nil
	n.do(c.self, c.Effects())
	out, n.inFlight = n.inFlight, before
	return out
}

// Only a neighbour's own reports about itself count, and none about this peer.
func TestNeighboursReportForThemselves(t *testing.T) {
	n := sparse(t, 3, 0)
	n.link(n.ids[0], n.ids[1])
	n.link(n.ids[0], n.ids[2])
	c := n.cores[n.ids[0]]
	c.Watch(n.now, true)
	say := func(from, who wire.PeerID, height uint64) (report []arrival.Reported) {
		a := message.Arrived{Height: height, ShortBlockID: height, Via: arrival.Push}
		if from != who {
			a.Peer = message.ShortPeerID(who)
		}
		c.OnArrivals(n.now, from, &message.Arrivals{Observer: c.id, List: []message.Arrived{a}})
		n.heard = map[wire.PeerID][]arrival.Reported{}
		n.do(n.ids[0], c.Effects())
		return n.heard[n.ids[0]]
	}
	if got := say(n.ids[1], n.ids[2], 1); len(got) != 1 || got[0].Reporter != n.ids[1] {
		t.Errorf("before the peer's own report: reported %+v, want the other neighbour's report", got)
	}
	if got := say(n.ids[2], n.ids[2], 2); len(got) != 1 || got[0].Reporter != n.ids[2] {
		t.Errorf("reported %+v, want the peer's own report", got)
	}
	if got := say(n.ids[1], n.ids[2], 3); len(got) > 0 {
		t.Errorf("another peer's report %+v about a neighbour was accepted", got)
	}
	if got := say(n.ids[1], n.ids[0], 3); len(got) > 0 {
		t.Errorf("a report %+v about the observer itself was accepted", got)
	}
	c.PeerDown(n.ids[2])
	if got := say(n.ids[1], n.ids[2], 4); len(got) != 1 {
		t.Errorf("reported %+v of a former neighbour, want one arrival", got)
	}
}

// Many peers can be observers at the same time. Each gets every peer's arrivals, and no peer is charged. A flood of
// reports uses little memory.
func TestManyObserveAtADistance(t *testing.T) {
	n := sparse(t, 40, 16)
	for _, id := range n.ids[:8] {
		n.cores[id].Watch(n.now, true)
	}
	n.play(time.Second)
	n.blocks(1, 100, 250*time.Millisecond)
	n.play(time.Second)
	for _, id := range n.ids[:8] {
		if got, want := len(n.heard[id]), 100*(len(n.ids)-1); got != want {
			t.Errorf("%s got %d arrivals, want %d", id, got, want)
		}
	}
	n.wantNoCharge()
	relay := n.cores[n.ids[20]]
	i := slices.IndexFunc(relay.observers, func(o *observer) bool { return o.hop > 0 && len(o.forwardedTo) > 1 })
	o := relay.observers[i]
	flood := &message.Arrivals{Observer: o.id, List: slices.Repeat([]message.Arrived{{Height: 1, ShortBlockID: 1, Via: arrival.Push}}, message.MaxArrivals)}
	if relay.OnArrivals(n.now, o.via, flood); len(o.forwarded) > 0 {
		t.Errorf("reports from %s are sent back to it", o.via)
	}
	for range 100 {
		relay.OnArrivals(n.now, o.forwardedTo[0], flood)
	}
	if got := len(o.forwarded); got != maxForwarded {
		t.Errorf("%d arrivals wait to be forwarded, want %d", got, maxForwarded)
	}
	n.play(2 * time.Second)
	if got := len(o.forwarded); got != 0 {
		t.Errorf("after two seconds %d arrivals wait, want none", got)
	}
}

// If a peer first gets a neighbour's subscription through another peer, it reports to the neighbour directly as soon
// as the neighbour's own message arrives.
func TestShortestPathIsUsed(t *testing.T) {
	n := sparse(t, 3, 0)
	n.link(n.ids[0], n.ids[1])
	n.link(n.ids[0], n.ids[2])
	c := n.cores[n.ids[0]]
	c.OnObserve(n.now, n.ids[1], subscription(7, 1, 1))
	c.OnObserve(n.now, n.ids[2], subscription(7, 1, 0))
	c.OnObserve(n.now, n.ids[1], subscription(7, 1, 0))
	if got := c.observers[0].via; got != n.ids[2] {
		t.Errorf("reports go to %s, want them to go to the observer itself", got)
	}
}
