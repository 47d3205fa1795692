package membership

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// known returns a core with n restored members, each in an address group of its own. The core has selected some of them as
// neighbours.
func known(n int, tune func(*Config)) *Core {
	cfg := Config{Self: simKey(-1), Sign: noSign}
	if tune != nil {
		tune(&cfg)
	}
	c := New(start, cfg, [32]byte{1})
	var records []*Record
	for i := range n {
		records = append(records, &Record{Owner: simKey(i), Version: 1, Anchor: anchor{byte(i), byte(i >> 8)}, Info: Info{Addrs: []string{fmt.Sprintf("/ip4/%d.%d.0.1/udp/1/quic-v1", 20+i/250, i%250)}}})
	}
	c.Restore(start, records)
	return c
}

func sentTo(c *Core, to block.PublicKey) (list []Message) {
	for _, e := range c.Effects() {
		if s, ok := e.(Send); ok && s.To == to && !isFlow(s.Message) {
			list = append(list, s.Message)
		}
	}
	return list
}

// Peers that dial this one do not take the places of members that it selects.
func TestInboundPeersLeaveRoomForSelectedOnes(t *testing.T) {
	c := known(300, nil)
	for i := range DefaultActive {
		c.PeerUp(start, simKey(i), addrOf(i))
	}
	c.Tick(start.Add(time.Second))
	chosen := 0
	for _, e := range c.Effects() {
		if d, ok := e.(Connect); ok && !c.view.get(d.Key).linked {
			chosen++
		}
	}
	if chosen < DefaultActive/2 {
		t.Errorf("with %d inbound neighbours it selects %d others, want %d", DefaultActive, chosen, DefaultActive/2)
	}
}

// An attacker gains nothing if its records contain addresses of many groups: the address that has answered counts.
func TestClaimedAddressesDoNotCount(t *testing.T) {
	c := known(300, nil)
	for i := range 200 { // all at one address
		c.PeerUp(start, simKey(i), "/ip4/66.6.0.1/udp/1/quic-v1")
		c.PeerDown(start, simKey(i))
	}
	c.Tick(start.Add(time.Second))
	theirs, others := 0, 0
	for _, e := range c.Effects() {
		if d, ok := e.(Connect); ok {
			if c.view.get(d.Key).reached {
				theirs++
			} else {
				others++
			}
		}
	}
	if theirs > 5 || others < DefaultActive-5 {
		t.Errorf("selected are %d of the 200 members of one group, and %d of 100 of other groups", theirs, others)
	}
}

// If many members return at once, their heartbeats are sent to the askers in a few messages, because of the neighbours' rate
// limits.
func TestRepliesAreCollected(t *testing.T) {
	c := known(100, nil)
	now := start.Add(time.Minute)
	asker, teller := simKey(0), simKey(1)
	c.PeerUp(now, asker, addrOf(0))
	c.PeerUp(now, teller, addrOf(1))
	var silent []*member
	for _, m := range c.view.order {
		if m != c.view.self && m.Owner != asker && m.Owner != teller {
			silent = append(silent, m)
		}
	}
	c.Receive(now, asker, &Liveness{Silent: marks(silent), Suspect: true})
	c.Effects()
	back := &Delta{}
	for _, m := range silent {
		r := *m.Record
		r.derived, r.Incarnation = nil, 2
		back.Records = append(back.Records, &r)
	}
	c.Receive(now, teller, back)
	if got := sentTo(c, asker); len(got) != 1 || len(got[0].(*Delta).Records) != len(silent) {
		t.Errorf("the records of %d returned members are in %d messages, want all in one", len(silent), len(got))
	}
}

// A member that has left and returns with a lower incarnation gets its old record from its neighbours.
func TestLostIncarnationIsCorrectedByNeighbours(t *testing.T) {
	c := known(1, func(c *Config) { c.Permissioned = true })
	gone := &Record{Owner: simKey(7), Incarnation: 9, Version: 1, Left: true, Anchor: anchor{1}}
	c.PeerUp(start, simKey(7), addrOf(7))
	c.Receive(start, simKey(7), &Delta{Records: []*Record{gone}})
	c.PeerDown(start, simKey(7))
	c.PeerUp(start, simKey(8), addrOf(8))
	now := start.AddDate(1, 0, 0)
	c.Tick(now) // the tombstone is no longer gossiped
	c.PeerUp(now, simKey(7), addrOf(7))
	c.Effects()
	c.Receive(now, simKey(7), &Delta{Records: []*Record{{Owner: simKey(7), Incarnation: 2, Version: 1, Anchor: anchor{2}}}})
	got := sentTo(c, simKey(7))
	if len(got) != 1 || got[0].(*Delta).Records[0].Incarnation != 9 {
		t.Errorf("the returned member gets %v, want its old record", got)
	}
}

// If a malicious neighbour repeatedly suspects a member, the member sends a refutation to all neighbours only once.
func TestRefutationIsBounded(t *testing.T) {
	c := newCore(1)
	for i := range 50 {
		c.PeerUp(start, simKey(i), addrOf(i))
	}
	c.Effects() // drops the messages that begin exchanges
	now, sent := start, 0
	for range 35 {
		now = now.Add(100 * time.Millisecond)
		c.Receive(now, simKey(1), &Liveness{Silent: []Mark{c.view.self.mark()}, Suspect: true})
		sent += len(sentTo(c, simKey(2)))
	}
	if sent != 1 {
		t.Errorf("in 3.5 s a neighbour gets %d refutations, want 1", sent)
	}
}

// After a partition that was so long that both sides have evicted each other, they discover each other again.
func TestEvictedMembersMayReturn(t *testing.T) {
	c := newCore(1)
	r := &Record{Owner: simKey(7), Version: 1, Anchor: anchor{1}}
	c.PeerUp(start, simKey(7), addrOf(7))
	c.Receive(start, simKey(7), &Delta{Records: []*Record{r}})
	c.PeerDown(start, simKey(7))
	c.PeerUp(start, simKey(9), addrOf(9))
	c.setState(start, c.view.get(simKey(7)), Dead)
	now := start.Add(departedFor)
	if c.selectNeighbours(now); c.view.get(simKey(7)) != nil {
		t.Fatal("the dead member is not evicted")
	}
	now = now.Add(tombstoneFor)
	c.Receive(now, simKey(8), &Delta{Records: []*Record{r}})
	if c.PeerUp(now, simKey(8), addrOf(8)); c.view.get(simKey(7)) == nil {
		c.Receive(now, simKey(8), &Delta{Records: []*Record{r}})
	}
	if c.view.get(simKey(7)) == nil {
		t.Error("others' records do not bring the evicted member back")
	}
}

// In a permissioned network heartbeats verify members, but stored ones do not revive a member that is long dead.
func TestStoredHeartbeatsReviveNobody(t *testing.T) {
	c := known(10, func(c *Config) { c.Permissioned = true })
	foe := simKey(200)
	c.PeerUp(start, foe, addrOf(1))
	a, chain := newChain([32]byte{7})
	r := &Record{Owner: simKey(3), Version: 9, Anchor: a}
	c.Receive(start, foe, &Delta{Records: []*Record{r}})
	c.Receive(start, foe, &Check{Reply: true, Beats: beatOf(r, 7, chain[7])})
	c.setState(start, c.view.get(r.Owner), Dead)
	c.selectNeighbours(start.Add(departedFor))
	now := start.AddDate(1, 0, 0)
	c.selectNeighbours(now)
	c.Receive(now, foe, &Delta{Records: []*Record{r}})
	for i := uint32(1); i <= 7; i++ {
		c.Receive(now, foe, &Check{Reply: true, Beats: beatOf(r, i, chain[i])})
	}
	if m, known := c.Member(r.Owner); !known || m.State != Dead {
		t.Errorf("after stored heartbeats the dead member is %v", m.State)
	}
	later := *r
	later.Version, later.derived = 10, nil
	c.Receive(now, foe, &Delta{Records: []*Record{&later}})
	c.Receive(now, foe, &Check{Reply: true, Beats: beatOf(&later, 8, chain[8])})
	if m, _ := c.Member(r.Owner); m.State != Alive {
		t.Errorf("after a new record and heartbeat the member is %v", m.State)
	}
}

// A peer that was isolated for days keeps dialling the others. Once it has reached one, it does not evict the rest
// before that one can send its view.
func TestIsolatedPeerEvictsNobody(t *testing.T) {
	c := known(20, nil)
	for i := range 20 {
		c.PeerUp(start, simKey(i), addrOf(i))
	}
	now := start
	pass := func(d time.Duration) (dialled int) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(time.Minute)
			c.Tick(now)
			for _, e := range c.Effects() {
				if e, is := e.(Connect); is {
					dialled++
					c.DialFailed(now, e.Key)
				}
			}
		}
		return dialled
	}
	pass(time.Minute)
	for i := range 20 {
		c.PeerDown(now, simKey(i))
	}
	pass(3 * departedFor)
	if n := pass(time.Hour); n < 10 {
		t.Errorf("after three days it dials %d times an hour, want 10 at least", n)
	}
	c.PeerUp(now, simKey(1), addrOf(1))
	if pass(time.Minute); len(c.view.order) != 21 {
		t.Errorf("a minute after it has reached a member its view has %d of 21", len(c.view.order))
	}
	if pass(time.Hour); len(c.view.order) != 2 {
		t.Errorf("an hour later its view still has %d dead members", len(c.view.order)-2)
	}
}

// If half of a large network becomes silent at once, neighbours get the complete list.
func TestAllSilentMembersAreListed(t *testing.T) {
	const size = 4000
	c := known(size, nil)
	friend := simKey(size)
	c.PeerUp(start, friend, addrOf(1))
	c.Effects()
	named := map[bool]int{}
	for i := range 40 { // all are silent, but for the neighbour
		c.detectFailures(start.Add(time.Duration(i) * 5 * time.Second))
		for _, m := range sentTo(c, friend) {
			if p, is := m.(*Liveness); is {
				if _, err := Decode(Encode(p)); err != nil {
					t.Fatal(err)
				}
				named[p.Suspect] += len(p.Silent)
			}
		}
	}
	if named[false] != size || named[true] != size {
		t.Errorf("of %d silent members it has probed %d, and suspected %d", size, named[false], named[true])
	}
}

// count returns the number of messages of a type to a neighbour.
func count[M Message](c *Core, to block.PublicKey) (n int) {
	for _, m := range sentTo(c, to) {
		if _, is := m.(M); is {
			n++
		}
	}
	return n
}

// Members that become silent in turn, and are suspected, cannot make a peer send its neighbours more than their
// rate limits allow, for which they would disconnect it.
func TestUrgentMessagesAreLimited(t *testing.T) {
	c := known(100, nil)
	friend, foe := simKey(200), simKey(201)
	c.PeerUp(start, friend, addrOf(1))
	c.PeerUp(start, foe, addrOf(2))
	c.Effects()
	said := 0
	const seconds = 30
	for i := range seconds * 20 {
		now := start.Add(time.Duration(i) * time.Second / 20)
		m := c.view.order[i%100]
		if m != c.view.self {
			c.setState(now, m, Alive) // a heartbeat every 200 ms, then none for as long as is just tolerated
			m.intervals, m.lastHeard = intervalStats{200 * time.Millisecond, 10 * time.Millisecond}, c.view.sinceStart(now)-c.view.beatInterval()-maxStall
			c.Receive(now, foe, &Liveness{Silent: []Mark{m.mark()}, Suspect: true})
		}
		c.Tick(now)
		said += count[*Liveness](c, friend)
	}
	if most := maxUrgent + seconds*urgentPerSec; said < seconds || said > most {
		t.Errorf("%d Liveness messages in %d s, want some, and at most %d", said, seconds, most)
	}
}

// If many members restart one after another, their records are sent to the askers in batches.
func TestRecordRepliesAreCollected(t *testing.T) {
	c := known(301, nil)
	friend, from := simKey(300), simKey(401)
	c.PeerUp(start, friend, addrOf(1))
	c.PeerUp(start, from, addrOf(2))
	c.Receive(start, friend, &Liveness{Silent: marks(slices.DeleteFunc(slices.Clone(c.view.order), func(m *member) bool { return m == c.view.self }))})
	c.Effects()
	said, heard, now := 0, 0, start
	for i := range 350 {
		if now = now.Add(20 * time.Millisecond); i < 300 {
			r := &Record{Owner: simKey(i), Incarnation: 2, Version: 1, Anchor: anchor{9, byte(i), byte(i >> 8)}}
			c.Receive(now, from, &Delta{Records: []*Record{r}})
		}
		if d := c.Deadline(); !now.Before(d) {
			c.Tick(now)
		}
		for _, m := range sentTo(c, friend) {
			if d, is := m.(*Delta); is {
				said, heard = said+1, heard+len(d.Records)
			}
		}
	}
	if said > 16 || heard != 300 {
		t.Errorf("%d records in %d messages in 7 s, want 300 in at most 16", heard, said)
	}
}

// There is a budget for heartbeats that take many hashes to verify. Those above it are accepted when they are
// repeated later.
func TestHashesHaveABudget(t *testing.T) {
	x := &neighbour{decayedAt: start}
	hashed := 0
	for range 2 * maxHashes / chainLength {
		if x.spendHashes(chainLength) {
			hashed += chainLength
		}
	}
	if hashed != maxHashes || !x.spendHashes(freeHashes) {
		t.Errorf("%d hashes at once, want %d, and after these the free ones", hashed, maxHashes)
	}
	if x.decay(start.Add(time.Second)); !x.spendHashes(chainLength) {
		t.Error("a second later the budget is still empty")
	}
}

// A peer that has connected, or has answered a dial and declined, is verified, even if its record is received
// later.
func TestReachedPeersAreVerified(t *testing.T) {
	for name, see := range map[string]func(c *Core, k block.PublicKey){
		"dialled": func(c *Core, k block.PublicKey) {
			c.PeerUp(start, k, addrOf(5))
			c.PeerDown(start, k)
		},
		"answered": func(c *Core, k block.PublicKey) { c.Reached(start, k, addrOf(5)) },
	} {
		c := newCore(1)
		from, walled := simKey(1), simKey(2)
		c.PeerUp(start, from, addrOf(1))
		see(c, walled)
		c.Receive(start, from, &Delta{Records: []*Record{{Owner: walled, Version: 1, Info: Info{Addrs: []string{addrOf(2)}}}}})
		if st, _ := c.State(walled); st != Alive || c.view.get(walled).addrGroup != groupHash(Group(addrOf(5))) {
			t.Errorf("a peer that has %s is %v", name, st)
		}
	}
}

// An unreachable tentative member is evicted, however often its record says that it has left and returned.
func TestTentativeMembersCannotProlongTheirDials(t *testing.T) {
	c := newCore(1)
	from, made := simKey(1), simKey(2)
	c.PeerUp(start, from, addrOf(1))
	for i := range maxFailedDials {
		for k, left := range []bool{true, false} {
			r := &Record{Owner: made, Incarnation: uint64(2*i + k + 1), Version: 1, Left: left, Anchor: anchor{byte(2*i + k)}, Info: Info{Addrs: []string{addrOf(2)}}}
			c.Receive(start, from, &Delta{Records: []*Record{r}})
		}
		c.selectNeighbours(start)
		c.DialFailed(start, made)
	}
	if c.view.get(made) != nil {
		t.Errorf("it is in the view after %d failed dials", maxFailedDials)
	}
	if c.Size() != 1 || c.Known() != 2 { // it may be behind a firewall
		t.Errorf("%d members are live and %d known, want 1 and 2", c.Size(), c.Known())
	}
}

// An attacker cannot suppress heartbeats by repeating the ones that it receives.
func TestEchoesDoNotSuppressHeartbeats(t *testing.T) {
	c := known(100, nil)
	foe, friend := simKey(201), simKey(202)
	c.PeerUp(start, foe, addrOf(1))
	c.PeerUp(start, friend, addrOf(2))
	a, chain := newChain([32]byte{7})
	r := &Record{Owner: simKey(5), Incarnation: 9, Version: 1, Anchor: a, Info: Info{Addrs: []string{addrOf(5)}}}
	c.Receive(start, friend, &Delta{Records: []*Record{r}})
	beats := beatOf(r, 1, chain[1])
	for range 3 {
		c.Receive(start, foe, &Check{Reply: true, Beats: beats})
	}
	if told := c.beatsFor(start, friend); len(told.List) != 1 {
		t.Errorf("%d heartbeats are forwarded, want the one that this neighbour has not sent", len(told.List))
	}
}

// A member that has signed two records with one version cannot avoid detection by signing a later one.
func TestEarlierEquivocationIsDetected(t *testing.T) {
	c := known(10, func(c *Config) { c.Permissioned = true })
	from, other := simKey(201), simKey(202)
	c.PeerUp(start, from, addrOf(1))
	c.PeerUp(start, other, addrOf(2))
	record := func(version, height uint64) *Record {
		return &Record{Owner: simKey(3), Version: version, Info: Info{Height: height}}
	}
	c.Receive(start, from, &Delta{Records: []*Record{record(9, 1)}})
	c.Effects()
	proof := &Delta{Records: []*Record{record(8, 1), record(8, 2)}}
	c.Receive(start, from, proof)
	if got := sentTo(c, other); len(got) != 1 || !reflect.DeepEqual(got[0], proof) {
		t.Errorf("a neighbour gets %v, want both records", got)
	}
	if a, _ := c.Diagnose(start, simKey(3)); !a.Equivocated {
		t.Error("the diagnosis does not show it")
	}
	if c.Receive(start, from, &Delta{Records: []*Record{record(9, 1), c.Own(), c.Own()}}); len(c.view.equivocators) != 1 {
		t.Errorf("%d equivocators, want 1", len(c.view.equivocators))
	}
}

// An equivocator is reported once, whatever its next versions are.
func TestEquivocationIsReportedOnce(t *testing.T) {
	c := known(10, nil)
	from := simKey(201)
	c.PeerUp(start, from, addrOf(1))
	exposed := 0
	for i := range 20 {
		for height := range uint64(2) {
			r := &Record{Owner: simKey(3), Incarnation: uint64(9 + i), Version: 1, Info: Info{Height: height}}
			c.Receive(start, from, &Delta{Records: []*Record{r}})
		}
		for _, e := range c.Effects() {
			if _, is := e.(Equivocation); is {
				exposed++
			}
		}
	}
	if exposed != 1 {
		t.Errorf("reported %d times, want once", exposed)
	}
}
