package membership

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

func newCore(key byte) *Core {
	return New(start, Config{Self: block.PublicKey{key, 9}, Sign: noSign, Incarnation: 1}, [32]byte{key})
}

// fill adds n verified members to a core's table.
func (c *Core) fill(n int, version uint64) {
	for i := range n {
		r := &Record{Version: version, Info: Info{Addrs: []string{fmt.Sprintf("/ip4/10.%d.0.1/tcp/1", i%200)}}}
		binary.BigEndian.PutUint64(r.Owner[:], uint64(i)*0x9e3779b97f4a7c15+1)
		m := &member{state: Alive, verified: true, intervals: intervalStats{time.Second, time.Second}}
		c.view.put(m, r)
	}
}

// beatOf returns a heartbeat of a record, as a neighbour sends it.
func beatOf(r *Record, index uint32, l chainLink) Beats {
	m := &member{}
	m.replace(r)
	salt := Salt(index)
	return Beats{salt, []Beat{{salt.chain(m.chainID), index, l, 0}}}
}

// pairOf returns two connected cores that know each other.
func pairOf(t *testing.T) (a, b *Core) {
	a, b = newCore(1), newCore(2)
	a.PeerUp(start, b.cfg.Self, addrOf(0))
	b.PeerUp(start, a.cfg.Self, addrOf(0))
	a.mergeRecord(start, b.cfg.Self, b.view.self.Record)
	b.mergeRecord(start, a.cfg.Self, a.view.self.Record)
	converse(t, start, a, b)
	return a, b
}

// converse delivers the messages between two cores until there are no more, and returns the number of records in
// them.
func converse(t *testing.T, now time.Time, a, b *Core) (records int) {
	for again := true; again; {
		again = false
		for _, side := range [][2]*Core{{a, b}, {b, a}} {
			for _, e := range side[0].Effects() {
				s, ok := e.(Send)
				if !ok || s.To != side[1].cfg.Self {
					continue
				}
				raw := Encode(s.Message)
				if len(raw) > wire.MaxControl-16 {
					t.Fatalf("%T of %d bytes", s.Message, len(raw))
				}
				m, err := Decode(raw)
				if err != nil {
					t.Fatal(err)
				}
				if d, ok := m.(*Delta); ok {
					records += len(d.Records)
				}
				side[1].Receive(now, side[0].cfg.Self, m)
				again = true
			}
		}
	}
	return records
}

// Views that do not fit into one message are reconciled by several exchanges. No message exceeds the size limits.
func TestLargeViewsAreReconciledWithinLimits(t *testing.T) {
	const size = 7000
	a, b := pairOf(t)
	a.fill(size, 2)
	b.fill(size, 1)
	now := start
	rounds, records := 0, 0
	for ; rounds < 200; rounds++ {
		now = now.Add(time.Second)
		a.sendCheck(now, b.cfg.Self)
		records += converse(t, now, a, b)
		if a.view.sum == b.view.sum {
			break
		}
	}
	t.Logf("%d records of %d members in %d rounds", records, size, rounds)
	if rounds > 60 {
		t.Errorf("after %d rounds the views differ", rounds)
	}
	if records > size+size/100 { // a few more: those whose digest entries collide
		t.Errorf("%d records were sent to update %d", records, size)
	}
}

// A digest has versions but no incarnations, so that a peer may send or request an outdated record. In the end both peers
// have the current record.
func TestHigherIncarnationWins(t *testing.T) {
	owner := block.PublicKey{7}
	old := &Record{Owner: owner, Incarnation: 1, Version: 50}
	for _, version := range []uint64{1, 50, 99} {
		for _, first := range []int{0, 1} {
			a, b := pairOf(t)
			a.mergeRecord(start, b.cfg.Self, old)
			b.mergeRecord(start, a.cfg.Self, &Record{Owner: owner, Incarnation: 2, Version: version})
			a.markVerified(start, a.view.get(owner))
			b.markVerified(start, b.view.get(owner))
			sides := []*Core{a, b}
			sides[first].sendCheck(start, sides[1-first].cfg.Self)
			converse(t, start, a, b)
			for _, c := range sides {
				if got := c.view.get(owner).Incarnation; got != 2 {
					t.Errorf("version %d, side %d begins: incarnation %d is kept, want 2", version, first, got)
				}
			}
		}
	}
}

// A peer that considers a member dead learns that the member has restarted, although its versions begin at 1 again.
func TestDepartedReturnWithNewIncarnation(t *testing.T) {
	owner := block.PublicKey{7}
	a, b := pairOf(t)
	a.mergeRecord(start, b.cfg.Self, &Record{Owner: owner, Incarnation: 1, Version: 50})
	a.setState(start, a.view.get(owner), Dead)
	now := start.Add(gossipDepartedFor + time.Second)
	b.mergeRecord(now, a.cfg.Self, &Record{Owner: owner, Incarnation: 2, Version: 1})
	b.markVerified(now, b.view.get(owner))
	a.sendCheck(now, b.cfg.Self)
	converse(t, now, a, b)
	if got := a.view.get(owner).Incarnation; got != 2 {
		t.Errorf("incarnation %d is kept, want 2", got)
	}
}

// Each version of an evicted member's record is examined once, not in each exchange, whichever side begins.
func TestTombstonesPreventRequests(t *testing.T) {
	a, b := pairOf(t)
	owner, now := block.PublicKey{7}, start
	for version := range uint64(2) {
		b.mergeRecord(start, a.cfg.Self, &Record{Owner: owner, Incarnation: 1, Version: 1 + version})
		if version == 0 {
			b.markVerified(start, b.view.get(owner))
			a.mergeRecord(start, b.cfg.Self, b.view.get(owner).Record)
			a.evict(start, a.view.get(owner))
		}
		for i := range 6 {
			now = now.Add(time.Second)
			if i%2 == 0 {
				a.sendCheck(now, b.cfg.Self)
			} else {
				b.sendCheck(now, a.cfg.Self)
			}
			want := 0
			if version == 1 && i == 0 {
				want = 1
			}
			if got := converse(t, now, a, b); got != want {
				t.Errorf("version %d, exchange %d: %d records were sent, want %d", 1+version, i, got, want)
			}
		}
	}
	if a.view.get(owner) != nil {
		t.Error("others' records have brought the evicted member back")
	}
}

func TestThoseFurthestBehindComeFirst(t *testing.T) {
	c := newCore(1)
	list := []missing{{owner: 0, gap: 1}, {owner: 1, gap: 7}, {owner: 2, gap: 3}, {owner: 3, gap: 7}}
	firsts := make(map[uint32]bool)
	for range 50 {
		deepestFirst(c.rng, list)
		if list[0].gap != 7 || list[1].gap != 7 || list[2].gap != 3 || list[3].gap != 1 {
			t.Fatalf("order %v", list)
		}
		firsts[list[0].owner] = true
	}
	if len(firsts) != 2 {
		t.Error("equal elements are always in the same order")
	}
}

func TestForgedHeartbeatsAreRejected(t *testing.T) {
	c, peer := newCore(1), newCore(2)
	from := peer.cfg.Self
	c.PeerUp(start, from, addrOf(0))
	c.Receive(start, from, &Delta{Records: []*Record{peer.view.self.Record}})
	for _, say := range []struct {
		index, link int
		want        uint32
	}{{3, 3, 3}, {5, 4, 3}, {2, 2, 3}, {4, 5, 3}, {5, 5, 5}, {chainLength, chainLength, chainLength}} {
		c.Receive(start, from, &Check{Beats: beatOf(peer.view.self.Record, uint32(say.index), peer.own.chain[say.link])})
		if got := c.view.get(from).beat.index; got != say.want {
			t.Errorf("after heartbeat %d with link %d the last one is %d, want %d", say.index, say.link, got, say.want)
		}
	}
}

// A neighbour that sends invalid heartbeats is not penalized, since it may be a relay. But its heartbeats are ignored for a
// while, since verifying them takes many hashes.
func TestInvalidHeartbeatsAreLimited(t *testing.T) {
	c, owner, relay := newCore(1), newCore(2), block.PublicKey{3}
	c.PeerUp(start, relay, addrOf(0))
	c.PeerUp(start, owner.cfg.Self, addrOf(0))
	c.Receive(start, relay, &Delta{Records: []*Record{owner.view.self.Record}})
	now := start
	say := func(index int, l chainLink) uint32 {
		c.Receive(now, relay, &Check{Reply: true, Beats: beatOf(owner.view.self.Record, uint32(index), l)})
		return c.view.get(owner.cfg.Self).beat.index
	}
	if got := say(1, owner.own.chain[1]); got != 1 {
		t.Fatal("a valid heartbeat is refused")
	}
	for i := range maxInvalidBeats {
		say(5+i, chainLink{})
	}
	if got := say(2, owner.own.chain[2]); got != 1 {
		t.Errorf("after %d invalid heartbeats %d is the last, want 1", maxInvalidBeats, got)
	}
	now = now.Add(time.Second)
	if got := say(3, owner.own.chain[3]); got != 3 {
		t.Error("a second later its heartbeats are still ignored")
	}
}

// If an owner has two chains with one anchor, honest peers send each other heartbeats that do not verify. None of
// them is penalized.
func TestTwoChainsHarmTheirOwnerOnly(t *testing.T) {
	c, owner, relay := newCore(1), newCore(2), block.PublicKey{3}
	c.PeerUp(start, relay, addrOf(0))
	c.PeerUp(start, owner.cfg.Self, addrOf(0))
	c.mergeRecord(start, owner.cfg.Self, owner.view.self.Record)
	m := c.view.get(owner.cfg.Self)
	m.beat = beat{1, chainLink{7}} // another first link, as if that hashed to the anchor too
	for i := range 2 * maxInvalidBeats {
		c.Receive(start, relay, &Check{Reply: true, Beats: beatOf(owner.view.self.Record, uint32(2+i), owner.own.chain[2+i])})
	}
	if x := c.net.links[relay]; x.invalidBeats > 0 || m.beat.index != 1 || !m.forked {
		t.Errorf("%v invalid heartbeats are charged to the relay; the last valid one is %d", x.invalidBeats, m.beat.index)
	}
	if got := len(c.beatsFor(start, relay).List); got > 1 { // this peer's own
		t.Errorf("%d heartbeats are forwarded, want 1 at most", got)
	}
}

// Which heartbeats fit into a message does not depend on their owners.
func TestEachHeartbeatIsForwardedEventually(t *testing.T) {
	c := newCore(1)
	c.fill(2*maxBeats/beatSize, 1)
	for _, m := range c.view.order {
		m.relayBeat, m.beat = true, beat{1, chainLink{1}}
	}
	told := map[uint32]int{}
	for range 40 {
		beats := c.beatsFor(start, block.PublicKey{3})
		beats.match(c.view.chains, func(i int, _ Beat) { told[uint32(i)]++ })
	}
	if len(told) != len(c.view.order) {
		t.Errorf("heartbeats of %d members: 40 messages had those of %d, want all", len(c.view.order), len(told))
	}
}

// Heartbeats are forwarded for a while, or until another neighbour sends them too, and not to the neighbour that
// sent them.
func TestHeartbeatsAreForwarded(t *testing.T) {
	c, owner, third := newCore(1), newCore(2), newCore(3)
	for _, p := range []*Core{owner, third} {
		c.PeerUp(start, p.cfg.Self, addrOf(0))
		c.mergeRecord(start, p.cfg.Self, p.view.self.Record)
	}
	said := beatOf(owner.view.self.Record, 1, owner.own.chain[1])
	c.Receive(start, third.cfg.Self, &Check{Reply: true, Beats: said})
	for _, test := range []struct {
		to    *Core
		after time.Duration
		want  int
	}{{third, 0, 0}, {newCore(4), 0, 1}, {newCore(4), relayBeatsFor - 1, 1}, {newCore(4), relayBeatsFor, 0}} {
		if got := len(c.beatsFor(start.Add(test.after), test.to.cfg.Self).List); got != test.want {
			t.Errorf("after %v %s gets %d heartbeats, want %d", test.after, test.to.cfg.Self, got, test.want)
		}
	}
	c.Receive(start, owner.cfg.Self, &Check{Reply: true, Beats: said})
	if got := len(c.beatsFor(start, block.PublicKey{4}).List); got != 0 {
		t.Errorf("%d heartbeats are forwarded that two neighbours have sent", got)
	}
}

// Two members may have one name in a message, but not in the next.
func TestNamesCollideInOneMessageOnly(t *testing.T) {
	c := newCore(1)
	c.fill(6000, 1)
	twins := 0
	for salt := range Salt(10) {
		names := map[uint32]*member{}
		for _, m := range c.view.order {
			if o := names[salt.owner(m)]; o != nil {
				if twins++; (salt + 1).owner(o) == (salt + 1).owner(m) {
					t.Error("two members' names collide with two salts in a row")
				}
			}
			names[salt.owner(m)] = m
		}
	}
	if twins == 0 {
		t.Error("no names of 6,000 members collided")
	}
}

// Each reporter may have as many tentative members as there are places left, whatever their addresses, or as many
// as any other reporter. They take no places from verified members, and are not gossiped.
func TestTentativeMembersAreBounded(t *testing.T) {
	c := newCore(1)
	count := 0
	for i := range 3 {
		from := block.PublicKey{2, byte(i)}
		c.PeerUp(start, from, fmt.Sprintf("/ip4/9.%d.0.1/udp/1/quic-v1", i))
		c.Effects()
		for range 2 * maxTentative {
			count++
			r := &Record{Version: 1, Info: Info{Addrs: []string{fmt.Sprintf("/ip4/%d.%d.0.1/tcp/1", 20+count/256%200, count%256)}}}
			binary.BigEndian.PutUint32(r.Owner[:], uint32(count)+100)
			c.mergeRecord(start, from, r)
		}
		if got, want := len(c.view.order)-1, maxTentative-maxTentative>>(i+1); got != want {
			t.Errorf("%d tentative members from %d neighbours, want %d", got, i+1, want)
		}
	}
	for i := range 3 {
		if got := c.view.tentativeBy[c.reporterOf(block.PublicKey{2, byte(i)})]; got < maxTentative/4 {
			t.Errorf("reporter %d has %d tentative members, want a quarter of them at least", i, got)
		}
	}
	if c.view.gossiped != 1 {
		t.Errorf("%d members are gossiped, want 1", c.view.gossiped)
	}
	if c.Size() != 1 {
		t.Errorf("the size is %d, want 1", c.Size())
	}
	connects := 0
	c.selectNeighbours(start)
	for _, e := range c.Effects() {
		if _, ok := e.(Connect); ok {
			connects++
		}
	}
	if connects != tentativeDials {
		t.Errorf("%d tentative members are dialled at once, want %d", connects, tentativeDials)
	}
	peer := newCore(3) // a member with a connection is not limited
	c.PeerUp(start, peer.cfg.Self, addrOf(0))
	c.mergeRecord(start, block.PublicKey{2}, peer.view.self.Record)
	if m := c.view.get(peer.cfg.Self); m == nil || !m.verified {
		t.Error("a neighbour is not in the view")
	}
}

// A full table has no room for tentative members. A connected peer replaces a departed member, or one of the
// largest address group.
func TestTableIsBounded(t *testing.T) {
	c := New(start, Config{Self: block.PublicKey{1, 9}, Sign: noSign, Incarnation: 1, MaxMembers: 10}, [32]byte{1})
	c.fill(9, 1)
	var many []block.PublicKey
	for _, m := range c.view.order[2:5] {
		m.addrGroup = 7
		many = append(many, m.Owner)
	}
	known := func(list []block.PublicKey) (count int) {
		for _, k := range list {
			if c.view.get(k) != nil {
				count++
			}
		}
		return count
	}
	from := newCore(3)
	c.PeerUp(start, from.cfg.Self, addrOf(0))
	c.mergeRecord(start, from.cfg.Self, &Record{Owner: block.PublicKey{5}, Version: 1})
	if len(c.view.order) != 10 || c.Stats().TableFull != 1 {
		t.Error("a full table has taken a tentative member")
	}
	c.mergeRecord(start, from.cfg.Self, from.view.self.Record)
	if len(c.view.order) != 10 || c.view.get(from.cfg.Self) == nil || known(many) != 2 {
		t.Errorf("%d members, want 10, and %d of the largest group, want 2", len(c.view.order), known(many))
	}
	dead := c.view.order[len(c.view.order)-1]
	c.setState(start, dead, Dead)
	c.mergeRecord(start, from.cfg.Self, &Record{Owner: block.PublicKey{5}, Version: 1})
	if c.view.get(block.PublicKey{5}) == nil || c.view.get(dead.Owner) != nil {
		t.Error("a full table does not replace a dead member")
	}
}

// Neighbours are selected from many address groups: a large group has no more of them.
func TestNeighboursAreSelectedOverGroups(t *testing.T) {
	c := New(start, Config{Self: block.PublicKey{1, 9}, Sign: noSign, Incarnation: 1, FullMeshMax: 10, Active: 20}, [32]byte{1})
	crowd := func(first, n int, addr string) {
		for i := range n {
			r := &Record{Version: 1, Info: Info{Addrs: []string{addr}}}
			binary.BigEndian.PutUint32(r.Owner[:], uint32(first+i))
			m := &member{state: Alive, verified: true, intervals: intervalStats{time.Second, time.Second}}
			c.view.put(m, r)
		}
	}
	crowd(1<<24, 500, "/ip4/10.1.0.1/tcp/1")
	for g := range 10 {
		crowd(1<<25+g*100, 10, fmt.Sprintf("/ip4/10.%d.0.1/tcp/1", 2+g))
	}
	c.selectNeighbours(start)
	total, crowded := 0, 0
	for _, e := range c.Effects() {
		if e, ok := e.(Connect); ok {
			total++
			if bytes.HasPrefix(e.Key[:], []byte{1}) {
				crowded++
			}
		}
	}
	if total != 20 || crowded > 8 {
		t.Errorf("%d neighbours are selected, want 20, and %d of the large group, want 8 at most", total, crowded)
	}
}

// The own record follows its content, but has no new version for each change.
func TestOwnRecordIsUpdatedWithDelay(t *testing.T) {
	c := newCore(1)
	now := start
	for i := range 600 { // a minute with a block every 100 ms
		now = now.Add(100 * time.Millisecond)
		c.Update(now, Info{Height: uint64(i)})
		c.Tick(now)
	}
	if v := c.view.self.Version; v < 10 || v > 14 {
		t.Errorf("version %d after a minute", v)
	}
	for range 20 { // the content does not change, so that a new version is written only when the hash chain is used up
		now = now.Add(time.Minute)
		for !c.Deadline().After(now) {
			c.Tick(c.Deadline())
		}
	}
	if v := c.view.self.Version; v < 11 || v > 16 {
		t.Errorf("version %d after twenty more", v)
	}
}

// Among a hundred members, a version in which only the heights are new waits longer than one with a new address.
func TestVersionsWithNewHeightsAreRare(t *testing.T) {
	c := known(100, nil)
	c.Update(start.Add(time.Minute), Info{Height: 1})
	written, now := c.Own().Version, start.Add(time.Minute)
	c.Update(now.Add(minUpdate), Info{Height: 2})
	if v := c.Own().Version; v != written {
		t.Errorf("after %v the record with a new height has version %d, want %d still", minUpdate, v, written)
	}
	c.Update(now.Add(2*minUpdate+time.Second), Info{Height: 3})
	if v := c.Own().Version; v != written+1 {
		t.Errorf("after %v the record with a new height has version %d, want %d", 2*minUpdate+time.Second, v, written+1)
	}
	c.Update(now.Add(3*minUpdate+time.Second), Info{Height: 3, Software: "new"})
	if v := c.Own().Version; v != written+2 {
		t.Errorf("after %v more the record with new software has version %d, want %d", minUpdate, v, written+2)
	}
}
