package membership

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// chosen carries out a core's connection effects, and returns the selected neighbours.
func chosen(c *Core, now time.Time, rtt func(k block.PublicKey) time.Duration) map[block.PublicKey]bool {
	out := make(map[block.PublicKey]bool)
	for again := true; again; {
		again = false
		for _, e := range c.Effects() {
			switch e := e.(type) {
			case Connect:
				if c.net.links[e.Key] == nil {
					c.PeerUp(now, e.Key, e.Addrs[0])
					c.SetRoundTrip(e.Key, rtt(e.Key))
					again = true
				}
			case Release:
				c.PeerDown(now, e.Key)
				again = true
			}
		}
	}
	for k := range c.selection.wanted {
		out[k] = true
	}
	return out
}

// Neighbours that deliver blocks first, and near ones, are exempt from rotation up to the configured fractions.
// All others are replaced, mostly those of the most common round-trip time.
func TestLargeRotationSparesTheBest(t *testing.T) {
	isNear := func(block.PublicKey) bool { return false }
	rtt := func(k block.PublicKey) time.Duration {
		if isNear(k) {
			return 10 * time.Millisecond
		}
		return 200 * time.Millisecond
	}
	stayed := func(tune func(*Config), quick func(k block.PublicKey) bool) (of map[bool]int) {
		c := known(300, tune)
		now := start
		c.Tick(now)
		first := chosen(c, now, rtt)
		for range 4 * DefaultActive {
			now = now.Add(rotateEvery)
			for _, m := range c.view.order { // all live
				c.heardFrom(now, m, c.view.sinceStart(now))
			}
			for k := range first {
				if quick(k) {
					c.DeliveredFirst(k)
				}
			}
			c.Tick(now)
			chosen(c, now, rtt)
		}
		of = map[bool]int{}
		for k := range first {
			if c.selection.wanted[k] {
				of[quick(k)]++
			}
		}
		return of
	}
	quick := func(k block.PublicKey) bool { return k[0]%4 == 0 }
	if got := stayed(nil, quick); got[true] > 10 || got[false] > 18 {
		t.Errorf("without preferences the neighbours that stay are %v", got)
	}
	if got := stayed(func(c *Config) { c.KeepFirst = 0.5 }, quick); got[true] < 13 || got[false] > 18 {
		t.Errorf("with KeepFirst the neighbours that stay are %v (true: first with blocks)", got)
	}
	isNear = quick
	if got := stayed(func(c *Config) { c.KeepNear = 0.5 }, quick); got[true] < 13 || got[false] > 18 {
		t.Errorf("with KeepNear the neighbours that stay are %v (true: near)", got)
	}
}

// Rotation keeps a mix of near and far neighbours: it replaces those of the most common round-trip time.
func TestLargeNearAndFarStayMixed(t *testing.T) {
	c := known(300, nil)
	near := func(k block.PublicKey) bool { return k[0]%8 == 0 }
	now := start
	sum, times := 0, 0
	for i := range 10 * DefaultActive {
		c.Tick(now)
		chosen(c, now, func(k block.PublicKey) time.Duration {
			if near(k) {
				return 10 * time.Millisecond
			}
			return 200 * time.Millisecond
		})
		now = now.Add(rotateEvery)
		for _, m := range c.view.order { // all live
			c.heardFrom(now, m, c.view.sinceStart(now))
		}
		if i < 2*DefaultActive {
			continue // until each has been replaced once
		}
		times++
		for k := range c.selection.wanted {
			if near(k) {
				sum++
			}
		}
	}
	if count := sum / times; count < 11 {
		t.Errorf("on average %d of %d neighbours are near, as one in eight members is: want 11 at least", count, DefaultActive)
	}
}

// Unreachable neighbours are replaced, as long as there are others.
func TestUnreachableNeighboursAreReplaced(t *testing.T) {
	c := known(200, nil)
	now := start
	c.Tick(now)
	walled := func(k block.PublicKey) bool { return k[0]%2 == 0 }
	for range 60 {
		now = now.Add(time.Second)
		for _, e := range c.Effects() {
			if d, ok := e.(Connect); ok && !walled(d.Key) {
				c.PeerUp(now, d.Key, fmt.Sprintf("/ip4/30.%d.0.1/udp/1/quic-v1", d.Key[1]))
			}
		}
		for _, m := range c.view.order {
			if c.selection.wanted[m.Owner] && !m.linked {
				c.DialFailed(now, m.Owner)
			}
		}
		c.Tick(now)
	}
	for _, m := range c.view.order {
		if m.selected && walled(m.Owner) {
			t.Errorf("%x is selected, and unreachable", m.Owner[:4])
		}
	}
	if len(c.net.links) < DefaultActive {
		t.Errorf("%d neighbours, want %d", len(c.net.links), DefaultActive)
	}
}

// Members that return or join have the same chance to be selected as all others: the halves of a healed partition
// become one network, not two with a few links between them.
func TestSoakHealedPartitionsAreWellConnected(t *testing.T) { healPartition(t, 60, 16) }

func healPartition(t *testing.T, size, neighbours int) {
	s := newSim(t, 1, size, func(c *Config) { c.FullMeshMax, c.Active = 2*neighbours, neighbours })
	s.run(time.Minute)
	half := func(i int) bool { return i%2 == 0 }
	s.partition(half)
	s.run(time.Minute)
	s.heal()
	s.run(10 * time.Second)
	across := 0
	for p := range s.links {
		if half(p[0]) != half(p[1]) {
			across++
		}
	}
	t.Logf("%d of %d connections are between the halves", across, len(s.links))
	if 3*across < len(s.links) {
		t.Errorf("%d of %d connections are between the halves: want about half", across, len(s.links))
	}
	deaths := func() (list []uint64) {
		for _, n := range s.nodes {
			list = append(list, n.core.Stats().Deaths)
		}
		return list
	}
	before := deaths()
	s.run(2 * time.Minute)
	if after := deaths(); !slices.Equal(before, after) {
		t.Errorf("nodes have counted %v deaths, and later %v", before, after)
	}
}

// If many neighbours become silent at once, this peer may be partitioned with a few others. It selects new
// neighbours among the members that it still hears, long before the connections end.
func TestSilentNeighboursAreReplaced(t *testing.T) {
	c := known(40, func(cfg *Config) { cfg.FullMeshMax, cfg.Active = 10, 5 })
	c.selectNeighbours(start)
	for k := range c.selection.wanted {
		c.PeerUp(start, k, addrOf(0))
	}
	now := start.Add(time.Second)
	c.selectNeighbours(now)
	before := len(c.selection.wanted)
	for i, m := range c.view.order {
		if m == c.view.self {
			continue
		}
		if m.linked && i%2 == 0 || !m.linked && i%3 > 0 {
			c.setState(now, m, Suspect)
		}
	}
	suspects := 0
	for k := range c.selection.wanted {
		if c.view.get(k).state == Suspect {
			suspects++
		}
	}
	c.selectNeighbours(now)
	for k := range c.selection.wanted {
		if m := c.view.get(k); !m.linked && m.state != Alive {
			t.Errorf("it dials a member that is %v", m.state)
		}
	}
	if got := len(c.selection.wanted) - before; suspects == 0 || got != suspects {
		t.Errorf("%d neighbours are suspects, and %d more are selected", suspects, got)
	}
}
