package observe

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A neighbour is charged for reports without a subscription, and for more than four reports a second. It is not
// charged for reports that an interrupted connection delivers late.
func TestFloodsAreCharged(t *testing.T) {
	n := mesh(t, 2)
	c, other := n.cores[n.ids[0]], n.ids[1]
	report := func() *message.Arrivals {
		return &message.Arrivals{Observer: c.id, List: []message.Arrived{{Height: 1, ShortBlockID: 1, Via: arrival.Push}}}
	}
	charges := func() int {
		n.do(n.ids[0], c.Effects())
		defer func() { n.charged = nil }()
		return len(n.charged)
	}
	if c.OnArrivals(n.now, other, report()); charges() != 1 {
		t.Error("unrequested reports are not charged")
	}
	c.Watch(n.now, true)
	for range 30 * int(reportsPerSecond) {
		c.OnArrivals(n.now, other, report())
	}
	if got := charges(); got != 0 {
		t.Errorf("%d charges for the reports of half a minute, delivered together; want none", got)
	}
	for range int(maxBurst) {
		c.OnArrivals(n.now, other, report())
	}
	if got := charges(); got < int(maxBurst)/2 {
		t.Errorf("%d charges for a flood of %d messages", got, int(maxBurst))
	}
	n.now = n.now.Add(time.Second)
	if c.OnArrivals(n.now, other, report()); charges() != 0 {
		t.Error("after a second of silence the next message is charged")
	}
	c.Watch(n.now, false)
	n.now = n.now.Add(linger)
	c.Tick(n.now)
	n.now = n.now.Add(30 * time.Second)
	if c.OnArrivals(n.now, other, report()); charges() != 0 {
		t.Error("reports that were in flight when the page was closed are charged")
	}
	n.now = n.now.Add(reportGrace)
	if c.OnArrivals(n.now, other, report()); charges() != 1 {
		t.Error("reports long after the page was closed are not charged")
	}
}

// However long a page is open, neighbours report to its current observer ID only, and are not charged.
func TestLongSubscriptionsGetEachArrivalOnce(t *testing.T) {
	n := mesh(t, 3)
	watcher := n.cores[n.ids[0]]
	watcher.Watch(n.now, true)
	first := watcher.id
	for round := range message.MaxRounds + 2 {
		n.accept(n.ids[1], uint64(round+1), 0)
		n.play(10 * time.Millisecond)
		n.now = n.now.Add(renewInterval)
	}
	if watcher.id == first {
		t.Fatal("the observer still has its first ID")
	}
	watched := 0
	for _, o := range n.cores[n.ids[1]].observers {
		if o.isActive(n.now) {
			watched++
		}
	}
	if watched != 1 {
		t.Errorf("a neighbour reports to %d observers, want 1", watched)
	}
	n.wantNoCharge()
}

// After a distant observer has disconnected, honest neighbours that still forward reports to it are not charged.
func TestLateReportsAreNotCharged(t *testing.T) {
	n := sparse(t, 60, 30)
	var gone []wire.PeerID
	for _, other := range n.cores[n.ids[0]].neighbours[:3] {
		gone = append(gone, other.id)
		n.cores[other.id].Watch(n.now, true)
	}
	next := n.blocks(1, 40, 250*time.Millisecond)
	for _, id := range n.ids {
		for _, other := range gone {
			n.cores[id].PeerDown(other)
		}
	}
	n.ids = slices.DeleteFunc(n.ids, func(id wire.PeerID) bool { return slices.Contains(gone, id) })
	n.inFlight = slices.DeleteFunc(n.inFlight, func(s sent) bool { return slices.Contains(gone, s.to) || slices.Contains(gone, s.from) })
	n.blocks(next, 280, 250*time.Millisecond)
	n.wantNoCharge()
}

// An observer forgets peers that have disconnected.
func TestDisconnectedPeersAreForgotten(t *testing.T) {
	n := newNet(t, 1)
	c := n.cores[n.ids[0]]
	c.Watch(n.now, true)
	for i := range 100 {
		id := wire.PeerID(fmt.Sprint("stranger ", i))
		c.PeerUp(id)
		c.SupportsObserve(n.now, id)
		c.OnArrivals(n.now, id, &message.Arrivals{Observer: c.id, List: []message.Arrived{{Height: 1, ShortBlockID: 1, Via: arrival.Push}}})
		c.PeerDown(id)
	}
	if len(c.view.reported) != 100 {
		t.Fatalf("%d peers are known from reports, want 100", len(c.view.reported))
	}
	c.SetMemberNames(map[uint64]wire.PeerID{})
	if len(c.view.reported) != 0 {
		t.Errorf("%d peers that are not members are still known, want none", len(c.view.reported))
	}
}

// A peer that catches up accepts more blocks between two reports than fit into one.
func TestCatchUpIsReportedUpToItsLimit(t *testing.T) {
	for _, blocks := range []int{1000, maxBehind + 1000} {
		n := mesh(t, 2)
		watcher, laggard := n.ids[0], n.ids[1]
		n.cores[watcher].Announced(uint64(blocks))
		n.cores[watcher].Watch(n.now, true)
		n.play(time.Second)

		for i := range blocks {
			n.accept(laggard, uint64(i+1), time.Second)
		}
		n.play(5 * time.Second)

		if got, want := len(n.heard[watcher]), min(blocks, maxBehind); got != want {
			t.Errorf("%d of %d arrivals were reported, want %d", got, blocks, want)
		}
		n.wantNoCharge()
	}
}

func TestNewObserverGetsLessHistoryInLargerNetworks(t *testing.T) {
	for members, want := range map[int]int{7: 256, 64: 128, 1000: 32} {
		n := mesh(t, 2)
		watcher, other := n.ids[0], n.ids[1]
		n.cores[other].SetMembers(members)
		for height := range uint64(300) {
			n.accept(other, height+1, time.Second)
		}

		n.cores[watcher].Announced(300)
		n.cores[watcher].Watch(n.now, true)
		n.play(time.Second)

		if got := len(n.heard[watcher]); got != want {
			t.Errorf("one of %d members reports %d past arrivals, want %d", members, got, want)
		}
	}
}
