package membership

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"
)

var (
	watchSize = flag.Int("watch-size", 50, "members of the disturbed networks that are watched")
	watchFor  = flag.Duration("watch-for", 2*time.Minute, "and for how long in virtual time")
	crashSize = flag.Int("crash-size", 0, "members of another network, of which one in fifty crashes")
)

// All members detect a crash within ten seconds, even if a third of the members crash at once. No live member is considered
// dead. In large networks, where heartbeats are rare, detection takes longer.
func TestLargeCrashesAreDetectedSoon(t *testing.T) {
	tests := []struct{ size, crashes int }{{2, 1}, {3, 1}, {20, 1}, {20, 6}, {DefaultFullMeshMax + 2, 13}}
	if *crashSize > 0 {
		tests = []struct{ size, crashes int }{{*crashSize, max(1, *crashSize/50)}}
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("%d of %d", test.crashes, test.size), func(t *testing.T) {
			s := begun(t, 1, test.size)
			var gone []int
			for k := range test.crashes { // the bootstrap peer first
				gone = append(gone, k*test.size/test.crashes)
				s.kill(gone[k])
			}
			took := s.deadToAll(gone, soonOf(test.size))
			t.Logf("first, median and last: %v", took)
			s.run(30 * time.Second)
			s.nobodyDead(t, gone)
		})
	}
}

// soonOf returns the maximum time in which all members must detect a crash, given their number.
func soonOf(size int) time.Duration {
	switch {
	case size <= 200:
		return 10 * time.Second
	case size <= 2000:
		return 30 * time.Second
	}
	return 2 * time.Minute
}

// begun returns a network that has run for half a minute. In a large one all members know each other from the
// beginning.
func begun(t *testing.T, seed uint64, size int) *sim {
	begin := newSim
	if size > DefaultFullMeshMax {
		begin = acquainted
	}
	s := begin(t, seed, size, nil)
	s.run(30 * time.Second)
	return s
}

// deadToAll considers all pairs of a survivor and a crashed member. It returns the times after which the first, the median
// and the last survivor had detected the crash.
func (s *sim) deadToAll(gone []int, limit time.Duration) (took [3]time.Duration) {
	s.t.Helper()
	const grain = 100 * time.Millisecond
	began, pairs := s.now, 0
	for _, n := range s.nodes {
		if n.alive {
			pairs += len(gone)
		}
	}
	for right := 0; right < pairs; {
		s.run(grain)
		right = 0
		for _, n := range s.nodes {
			for _, j := range gone {
				if st, _ := n.core.State(simKey(j)); n.alive && st == Dead {
					right++
				}
			}
		}
		for i, want := range []int{1, (pairs + 1) / 2, pairs} {
			if right >= want && took[i] == 0 {
				took[i] = s.now.Sub(began)
			}
		}
		if s.now.Sub(began) > limit {
			s.t.Fatalf("%d of %d pairs are right after %v", right, pairs, limit)
		}
	}
	return took
}

// nobodyDead checks that no survivor has ever considered another survivor dead.
func (s *sim) nobodyDead(t *testing.T, gone []int) {
	t.Helper()
	for i, n := range s.nodes {
		if got := n.core.Stats().Deaths; !n.alive || got == uint64(len(gone)) {
			continue
		} else if got < uint64(len(gone)) || len(gone) == 0 {
			t.Errorf("%d has declared %d members dead, want %d", i, got, len(gone))
		}
		for _, j := range n.core.history.list { // a crashed member can die twice: its last heartbeat may arrive late
			if who := s.byKey[j.owner]; j.State == Dead && !slices.Contains(gone, who) {
				t.Errorf("%d has declared %d dead, which is alive", i, who)
			}
		}
	}
}

// disturbances are faults that must not make any live member dead. Each is repeated.
var disturbances = []struct {
	name  string
	every time.Duration
	do    func(s *sim)
}{
	{"nothing", time.Minute, func(*sim) {}},
	{"10 % of packets lost", time.Minute, func(s *sim) { s.loss = 0.1 }},
	{"stalls of 3 s", 10 * time.Second, func(s *sim) {
		for range len(s.nodes) / 20 {
			s.stall(s.rng.IntN(len(s.nodes)), 3*time.Second)
		}
	}},
	{"one at a crawl", 6 * time.Second, func(s *sim) { s.stall(7, time.Duration(2+s.rng.IntN(4))*time.Second) }},
	{"pairs cut", time.Minute, func(s *sim) {
		off := map[[2]int]bool{}
		for range len(s.nodes) * len(s.nodes) / 100 {
			off[pair(s.rng.IntN(len(s.nodes)), s.rng.IntN(len(s.nodes)))] = true
		}
		cut := func(a, b int) bool { return off[pair(a, b)] }
		s.cut = cut
		s.after(30*time.Second, func() { s.unlinkAll(cut) })
	}},
}

// During disturbances no live member is considered dead, and hardly any is suspected. For comparison, the test also counts
// the false positives of a failure detector with a fixed time-out that detects crashes equally fast.
func TestSoakNoFalsePositives(t *testing.T) {
	for _, d := range disturbances {
		t.Run(d.name, func(t *testing.T) {
			s := begun(t, 1, *watchSize)
			alone := 0
			overdue := make([]bool, len(s.nodes)*len(s.nodes))
			for i := time.Duration(0); i < *watchFor; i += time.Second {
				if i%d.every == 0 {
					d.do(s)
				}
				s.run(time.Second)
				alone += s.timeouts(overdue)
			}
			s.nobodyDead(t, nil)
			suspected := uint64(0)
			for _, n := range s.nodes {
				suspected += n.core.Stats().Returns
			}
			if most := watchFor.Minutes() * float64(len(s.nodes)) / 50; float64(suspected) > most {
				t.Errorf("%d false suspicions in %v, want at most %v", suspected, *watchFor, most)
			}
			s.kill(3)
			t.Logf("%d members for %v: a time-out of %v alone has %d false alarms; a crash is seen by the first, half and all after %v",
				len(s.nodes), *watchFor, aloneAfter, alone, s.deadToAll([]int{3}, soonOf(len(s.nodes))))
		})
	}
}

// aloneAfter is the fixed time-out for the comparison. With it, half of the members detect a crash equally fast.
const aloneAfter = 6 * time.Second

// timeouts counts the pairs of members whose silence has exceeded the fixed time-out since the last call.
func (s *sim) timeouts(overdue []bool) (count int) {
	for i, n := range s.nodes {
		for _, m := range n.core.view.order {
			if j := s.byKey[m.Owner]; j != i {
				was := &overdue[i*len(s.nodes)+j]
				late := n.core.view.sinceStart(s.now)-m.lastHeard >= aloneAfter
				if late && !*was {
					count++
				}
				*was = late
			}
		}
	}
	return count
}

// A member that was stopped for an hour waits for new heartbeats of the others before it suspects them.
func TestLargeStoppedMemberSuspectsNobody(t *testing.T) {
	s := newSim(t, 1, 10, nil)
	s.run(time.Minute)
	before := s.nodes[4].core.Stats().Deaths
	s.nodes[4].alive = false // the simulator keeps its connections up
	s.run(time.Hour)
	s.nodes[4].alive = true
	s.tickLater(4, s.nodes[4].life)
	s.run(time.Minute)
	if got := s.nodes[4].core.Stats().Deaths; got != before {
		t.Errorf("after the stop it has declared %d members dead", got-before)
	}
	if s.agree() != nil {
		t.Error(s.agree())
	}
}

// In an open network an address group has one vote, however many members it has. Members with local addresses, and
// those that the genesis lists, have their own.
func TestVotesAreCountedByGroup(t *testing.T) {
	for _, test := range []struct {
		addr         string // of the accusers
		permissioned bool
		against      int // of 4 accusers beside 3 others, and the accused
		want         bool
	}{
		{"/ip4/203.0.113.9/udp/1/quic-v1", false, 4, false},
		{"/ip4/203.0.113.9/udp/1/quic-v1", true, 4, true},
		{"/ip4/203.0.113.9/udp/1/quic-v1", true, 3, false},
		{"/ip4/127.0.0.1/udp/1/quic-v1", false, 4, true},
		{"/ip4/127.0.0.1/udp/1/quic-v1", false, 3, false},
	} {
		c := New(start, Config{Sign: noSign, Permissioned: test.permissioned}, [32]byte{})
		var accused *member
		for i := range 8 {
			addr := test.addr
			if i >= 4 {
				addr = fmt.Sprintf("/ip4/%d.0.0.1/udp/1/quic-v1", 50+i)
			}
			m := &member{state: Alive, verified: true, linked: true}
			c.view.put(m, &Record{Owner: simKey(i), Info: Info{Addrs: []string{addr}}})
			c.net.addLink(m.Owner, &neighbour{ballot: c.voters.ballotFor(m.Owner, addr)})
			accused = m
		}
		accused.state = Suspect // in this peer's view
		for i := range test.against {
			accused.askers = append(accused.askers, asker{prefix: prefix(simKey(i)), suspects: true})
		}
		if got := c.voters.suspectedByMost(accused); got != test.want {
			t.Errorf("%d accusers of %s, permissioned %v: agreed %v, want %v", test.against, test.addr, test.permissioned, got, test.want)
		}
	}
}

// If a neighbour sends a record of another member, this is no sign of life of that member.
func TestOthersRecordsAreNoSignOfLife(t *testing.T) {
	s := newSim(t, 1, 4, nil)
	s.run(30 * time.Second)
	s.kill(2)
	s.run(20 * time.Second) // by then its last heartbeats are everywhere
	s.kill(3)
	s.restart(3)
	seen := false
	for range 500 { // not longer: then dials fail, and it is forgotten
		s.run(10 * time.Millisecond)
		if m, ok := s.nodes[3].core.Member(simKey(2)); ok {
			seen = true
			if m.State != Dead && m.State != Tentative || !m.LastHeard.IsZero() {
				t.Fatalf("the dead member, which this peer has never heard from, is %+v", m)
			}
		}
	}
	if !seen {
		t.Error("it got no record of the dead member")
	}
}

// Members that were never connected to a dead one cannot suspect it, and may be the majority: half of the members
// restart while another one dies.
func TestNewcomersAgreeOnTheDead(t *testing.T) {
	for _, test := range []struct{ size, restarts int }{{3, 1}, {10, 5}} {
		s := newSim(t, 1, test.size, nil)
		s.run(time.Minute)
		s.kill(test.size - 1)
		for i := range test.restarts {
			s.restart(i + 1)
		}
		s.run(time.Minute)
		for i, n := range s.nodes[:test.size-1] {
			if got := n.core.Size(); got != test.size-1 {
				t.Errorf("%d of %d have restarted: node %d counts %d members, want %d", test.restarts, test.size, i, got, test.size-1)
			}
		}
	}
}

// An attacker that connects with many short-lived identities does not lock out other peers for long.
func TestShortLivedIdentitiesAreReplaced(t *testing.T) {
	const size, passers = 10, 50
	s := newSim(t, 1, size, func(c *Config) { c.MaxMembers = 40 })
	s.run(time.Minute)
	join := func(i int) {
		s.nodes = append(s.nodes, &simNode{})
		s.byKey[simKey(i)] = i
		s.boot(i)
	}
	for i := range passers {
		join(size + i)
		s.run(200 * time.Millisecond)
		s.nodes[size+i].alive = false
		s.unlinkAll(func(a, b int) bool { return a == size+i || b == size+i })
	}
	s.run(2 * time.Minute)
	join(size + passers)
	s.run(30 * time.Second)
	if st, known := s.nodes[0].core.State(simKey(size + passers)); st != Alive {
		t.Errorf("node 0 has the newcomer as %v (known: %v), in a table of %d members", st, known, len(s.nodes[0].core.view.order))
	}
}

// One long pause of a member does not delay the detection of its crash later.
func TestCrashesAreDetectedAfterAPause(t *testing.T) {
	s := newSim(t, 1, 2, nil)
	s.run(time.Minute)
	s.nodes[0].alive = false
	s.run(time.Hour)
	s.nodes[0].alive = true
	s.tickLater(0, s.nodes[0].life)
	s.run(20 * time.Second)
	s.kill(1)
	s.deadToAll([]int{1}, 15*time.Second)
}

// Of several copies of a heartbeat the lowest age counts, but the heartbeat was not sent after it was first
// received.
func TestAgesAreCorrected(t *testing.T) {
	c, owner := newCore(1), newCore(2)
	c.PeerUp(start, owner.cfg.Self, addrOf(0))
	c.mergeRecord(start, owner.cfg.Self, owner.view.self.Record)
	came := start.Add(5 * time.Second)
	for _, test := range []struct {
		after time.Duration
		age   Age
		want  time.Duration // from the heartbeat's release until it was received
	}{{0, 40, 4 * time.Second}, {time.Second, 30, 2 * time.Second}, {time.Second, 20, time.Second}, {2 * time.Second, 90, time.Second}, {3 * time.Second, 0, 0}} {
		beats := beatOf(owner.view.self.Record, 1, owner.own.chain[1])
		beats.List[0].Age = test.age
		c.Receive(came.Add(test.after), owner.cfg.Self, &Check{Reply: true, Beats: beats})
		if m, _ := c.Member(owner.cfg.Self); !m.LastHeard.Equal(came.Add(-test.want)) {
			t.Errorf("%v later, with age %v: released %v before it was received, want %v", test.after, test.age, came.Sub(m.LastHeard), test.want)
		}
	}
}

// However often a member is probed, it sends few heartbeats more than usual.
func TestProbesDoNotForceHeartbeats(t *testing.T) {
	c, asker := newCore(1), newCore(2).cfg.Self
	c.fill(5000, 1)
	c.PeerUp(start, asker, addrOf(0))
	now, most := start, uint32(2*100*time.Second/c.view.beatInterval())+1
	for range 1000 {
		c.due.detection = now.Add(time.Hour) // never: otherwise all would soon be dead, and the network small
		now = now.Add(100 * time.Millisecond)
		c.Receive(now, asker, &Liveness{Silent: []Mark{c.view.self.mark()}})
		c.Tick(now)
	}
	if got := c.view.self.beat.index; got == 0 || got > most {
		t.Errorf("%d heartbeats in 100 s, want at most %d", got, most)
	}
}

// Heartbeats of a dead member can be replayed to newcomers, which have never received them. They learn from others
// how old these are.
func TestReplayedHeartbeatsReviveNobody(t *testing.T) {
	const dead, liar, newcomer = 7, 3, 20
	s := newSim(t, 3, newcomer, func(c *Config) { c.Permissioned = true })
	s.run(time.Minute)
	chain, record := s.nodes[dead].core.own.chain, s.nodes[dead].core.view.self.Record
	last := int(s.nodes[dead].core.view.self.beat.index)
	s.kill(dead)
	s.run(90 * time.Second)
	s.join()
	s.run(5 * time.Second)
	for i := 1; i <= last; i++ {
		s.deliver(liar, newcomer, &Check{Reply: true, Beats: beatOf(record, uint32(i), chain[i])})
		s.run(time.Second)
	}
	if st, _ := s.nodes[newcomer].core.State(simKey(dead)); st != Dead {
		t.Errorf("after %d replayed heartbeats the newcomer has the dead member as %v", last, st)
	}
}

// Ten exchanges after a partition has healed all members agree, and none has evicted the other side's.
func TestSoakHealedPartitionsAgreeSoon(t *testing.T) { agreeAfterPartition(t, 50) }

func agreeAfterPartition(t *testing.T, size int) {
	for _, test := range []struct {
		size int
		cut  time.Duration
	}{{size, time.Minute}, {20, 5 * time.Minute}} {
		t.Run(fmt.Sprintf("%d for %v", test.size, test.cut), func(t *testing.T) {
			s := newSim(t, 1, test.size, nil)
			s.run(time.Minute)
			s.partition(func(i int) bool { return i%2 == 0 })
			s.run(test.cut)
			for i := range s.nodes {
				for j, st := range s.states(i) {
					if want := i%2 == j%2; want != (st == Alive) {
						t.Fatalf("during the partition node %d has %d as %v", i, j, st)
					}
				}
			}
			s.heal()
			t.Logf("all agree after %v", s.within(10*roundEvery))
		})
	}
}

// In large networks heartbeats spread slowly. So late heartbeats of a dead member must not revive it.
func TestOldHeartbeatsReviveNobody(t *testing.T) {
	c := known(5000, nil)
	from := simKey(9000)
	c.PeerUp(start, from, addrOf(1))
	a, chain := newChain([32]byte{7})
	r := &Record{Owner: simKey(5), Incarnation: 9, Version: 1, Anchor: a, Info: Info{Addrs: []string{addrOf(5)}}}
	c.Receive(start, from, &Delta{Records: []*Record{r}})
	now := start.Add(time.Hour)
	m := c.view.get(r.Owner)
	c.setState(now, m, Dead)
	hear := func(index uint32, age time.Duration) State {
		beats := beatOf(r, index, chain[index])
		beats.List[0].Age = ageOf(age)
		c.Receive(now, from, &Check{Reply: true, Beats: beats})
		return m.state
	}
	if st := hear(1, 2*time.Minute); st != Dead {
		t.Errorf("after a heartbeat of age 2 min the dead member is %v", st)
	}
	if st := hear(2, 10*time.Second); st != Alive {
		t.Errorf("after a heartbeat of age 10 s the dead member is %v", st)
	}
}

// A peer that has the last heartbeat of a dead member, which others lack, suspects it last. By then the others'
// earlier votes have expired there, since the heartbeat is newer. So the others repeat them.
func TestLastReceiverAgreesToo(t *testing.T) {
	a, b := pairOf(t)
	anchor, chain := newChain([32]byte{7})
	r := &Record{Owner: simKey(5), Incarnation: 9, Version: 1, Anchor: anchor, Info: Info{Addrs: []string{addrOf(5)}}}
	now := start.Add(10 * time.Second)
	for i, c := range []*Core{a, b} {
		c.Restore(start, []*Record{r})
		m := c.view.get(r.Owner)
		m.beat = beat{uint32(1 + i), chain[1+i]}
		c.setState(now, m, []State{Dead, Suspect}[i])
	}
	b.announceSuspects(now, []*member{b.view.get(r.Owner)})
	converse(t, now, a, b)
	b.detectFailures(now.Add(voteDelay))
	if st, _ := b.State(r.Owner); st != Dead {
		t.Errorf("the peer with the last heartbeat has the member as %v, want dead as for all others", st)
	}
}

// A vote counts until there is a heartbeat that the voter did not have, even if the receiver of the vote gets
// others later.
func TestSuspicionsExpireWithNewerHeartbeats(t *testing.T) {
	for _, test := range []struct {
		knew, heard uint32 // indexes of the latest heartbeat: that the voter had at its vote, and that this peer has now
		want        bool
	}{{3, 3, true}, {3, 4, false}, {2, 3, false}} {
		a, b := pairOf(t)
		anchor, chain := newChain([32]byte{7})
		r := &Record{Owner: simKey(5), Incarnation: 9, Version: 1, Anchor: anchor, Info: Info{Addrs: []string{addrOf(5)}}}
		a.Restore(start, []*Record{r})
		m := a.view.get(r.Owner)
		m.beat = beat{2, chain[2]}
		mark := m.mark()
		mark.Index = test.knew
		a.Receive(start, b.cfg.Self, &Liveness{Silent: []Mark{mark}, Suspect: true})
		a.Receive(start.Add(time.Second), b.cfg.Self, &Check{Reply: true, Beats: beatOf(r, test.heard, chain[test.heard])})
		if got := len(m.askers) > 0 && m.askers[0].suspects; got != test.want {
			t.Errorf("a vote at heartbeat %d, when %d is the last, counts: %v", test.knew, test.heard, got)
		}
	}
}
