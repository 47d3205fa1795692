package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
)

func (s *sim) setTags(i int, pairs ...string) {
	s.t.Helper()
	tags := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		tags[pair[0]] = pair[1]
	}
	if err := s.nodes[i].core.SetTags(s.now, tags); err != nil {
		s.t.Fatal(err)
	}
	s.settle(i)
}

// lacking returns the live nodes that know tags, and were not told that node i has the given ones.
func (s *sim) lacking(i int, want []Tag) (nodes []int) {
	key := simKey(i)
	for k, n := range s.nodes {
		if n.alive && !n.isOld && !slices.Equal(n.told[key], want) {
			nodes = append(nodes, k)
		}
	}
	return nodes
}

// spreads returns how long it takes until all nodes were told the current tags of node i, or fails the test.
func (s *sim) spreads(i int, limit time.Duration) time.Duration {
	s.t.Helper()
	began, want := s.now, s.nodes[i].core.tags.own
	for len(s.lacking(i, want)) > 0 {
		if s.now.Sub(began) >= limit {
			s.t.Fatalf("after %v the nodes %v do not have the tags %v of node %d", limit, s.lacking(i, want), want, i)
		}
		s.run(100 * time.Millisecond)
	}
	return s.now.Sub(began)
}

// sparse configures a network of a dozen members that is no full mesh.
func sparse(c *Config) { c.FullMeshMax, c.Active = 5, MinActive }

func TestTagsSpreadWithoutANewRecord(t *testing.T) {
	for _, tune := range []func(*Config){nil, sparse} {
		s := acquainted(t, 1, 16, tune)
		s.run(10 * time.Second)
		if s.tagBytes > 0 {
			t.Errorf("%d bytes about tags in a network without tags", s.tagBytes)
		}
		record := s.nodes[3].core.Own()
		for _, pairs := range [][]string{{"role", "gateway", "zone", ""}, {"role", "archive"}, nil} {
			s.setTags(3, pairs...)
			s.spreads(3, 5*time.Second)
		}
		if s.nodes[3].core.Own() != record {
			t.Error("a change of tags has caused a new record")
		}
		s.setTags(3, "role", "last")
		s.join()
		s.spreads(3, 10*time.Second)
		s.countAnew()
	}
}

func TestTagsSurviveRestarts(t *testing.T) {
	for name, incarnation := range map[string]func(last uint64) uint64{
		"a restart":                              func(last uint64) uint64 { return last },
		"a wiped home, and the clock of before":  func(last uint64) uint64 { return last - 1 },
		"a wiped home, and a clock that is back": func(uint64) uint64 { return 0 },
	} {
		t.Run(name, func(t *testing.T) {
			s := acquainted(t, 2, 8, sparse)
			s.nodes[4].inc = 100
			s.restart(4)
			for _, pairs := range [][]string{{"life", "second"}, nil, {"life", "fourth"}} {
				for version := range 5 {
					s.setTags(4, "version", fmt.Sprint(version))
					s.run(minTagUpdate)
				}
				s.spreads(4, 10*time.Second)
				s.nodes[4].inc = incarnation(s.nodes[4].inc)
				s.restart(4)
				s.setTags(4, pairs...)
				s.spreads(4, 10*time.Second)
				s.countAnew()
			}
		})
	}
}

// The tags of a start may outlive its record, since they travel apart.
func TestTagsOfAForgottenStartAreSuperseded(t *testing.T) {
	s := acquainted(t, 3, 4, nil)
	s.run(2 * time.Second)
	old := &TagSet{Owner: simKey(2), Incarnation: 50, Version: 7, Tags: []Tag{{"life", "forgotten"}}}
	s.nodes[0].core.Receive(s.now, simKey(1), &Tags{Sets: []*TagSet{old}})
	s.settle(0)
	if !slices.Equal(s.nodes[0].told[simKey(2)], old.Tags) {
		t.Fatal("tags that arrive before their record are refused")
	}
	s.spreads(2, 20*time.Second)
	if got := s.nodes[2].inc; got != 51 {
		t.Errorf("incarnation %d was persisted, want 51", got)
	}
}

func TestOlderPeersAreSentNoTags(t *testing.T) {
	s := newSim(t, 4, 12, sparse)
	for _, i := range []int{0, 5, 6} {
		s.nodes[i].isOld = true
	}
	s.run(time.Second)
	s.setTags(3, "name", "three")
	s.within(time.Minute) // also older peers have node 3 as alive
	s.spreads(3, 10*time.Second)
}

func TestTagsOfARemovedMemberAreWithdrawn(t *testing.T) {
	s := acquainted(t, 5, 3, nil)
	s.setTags(1, "a", "b")
	s.spreads(1, 5*time.Second)
	s.nodes[0].core.AdmissionChanged(s.now, func(k block.PublicKey) bool { return k != simKey(1) })
	s.settle(0)
	if got := s.nodes[0].told[simKey(1)]; got != nil {
		t.Errorf("the removed member still has %v", got)
	}
	s.countAnew()
}

func TestConstantChangesAreCoalesced(t *testing.T) {
	s := acquainted(t, 6, 4, nil)
	for i := range 1000 {
		s.setTags(1, "count", fmt.Sprint(i))
		s.run(10 * time.Millisecond)
	}
	s.spreads(1, 2*minTagUpdate)
	if got := s.nodes[1].core.view.self.tagSet().Version; got > 11 {
		t.Errorf("%d versions in 10 s, want one a second", got)
	}
}

// A malicious owner gives each neighbour other versions, a hundred a second. Relays pass on few of them, and when it stops, all
// agree, even though it has signed the last version several times.
func TestAFloodOfVersionsIsBounded(t *testing.T) {
	const size, owner, seconds = 8, 7, 10
	s := acquainted(t, 7, size, nil)
	s.run(2 * time.Second)
	s.nodes[owner].isOld, s.tagBytes = true, 0 // the test sends its tags, and it reads none
	for i := range owner {
		s.nodes[i].core.net.links[simKey(owner)].knowsTags = false
	}
	send := func(i int, version uint64) {
		set := &TagSet{Owner: simKey(owner), Incarnation: 1, Version: version, Tags: []Tag{{"for", fmt.Sprint(i, strings.Repeat("x", 200))}}}
		s.nodes[i].core.Receive(s.now, simKey(owner), &Tags{Sets: []*TagSet{set}})
		s.settle(i)
	}
	for step := range 100 * seconds {
		for i := range owner {
			send(i, uint64(1+step*size+i))
		}
		s.run(10 * time.Millisecond)
	}
	for i := range owner {
		if got := s.nodes[i].core.Stats().TagSetsNew; got > tagBurst+2*seconds {
			t.Errorf("node %d has accepted %d versions in %d s", i, got, seconds)
		}
	}
	if each := s.tagBytes / owner / seconds; each > 1000 {
		t.Errorf("relays send %d bytes a second each, want at most 1000", each)
	}
	s.run(time.Second)
	for i := range owner {
		send(i, 1e6)
	}
	s.run(10 * time.Second)
	if lacking := s.lacking(owner, s.nodes[0].told[simKey(owner)]); len(lacking) > 0 {
		t.Errorf("the nodes %v disagree with node 0", lacking)
	}
}

// A neighbour that claims to have newer sets of all members, and requests all sets, gets a bounded number of requests and bytes.
func TestAMaliciousNeighbourIsLimited(t *testing.T) {
	const members, seconds = 300, 10
	c := known(members, nil)
	c.PeerUp(start, simKey(0), addrOf(0))
	c.EnableTags(start, simKey(0))
	greedy := &Tags{Salt: 1}
	for _, m := range c.view.order {
		c.tags.merge(start, &TagSet{Owner: m.Owner, Incarnation: m.Incarnation, Version: 1, Tags: []Tag{{"a", strings.Repeat("x", 200)}}})
		greedy.Entries = append(greedy.Entries, DigestEntry{Owner: greedy.Salt.owner(m), Version: 9})
	}
	greedy.Entries = sortedEntries(greedy.Entries)
	for _, e := range greedy.Entries {
		greedy.Want = append(greedy.Want, e.Owner)
	}
	wants, bytes := 0, 0
	for step := range 20 * seconds {
		c.Receive(start.Add(time.Duration(step)*time.Second/20), simKey(0), greedy)
		for _, e := range c.Effects() {
			if send, ok := e.(Send); ok {
				if m, ok := send.Message.(*Tags); ok {
					wants, bytes = wants+len(m.Want), bytes+Size(m)
				}
			}
		}
	}
	if wants == 0 || wants > MaxTagsWanted+fruitlessWantsPerSec*seconds+1 || bytes == 0 || bytes > (maxTagUnits+tagUnitsPerSec*seconds)*tagUnitBytes {
		t.Errorf("%d requests and %d bytes in %d s", wants, bytes, seconds)
	}
}

// With many sets, a single difference is found by checksums of ranges, and costs far less than a digest of all.
func TestOneOfManySetsIsFoundCheaply(t *testing.T) {
	const members = 1000
	var cores [2]*Core
	for i := range cores {
		cores[i] = known(members, func(c *Config) { c.Self = simKey(members + i) })
		cores[i].PeerUp(start, simKey(members+1-i), addrOf(0))
		cores[i].EnableTags(start, simKey(members+1-i))
		for k := range members {
			cores[i].tags.merge(start, &TagSet{Owner: simKey(k), Incarnation: 1, Version: 1})
		}
		cores[i].tags.merge(start, &TagSet{Owner: simKey(i), Incarnation: 1, Version: 2})
		cores[i].Effects()
	}
	cores[0].tags.begin(start)
	bytes := 0
	for step := range 10 {
		for _, e := range cores[step%2].Effects() {
			if send, ok := e.(Send); ok {
				raw := Encode(send.Message)
				m, err := Decode(raw)
				if err != nil {
					t.Fatal(err)
				}
				bytes += len(raw)
				cores[1-step%2].Receive(start, cores[step%2].cfg.Self, m)
			}
		}
	}
	if !slices.Equal(cores[0].tags.tagSums(1, 1), cores[1].tags.tagSums(1, 1)) || bytes > 2000 {
		t.Errorf("checksums %v and %v after an exchange of %d bytes, want equal ones and at most 2000", cores[0].tags.tagSums(1, 1), cores[1].tags.tagSums(1, 1), bytes)
	}
}

// A neighbour sends its set as soon as it is connected, and so before its record.
func TestTagsThatArriveBeforeTheRecordAreKept(t *testing.T) {
	for seed := range uint64(10) {
		s := acquainted(t, seed, 4, nil)
		s.setTags(0, "role", "gateway")
		s.spreads(0, 5*time.Second)

		s.join()
		newcomer := s.nodes[4].core
		isNeighbour := func() bool {
			m := newcomer.view.get(simKey(0))
			return m != nil && m.linked
		}
		for begun := s.now; !isNeighbour() && s.now.Sub(begun) < time.Minute; {
			s.run(time.Millisecond)
		}
		s.spreads(0, 100*time.Millisecond)
	}
}
