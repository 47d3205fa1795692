package membership

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// few configures a network in which neighbours are selected at random.
func few(c *Config) { c.FullMeshMax, c.Active = 10, 6 }

func TestFiftyFindEachOther(t *testing.T) {
	for _, tune := range []func(*Config){nil, few} {
		s := newSim(t, 1, 50, tune)
		s.run(time.Second)
		took := s.within(60 * time.Second)
		t.Logf("all agree after %v", took)
		s.run(10 * time.Second)
		sum := s.nodes[0].core.view.sum
		for i, n := range s.nodes {
			if n.core.view.sum != sum {
				t.Errorf("node %d's checksum differs", i)
			}
		}
	}
}

func TestSmallNetworksAreFullMeshes(t *testing.T) {
	s := newSim(t, 2, 20, nil)
	s.run(30 * time.Second)
	if got, want := len(s.links), 20*19/2; got != want {
		t.Errorf("%d connections, want %d", got, want)
	}
}

func TestSoakNetworksDrawNeighbours(t *testing.T) {
	const size = 120
	s := newSim(t, 3, size, few)
	s.run(time.Minute)
	s.within(time.Minute)
	degree := make([]int, size)
	for p := range s.links {
		degree[p[0]]++
		degree[p[1]]++
	}
	for i, d := range degree {
		if d < 3 || d > size/2 {
			t.Errorf("node %d has %d neighbours", i, d)
		}
	}
	if mean := 2 * len(s.links) / size; mean < 6 || mean > 16 {
		t.Errorf("%d neighbours on average", mean)
	}
}

// In a large network, the orderers are always connected to each other.
func TestSoakNetworksConnectOrderers(t *testing.T) { connectOrderers(t, 100) }

func connectOrderers(t *testing.T, size int) {
	numbers := []int{3, size * 3 / 10, size * 6 / 10, size * 9 / 10}
	var orderers []block.PublicKey
	for _, i := range numbers {
		orderers = append(orderers, simKey(i))
	}
	s := newSim(t, 4, size, func(c *Config) { few(c); c.Orderers = orderers })
	s.run(time.Minute)
	for range 200 {
		s.run(time.Second)
		for _, i := range numbers {
			for _, key := range orderers {
				if key != simKey(i) && s.nodes[i].core.net.links[key] == nil {
					t.Fatalf("after %v, orderer %d is not connected to another one", s.now.Sub(start), i)
				}
			}
		}
	}
}

func TestLargeLeavingIsToldEverybody(t *testing.T) {
	s := newSim(t, 5, 50, few)
	s.run(60 * time.Second)
	s.leave(7)
	s.run(20 * time.Second)
	for i, n := range s.nodes {
		if n.alive && s.states(i)[7] != Left {
			t.Errorf("node %d has it as %v", i, s.states(i)[7])
		}
	}
	s.boot(7)
	s.run(time.Second)
	s.within(30 * time.Second)
}

func TestSoakKillsAreFoundAndNobodyElse(t *testing.T) {
	for _, tune := range []func(*Config){nil, few} {
		s := newSim(t, 6, 50, tune)
		s.run(90 * time.Second)
		for _, i := range []int{3, 17, 40} {
			s.kill(i)
		}
		s.within(2 * time.Minute)
		deaths := uint64(0)
		for i, n := range s.nodes {
			if n.alive {
				deaths += n.core.Stats().Deaths
				if st := s.states(i)[17]; st != Dead && st != Suspect {
					t.Errorf("node %d has 17 as %v", i, st)
				}
			}
		}
		s.run(2 * time.Minute)
		for _, n := range s.nodes {
			if n.alive {
				if d := n.core.Stats().Deaths; d != 3 {
					t.Errorf("%d deaths counted, want 3", d)
				}
			}
		}
	}
}

func TestSoakPartitionHeals(t *testing.T) {
	for _, tune := range []func(*Config){nil, few} {
		s := newSim(t, 7, 24, tune)
		s.run(90 * time.Second)
		s.partition(func(i int) bool { return i < 10 })
		s.run(12 * time.Minute) // longer than dead members are gossiped about
		if st := s.states(20)[5]; st != Dead {
			t.Errorf("across the partition 5 is %v", st)
		}
		s.heal()
		t.Logf("healed after %v", s.within(3*time.Minute))
	}
}

// A partition heals even if the bootstrap peer is gone for good.
func TestLargePartitionHealsWithoutBootstrap(t *testing.T) {
	s := newSim(t, 8, 24, few)
	s.run(90 * time.Second)
	s.kill(0)
	s.partition(func(i int) bool { return i < 10 })
	s.run(12 * time.Minute)
	s.heal()
	s.within(3 * time.Minute)
}

// countAnew compares each node's incremental sums with new ones.
func (s *sim) countAnew() {
	s.t.Helper()
	for i, n := range s.nodes {
		if err := n.core.view.checkSums(); err != nil {
			s.t.Fatalf("node %d: %v", i, err)
		}
	}
}

// checkSums compares the incremental sums with new ones.
func (v *view) checkSums() error {
	want := view{permissioned: v.permissioned, tentativeBy: make(map[uint32]int)}
	for _, m := range v.order {
		want.count(m, 1)
	}
	if want.live != v.live || want.suspects != v.suspects || !maps.Equal(want.tentativeBy, v.tentativeBy) || want.sum != v.sum || want.gossiped != v.gossiped || want.tagSets != v.tagSets {
		return fmt.Errorf("%d live members, %d suspects, %d shared: want %d, %d, %d, and the sum of these",
			v.live, v.suspects, v.gossiped, want.live, want.suspects, want.gossiped)
	}
	return nil
}

// If a network begins to list its members, or ceases to, a peer gossips other members than before, and neighbours of one
// address group no longer share a vote, or do so again.
func TestRulesMayChange(t *testing.T) {
	c := known(3, nil)
	for i := range 2 {
		c.PeerUp(start, simKey(i), fmt.Sprintf("/ip4/192.0.2.%d/tcp/1", i+1))
	}
	tentative := &Record{Owner: simKey(9), Version: 1, Info: Info{Addrs: []string{addrOf(9)}}}
	c.Receive(start, simKey(0), &Delta{Records: []*Record{tentative}})
	for _, permissioned := range []bool{true, false} {
		c.SetRules(nil, permissioned)
		if err := c.view.checkSums(); err != nil {
			t.Errorf("permissioned %v: %v", permissioned, err)
		}
		want := 2 // this peer's own included
		if permissioned {
			want = 3
		}
		if c.voters.countVoters(); c.voters.votes != want {
			t.Errorf("permissioned %v: %d votes, want %d", permissioned, c.voters.votes, want)
		}
	}
}

var churns = flag.Uint64("churns", 1, "networks whose members come and go at random")

func TestSoakChurn(t *testing.T) { churn(t, 50) }

func churn(t *testing.T, size int) {
	for seed := range *churns {
		s := newSim(t, 100+seed, size, few)
		s.run(60 * time.Second)
		for range 60 {
			i := 1 + s.rng.IntN(size-1)
			switch n := s.nodes[i]; {
			case !n.alive:
				s.boot(i)
			case s.rng.IntN(2) == 0:
				s.kill(i)
			case s.rng.IntN(2) == 0:
				s.leave(i)
			default:
				s.restart(i)
			}
			s.run(time.Duration(1+s.rng.IntN(10)) * time.Second)
			s.countAnew()
		}
		for i, n := range s.nodes {
			if !n.alive {
				s.boot(i)
			}
		}
		s.run(time.Second)
		s.within(2 * time.Minute)
	}
}

// A node that has lost its incarnation raises it above that of its old record.
func TestLostIncarnationIsRaised(t *testing.T) {
	s := newSim(t, 9, 10, nil)
	s.run(30 * time.Second)
	s.restart(4)
	s.restart(4)
	s.run(30 * time.Second)
	s.nodes[4].inc = 0
	s.restart(4)
	s.run(30 * time.Second)
	if got := s.nodes[4].inc; got < 4 {
		t.Errorf("incarnation %d was persisted, want one above 3", got)
	}
	for i, n := range s.nodes {
		if got, own := n.core.view.get(simKey(4)).Incarnation, s.nodes[4].core.view.self.Incarnation; got != own {
			t.Errorf("node %d has incarnation %d, want %d", i, got, own)
		}
	}
}

func TestLargeSameSeedSameTrace(t *testing.T) {
	run := func(seed uint64) string {
		s := newSim(t, seed, 20, few)
		s.trace = sha256.New()
		s.run(20 * time.Second)
		s.kill(9)
		s.partition(func(i int) bool { return i%2 == 0 })
		s.run(50 * time.Second)
		s.heal()
		s.run(20 * time.Second)
		return fmt.Sprintf("%x", s.trace.Sum(nil))
	}
	if a, b := run(1), run(1); a != b {
		t.Errorf("the same seed gave traces %s and %s", a, b)
	}
	if run(1) == run(2) {
		t.Error("another seed gave the same trace")
	}
}

var quietSize = flag.Int("quiet-size", 100, "members of the network whose cost at rest is measured")

// The limits of membership's traffic in an idle network, sent and received: 4 kB/s in a full mesh of a hundred
// with a heartbeat a second, and 50 kB/s among 5,000 with one every 20 s. Heartbeats are most of that traffic.
func TestLargeIdleNetworksAreCheap(t *testing.T) {
	most := 4000
	if *quietSize > 100 {
		most = 50_000
	}
	s := acquainted(t, 10, *quietSize, nil)
	s.run(30 * time.Second)
	before, begun := s.bytes, time.Now()
	s.run(20 * time.Second)
	each := 2 * (s.bytes - before) / 20 / *quietSize // sent and received
	t.Logf("%d bytes a second and node; a second took %v", each, time.Since(begun)/20)
	if each > most {
		t.Errorf("%d bytes a second and node while nothing changes, want at most %d", each, most)
	}
}

// The memory for 5,000 members, records included, of which 64 are neighbours: a tenth of the limit.
func TestLargeViewsAreSmall(t *testing.T) {
	const size = 5000
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	c := New(start, Config{Self: simKey(-1), Sign: noSign}, [32]byte{1})
	var records []*Record
	for i := range size {
		r := &Record{Owner: simKey(i), Version: 1, Anchor: anchor{byte(i), byte(i >> 8)}, Info: Info{Addrs: []string{addrOf(i), addrOf(i + 1)}, Software: "grapevine", API: "http://192.0.2.1:7401"}}
		own, err := DecodeRecord(r.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, &own)
	}
	c.Restore(start, records)
	for i := range DefaultActive {
		c.PeerUp(start, simKey(i), addrOf(i))
	}
	c.Tick(start)
	c.Effects()
	records = nil
	if used := heap() - before; used > 64<<20/10 {
		t.Errorf("%d bytes for %d members", used, size)
	} else {
		t.Logf("%d bytes for %d members", used, size)
	}
	runtime.KeepAlive(c)
}

// A member signs two records with one version, and sends each half of the network another, with heartbeats for
// either. No honest peer ignores another because of that, since relays have verified the heartbeats with the
// record that they have. In the end all have the same record.
func TestEquivocationSplitsNobody(t *testing.T) {
	const liar = 20
	s := newSim(t, 9, liar+1, func(c *Config) { c.Permissioned = true })
	s.run(30 * time.Second)
	s.nodes[liar].alive = false // the test sends its messages
	s.unlinkAll(func(a, b int) bool { return b == liar })
	var faces [2]*Record
	var chains [2][]chainLink
	for i := range faces {
		var end anchor
		end, chains[i] = newChain([32]byte{byte(i)})
		faces[i] = &Record{
			Owner: simKey(liar), Incarnation: 9, Version: 1, Anchor: end,
			Info: Info{Addrs: []string{addrOf(liar)}},
		}
	}
	say := func(i int, m Message) {
		s.nodes[i].core.Receive(s.now, simKey(liar), m)
		s.settle(i)
	}
	for i := range liar {
		s.links[pair(i, liar)] = liar
		s.up(i, liar)
		say(i, &Delta{Records: faces[i%2 : i%2+1]})
	}
	for n := 1; n <= 60; n++ {
		for i := range liar {
			beat := n * (1 + i%2) // one half's are higher, so that the other half takes relayed ones for new
			say(i, &Check{Reply: true, Beats: beatOf(faces[i%2], uint32(beat), chains[i%2][beat])})
		}
		s.run(time.Second)
	}
	s.nodes = s.nodes[:liar]
	for i, n := range s.nodes {
		for k, x := range n.core.net.links {
			if x.invalidBeats > 0 {
				t.Errorf("node %d charges %d with invalid heartbeats", i, s.byKey[k])
			}
		}
	}
	for i, n := range s.nodes {
		if want := []block.PublicKey{simKey(liar)}; !slices.Equal(n.exposed, want) {
			t.Errorf("node %d has reported the equivocators %v, want node %d", i, n.exposed, liar)
		}
	}
	want := s.nodes[0].core.view.get(simKey(liar)).Bytes()
	for i, n := range s.nodes {
		if got := n.core.view.get(simKey(liar)).Bytes(); !bytes.Equal(got, want) {
			t.Errorf("nodes 0 and %d hold different records of one version", i)
		}
	}
}

// A suggested peer is dialled at its latest address. An unreachable one is replaced by another.
func TestSuggestionsAreGivenUp(t *testing.T) {
	c := newCore(1)
	dialled := func(now time.Time) (addrs []string) {
		c.Tick(now)
		for _, e := range c.Effects() {
			if d, ok := e.(Connect); ok {
				addrs = append(addrs, d.Addrs...)
			}
		}
		return addrs
	}
	now := start.Add(time.Second)
	for i := range 100 {
		c.Suggest(now, Contact{simKey(i), []string{addrOf(i)}})
	}
	if got := dialled(now.Add(settleTime)); len(got) != maxSuggested {
		t.Errorf("%d of 100 suggested peers are dialled, want %d", len(got), maxSuggested)
	}
	c.Suggest(now, Contact{simKey(1), []string{addrOf(99)}})
	if got := dialled(now.Add(settleTime)); !slices.Equal(got, []string{addrOf(99)}) {
		t.Errorf("after a suggestion with another address %v are dialled", got)
	}
	for range maxFailedDials {
		c.DialFailed(now, simKey(1))
	}
	now = now.Add(time.Second)
	if dialled(now); !c.selection.wanted[simKey(1)] {
		t.Error("an unreachable peer is given up, though no other needs its place")
	}
	c.Suggest(now, Contact{simKey(200), []string{addrOf(200)}})
	c.Suggest(now, Contact{simKey(201), []string{addrOf(201)}})
	if dialled(now.Add(settleTime)); c.selection.wanted[simKey(1)] || !c.selection.wanted[simKey(2)] || !c.selection.wanted[simKey(200)] || c.selection.wanted[simKey(201)] {
		t.Error("a new suggestion does not replace the unreachable peer, or replaces another")
	}
	for range maxFailedDials {
		c.DialFailed(now, simKey(2))
	}
	c.PeerUp(now, simKey(300), addrOf(300))
	if dialled(now.Add(time.Second)); c.selection.wanted[simKey(2)] || !c.selection.wanted[simKey(3)] {
		t.Error("once there is a neighbour an unreachable peer is still dialled, or a reachable one is not")
	}
}

// Only some members dial a dead one that may have returned: it could not accept all of them.
func TestFewDialTheDead(t *testing.T) {
	testkit.Slow(t)
	const size = 50
	s := acquainted(t, 1, size, few)
	s.kill(size - 1)
	s.run(time.Minute)
	tried := 0
	for range 4 {
		s.run(retryEvery)
		trying := 0
		for _, n := range s.nodes[:size-1] {
			if n.core.selection.wanted[simKey(size-1)] {
				trying++
			}
		}
		if tried += trying; trying > size/3 {
			t.Errorf("%d of %d dial a dead member", trying, size-1)
		}
	}
	if tried < 4 {
		t.Errorf("in two minutes %d have dialled it, want some", tried)
	}
}

// In a permissioned network members cannot be invented, and a heartbeat verifies them. So many that start at once
// need not all dial each other.
func TestLargePermissionedMembersNeedNoDials(t *testing.T) {
	made := map[bool]int{}
	for _, listed := range []bool{false, true} {
		s := newSim(t, 1, 60, func(c *Config) { few(c); c.Permissioned = listed })
		s.run(time.Minute)
		if err := s.agree(); err != nil {
			t.Error(err)
		}
		made[listed] = s.made
	}
	few := newSim(t, 1, 5, func(c *Config) { c.Permissioned = true })
	if few.run(7 * time.Second); len(few.links) != 10 {
		t.Errorf("after 7 s five members have %d connections, want 10", len(few.links))
	}
	if made[true] > made[false]/2 {
		t.Errorf("60 members made %d connections in their first minute, and in an open network %d: want half at most", made[true], made[false])
	}
}
