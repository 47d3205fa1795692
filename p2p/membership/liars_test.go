package membership

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"
)

var lyings = flag.Int("lyings", 1, "1: a third of the members lie to the others; 2: then a tenth, too")

// conspiracy is a group of colluding liars in an open network. Each runs an honest member's core, and besides
// sends each neighbour as many messages per second as that accepts.
type conspiracy struct {
	s      *sim
	liars  int // number of liars, which are the last of the initial nodes
	size   int
	old    []*Record // old records of the honest members
	beats  Beats     // old heartbeats of the honest members
	second int
}

func (c *conspiracy) isLiar(i int) bool { return i >= c.size-c.liars && i < c.size }

// steal stores the honest members' current records and heartbeats.
func (c *conspiracy) steal() {
	var members []*member
	core := c.s.nodes[c.size-1].core
	for _, m := range core.view.order {
		if i, ok := c.s.byKey[m.Owner]; ok && !c.isLiar(i) {
			c.old = append(c.old, m.Record)
			members = append(members, m)
		}
	}
	c.beats = core.encodeBeats(c.s.now, members)
}

func (c *conspiracy) act() {
	c.second++
	for i := c.size - c.liars; i < c.size; i++ {
		own := c.s.nodes[i].core.view.self.Record
		accuse := &Liveness{Suspect: true}
		for _, m := range c.s.nodes[i].core.view.order {
			if j, ok := c.s.byKey[m.Owner]; ok && !c.isLiar(j) {
				mark := m.mark()
				mark.Index = chainLength
				accuse.Silent = append(accuse.Silent, mark)
			}
		}
		for _, k := range c.s.nodes[i].core.net.linkedPeers() {
			j := c.s.byKey[k]
			if c.isLiar(j) {
				continue
			}
			face := *own // differs for each half of the network, and claims the greatest height
			face.derived, face.Version, face.Height = nil, own.Version+1, 1<<40+uint64(j%2)
			records := slices.Clone(c.old)
			if i%2 == 0 { // only half of the liars equivocate, as that is soon detected
				records = append(records, &face)
			}
			for n := range 20 { // some at addresses of honest members, some at unused ones
				made := &Record{Owner: simKey(-1 - 1000*c.second - 20*i - n), Version: 1, Info: Info{Addrs: []string{addrOf((i + n) % (2 * c.size))}}}
				records = append(records, made)
			}
			c.s.deliver(i, j, accuse)
			c.s.deliver(i, j, &Delta{Records: records})
			c.s.deliver(i, j, &Check{Beats: c.beats})
		}
	}
}

// A third of the members (a tenth in scripts/soak.sh --members) suspect all others, send each half of the network
// another record, replay old records and heartbeats, and invent members. The honest ones continue as usual: none
// of them is taken for dead, no invented member is accepted, all of them verify a newcomer, and the liars are
// selected as neighbours no more often than members of so few address groups should be.
func TestSoakLiarsHaveNoEffect(t *testing.T) { lieFor(t, 40) }

func lieFor(t *testing.T, seconds int) {
	const size = 45
	lying := []int{size / 3, size / 10}
	for _, liars := range lying[:*lyings] {
		t.Run(fmt.Sprintf("%d of %d", liars, size), func(t *testing.T) {
			s := newSim(t, 1, size, func(c *Config) { c.FullMeshMax, c.Active = 16, 12 })
			s.address = func(i int) string {
				if i >= size-liars && i < size {
					return fmt.Sprintf("/ip4/66.6.0.%d/udp/7400/quic-v1", i)
				}
				return addrOf(i)
			}
			s.run(30 * time.Second)
			c := &conspiracy{s: s, liars: liars, size: size}
			c.steal()
			for second := range seconds {
				c.act()
				s.run(time.Second)
				if second == seconds/4 {
					s.join()
				}
				for i, n := range s.nodes {
					if c.isLiar(i) {
						continue
					}
					for _, m := range n.core.view.order {
						j, there := s.byKey[m.Owner]
						switch {
						case !there && m.verified:
							t.Fatalf("after %d s node %d has verified a member that does not exist", second, i)
						case there && !c.isLiar(j) && m.departed():
							t.Fatalf("after %d s node %d has %d as %v", second, i, j, m.state)
						}
					}
				}
			}
			c.places(t)
			for i, n := range s.nodes {
				for j := range s.nodes {
					if st, known := n.core.State(simKey(j)); !c.isLiar(i) && !c.isLiar(j) && (!known || st != Alive) {
						t.Errorf("node %d has %d as %v (known: %v)", i, j, st, known)
					}
				}
			}
		})
	}
}

// places checks the neighbours that honest members have selected.
func (c *conspiracy) places(t *testing.T) {
	t.Helper()
	drawn, theirs := 0, 0
	groups := map[string]bool{}
	for i, n := range c.s.nodes {
		if c.isLiar(i) {
			continue
		}
		groups[Group(c.s.address(i))] = true
		for _, m := range n.core.view.order {
			if m.selected {
				if drawn++; c.isLiar(c.s.byKey[m.Owner]) {
					theirs++
				}
			}
		}
	}
	share := 1 / float64(1+len(groups)) // all liars are in one address group
	t.Logf("%d of %d selected neighbours are liars, which are one of %d address groups", theirs, drawn, 1+len(groups))
	if float64(theirs) > 1.5*share*float64(drawn) {
		t.Errorf("%d of %d selected neighbours are liars, which are one of %d address groups: want their share", theirs, drawn, 1+len(groups))
	}
}

// A third of the members are malicious and permanently suspect all others, whose processes sometimes stall. No live member
// is considered dead.
func TestSoakFalseAccusationsHaveNoEffect(t *testing.T) { accuseFalsely(t, 120) }

func accuseFalsely(t *testing.T, seconds int) {
	const size, liars = 30, 10
	s := newSim(t, 5, size, nil)
	s.run(time.Minute)
	accuse := &Liveness{Suspect: true}
	for _, m := range s.nodes[0].core.view.order {
		if s.byKey[m.Owner] >= liars {
			mark := m.mark()
			mark.Index = chainLength
			accuse.Silent = append(accuse.Silent, mark)
		}
	}
	for second := range seconds {
		for i := range liars {
			for j := liars; j < size; j++ {
				s.deliver(i, j, accuse)
			}
		}
		if s.run(time.Second); second%4 == 3 {
			s.stall(liars+s.rng.IntN(size-liars), 3*time.Second)
		}
	}
	s.nodes = s.nodes[liars:]
	s.nobodyDead(t, nil)
}
