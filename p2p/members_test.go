package p2p

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/p2p/upkeep"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// stateOf returns a peer's state at a host; "" means that it is not a member.
func stateOf(n *node, p wire.PeerID) string {
	for _, m := range n.Members() {
		if m.Peer == p {
			return m.State
		}
	}
	return ""
}

// Hosts with one bootstrap address discover all other hosts, receive their records, and detect which
// hosts have left or are dead.
func TestMembershipInVirtualTime(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		p := newPackets(t)
		const size = 6
		var nodes []*node
		events := make(chan Event, size+1)
		for i := range size {
			nodes = append(nodes, listen(t, i, func(c *Config) {
				p.host(i, c)
				c.Status = func() (uint64, uint64) { return uint64(100 + i), 1 }
				c.Describe = func(info *membership.Info) { info.Pool = 7 }
				c.OnEvent = func(e Event) { events <- e }
				if i > 0 {
					c.Bootstrap = nodes[0].Addrs()
				}
			}))
			nodes[i].start()
		}
		time.Sleep(20 * time.Second)
		for i, n := range nodes {
			if got := len(n.Neighbours()); got != size-1 {
				t.Errorf("node %d has %d neighbours\n%s", i, got, n.logs)
			}
			members := n.Members()
			if len(members) != size {
				t.Fatalf("node %d has %d members", i, len(members))
			}
			for _, m := range members {
				if m.State != "alive" || m.Height < 100 || m.Base != 1 || m.Pool != 7 || len(m.Addrs) != 1 || !strings.HasPrefix(m.Software, "test") {
					t.Errorf("node %d has the member %+v", i, m)
				}
				if m.Neighbour == (m.Peer == n.ID()) {
					t.Errorf("node %d: Neighbour is %v for %s", i, m.Neighbour, m.Peer)
				}
			}
			census := n.Census()
			if census.Alive != size || len(census.Chains) != size-1 {
				t.Errorf("node %d: the census has %d live members and %d neighbours", i, census.Alive, len(census.Chains))
			}
			for p, chain := range census.Chains {
				if j := slices.IndexFunc(nodes, func(n *node) bool { return n.ID() == p }); j < 0 || chain != (Chain{Tip: uint64(100 + j), Base: 1}) {
					t.Errorf("node %d: the census has %s, which is node %d, with the chain %+v", i, p, j, chain)
				}
			}
		}
		if got := nodes[3].Diagnose(wire.PeerID("k" + strings.Repeat("z", 1<<21))); got.Known { // decoding so long a base58 text would take an hour
			t.Errorf("the diagnosis of an invalid ID is %+v", got)
		}
		if err := nodes[3].Broadcast("deploy", []byte("v2")); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		for range size {
			if e := <-events; e.From != nodes[3].ID() || e.Name != "deploy" || string(e.Payload) != "v2" {
				t.Errorf("received the event %+v", e)
			}
		}
		if len(events) > 0 {
			t.Errorf("%+v was delivered more than once", <-events)
		}
		for i, n := range nodes {
			if got := n.Totals(); !got.Known || math.Round(got.Estimated.Pool) != 7*size || got.FromView.Pool != 7*size {
				t.Errorf("node %d: totals %+v", i, got)
			}
		}
		nodes[4].cancel()
		<-nodes[4].ended
		time.Sleep(5 * time.Second)
		if got := stateOf(nodes[2], nodes[4].ID()); got != "left" {
			t.Errorf("the node that has left is %q", got)
		}
		again := listen(t, 4, func(c *Config) { p.host(14, c); c.Bootstrap = nodes[1].Addrs() }).start()
		time.Sleep(10 * time.Second)
		if got := len(again.Neighbours()); got != size-1 {
			t.Errorf("after its return it has %d neighbours", got)
		}
		if got := stateOf(nodes[2], again.ID()); got != "alive" {
			t.Errorf("the node that has returned is %q", got)
		}
		for _, n := range append(nodes, again) {
			n.cancel()
			<-n.ended
			if n.err != nil {
				t.Error(n.err)
			}
		}
		if got := nodes[0].Members(); got != nil {
			t.Errorf("a stopped host has the members %v", got)
		}
		if err := nodes[0].Broadcast("deploy", nil); !errors.Is(err, ErrNotRunning) {
			t.Errorf("Broadcast of a stopped host returns %v", err)
		}
		p.net.Close()
	})
}

// Peers that are discovered on the local network are dialled. Suggested peers that do not exist do no harm.
func TestDiscoveredPeersAreDialled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPackets(t)
		var nodes []*node
		for i := range 3 {
			nodes = append(nodes, listen(t, i, func(c *Config) { p.host(i, c) }).start())
		}
		nobody, err := peer.Decode(peerID(7))
		if err != nil {
			t.Fatal(err)
		}
		find := finder{nodes[0].Host}
		find.HandlePeerFound(peer.AddrInfo{ID: nobody, Addrs: nodes[1].libp2p.Addrs()})
		for _, n := range nodes {
			find.HandlePeerFound(*host.InfoFromHost(n.libp2p))
		}
		time.Sleep(10 * time.Second)
		for i, n := range nodes {
			if got := len(n.Neighbours()); got != 2 {
				t.Errorf("node %d has %d neighbours\n%s", i, got, n.logs)
			}
		}
		for _, n := range nodes {
			n.cancel()
			<-n.ended
		}
		p.net.Close()
	})
}

func TestDeadPeerIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPackets(t)
		w := newWorld(t, p, 3)
		time.Sleep(10 * time.Second)
		w.cuts[2].Store(true)
		time.Sleep(2 * time.Minute)
		if got := stateOf(w.nodes[0], w.nodes[2].ID()); got != "dead" {
			t.Errorf("after two minutes of outage it is %q", got)
		}
		w.cuts[2].Store(false)
		time.Sleep(upkeep.MaxDelay + upkeep.DialTimeout + 5*time.Second)
		if got := stateOf(w.nodes[0], w.nodes[2].ID()); got != "alive" {
			t.Errorf("after the outage it is %q", got)
		}
		for _, n := range w.nodes {
			n.cancel()
			<-n.ended
		}
		p.net.Close()
	})
}

func TestForgedRecordsAreRefused(t *testing.T) {
	list := func(c *Config) { c.Network = testNetwork(t, "test", peerID(1), peerID(2)) }
	h := listen(t, 1, list)
	defer h.Close()
	sign := func(i int, change func(*membership.Record)) *membership.Record {
		key := testKey(i)
		r := &membership.Record{Owner: key.Public(), Version: 1}
		r.Signature = key.Sign("grapevine member record 1\x00", h.cfg.Network.ID, r.Content())
		if change != nil {
			change(r)
		}
		return r
	}
	for _, test := range []struct {
		name   string
		record *membership.Record
		want   string
	}{
		{"good", sign(2, nil), ""},
		{"changed", sign(2, func(r *membership.Record) { r.Height = 9 }), "wrong signature"},
		{"another's", sign(2, func(r *membership.Record) { r.Owner = testKey(1).Public() }), "wrong signature"},
	} {
		for _, list := range [][]*membership.Record{{test.record}, {sign(2, nil), test.record, sign(1, nil)}} {
			_, err := h.cfg.Network.checkRecords(list)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s, in a list of %d: error %v, want %q", test.name, len(list), err, test.want)
			}
		}
	}
}

// If blocks can change the admitted peers, a record of a peer that is not admitted is ignored: its sender may know later blocks.
func TestRecordsOfMembersThatBlocksCanChange(t *testing.T) {
	g := *testGenesis(t, "test", peerID(1), peerID(2))
	g.Administrators = genesis.Administrators{Keys: []string{peerID(9)}, Threshold: 1}
	amendable, err := genesis.New(g)
	if err != nil {
		t.Fatal(err)
	}
	h := listen(t, 1, func(c *Config) { c.Network = networkOf(amendable) })
	defer h.Close()
	var list []*membership.Record
	for i := range 4 {
		r := &membership.Record{Owner: testKey(i).Public(), Version: 1}
		r.Signature = testKey(i).Sign("grapevine member record 1\x00", amendable.ID(), r.Content())
		list = append(list, r)
	}
	if got, err := h.cfg.Network.checkRecords(list); err != nil || len(got) != 3 {
		t.Errorf("%d of 4 records are accepted, %v: want those of the 3 that are admitted", len(got), err)
	}
}

func TestForgedRecordsAreCharged(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		control := s.greet()
		r := &membership.Record{Owner: testKey(3).Public(), Version: 1}
		s.say(control, wire.Membership(membership.Encode(&membership.Delta{Records: []*membership.Record{r}})))
		a.logs.awaitLine(t, "peer penalized", "forged", "wrong signature")
		s.say(control, wire.Membership("garbage"))
		a.logs.awaitLine(t, "peer penalized", "malformed", "membership")
		a.awaitSeen(t, seen{"down", s.id(), ""}) // the second offence costs the connection
	})
}

// Records above a neighbour's rate limit are ignored, and later ones are accepted again.
func TestRecordsAreRateLimited(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		control := s.greet()
		key := testKey(2)
		good := &membership.Record{Owner: key.Public(), Version: 1}
		good.Signature = key.Sign("grapevine member record 1\x00", a.cfg.Network.ID, good.Content())
		say := func(r *membership.Record, count int) {
			s.say(control, wire.Membership(membership.Encode(&membership.Delta{Records: slices.Repeat([]*membership.Record{r}, count)})))
		}
		const each = 200
		for range 2 { // above the rate limit: the rest is charged against later seconds
			say(good, each)
		}
		say(&membership.Record{Owner: testKey(3).Public(), Version: 1}, each)
		s.say(control, wire.Membership("garbage"))
		a.logs.awaitLine(t, "peer penalized", "malformed", "membership")
		if strings.Contains(a.logs.String(), "forged") {
			t.Error("a forged record above the neighbour's rate limit was verified")
		}
		time.Sleep(each / recordPerSec * time.Second)
		say(&membership.Record{Owner: testKey(3).Public(), Version: 1}, 1)
		a.logs.awaitLine(t, "peer penalized", "forged", "wrong signature")
	})
}

// Records of peers that are not neighbours (yet) are not verified, since there may be many such peers in succession.
func TestRecordsOfOthersAreNotVerified(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		s.greet()
		forged := membership.Encode(&membership.Delta{Records: []*membership.Record{{Owner: testKey(3).Public(), Version: 1}}})
		l := a.table.neighbourLinks()[0]
		a.table.removeNeighbour(l)
		a.onMembership(l, forged)
		if strings.Contains(a.logs.String(), "forged") {
			t.Error("a record was verified that the view would not have taken")
		}
		a.table.addNeighbour(l)
		a.onMembership(l, forged)
		a.logs.awaitLine(t, "peer penalized", "forged")
	})
}

// A query of a host that is about to stop returns without an answer, and does not block.
func TestRequestsAtTheEndDoNotBlock(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a := listen(t, 1, p.at(1)).start()
		time.Sleep(time.Second)
		a.running.Go(func() {
			testkit.Wait(t, "the end", func() bool { a.table.mu.RLock(); defer a.table.mu.RUnlock(); return a.table.closed })
			if a.Members() != nil {
				t.Error("it knows members")
			}
		})
		a.stop(t)
	})
}

// A host that restarts rejoins the network even if all of its bootstrap peers are gone.
func TestLastNeighboursAreDialled(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		dir := t.TempDir()
		first := listen(t, 0, p.at(0)).start()
		stays := listen(t, 1, p.at(1, bootstrap(first))).start()
		t.Cleanup(func() { stays.stop(t) })
		goes := listen(t, 2, p.at(2, bootstrap(first), func(c *Config) { c.Dir = dir })).start()
		time.Sleep(5 * time.Second) // neighbours are saved early, as a node may stop soon after its start
		if n, err := SavedNeighbours(dir, goes.cfg.Network); n != 2 || err != nil {
			t.Errorf("%d neighbours are saved, %v", n, err)
		}
		goes.stop(t)
		first.stop(t)
		again := listen(t, 2, p.at(3, func(c *Config) { c.Dir = dir })).start()
		t.Cleanup(func() { again.stop(t) })
		time.Sleep(10 * time.Second)
		if got := again.Neighbours(); !slices.Equal(got, []wire.PeerID{stays.ID()}) {
			t.Errorf("its neighbours are %v, want %s\n%s", got, stays.ID(), again.logs)
		}

		// A node with a corrupt file starts all the same, and finds the others.
		text, err := os.ReadFile(filepath.Join(dir, NeighboursFile))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, NeighboursFile), append([]byte("/ip4/1.2.3.4\n"), text...), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := SavedNeighbours(dir, goes.cfg.Network); err == nil || !strings.Contains(err.Error(), "remove the file") {
			t.Errorf("a file with an address without a peer: %v", err)
		}
		third := listen(t, 3, p.at(4, func(c *Config) { c.Dir = dir })).start()
		t.Cleanup(func() { third.stop(t) })
		third.logs.awaitLine(t, "cannot read the saved neighbours", NeighboursFile)
		time.Sleep(10 * time.Second)
		if len(third.Neighbours()) != 2 {
			t.Errorf("its neighbours are %v\n%s", third.Neighbours(), third.logs)
		}
	})
}

// Neighbours that nobody can dial do not displace those that this host has dialled from the stored ones, even if they
// have a longer uptime. None of them can store another peer's address.
func TestLargeDialledNeighboursAreSavedFirst(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		dir := t.TempDir()
		late := listen(t, 1, p.at(1))
		a := listen(t, 2, p.at(2, bootstrap(late), func(c *Config) { c.Dir = dir })).start()
		t.Cleanup(func() { a.stop(t) })
		for i := range maxSavedNeighbours {
			other := "/unix/x\n/ip4/10.9.9.9/udp/9/quic-v1/p2p/" + string(PeerIDFromKey(testKey(90+i).Public())) + "\n/unix/y"
			stranger := listen(t, 3+i, p.at(3+i, bootstrap(a), func(c *Config) {
				c.Advertise = []string{"/ip4/10.99.9.9/udp/9/quic-v1", other}
			})).start()
			t.Cleanup(func() { stranger.stop(t) })
		}
		testkit.Wait(t, "the inbound neighbours", func() bool { return len(a.Neighbours()) == maxSavedNeighbours })
		late.start()
		t.Cleanup(func() { late.stop(t) })
		testkit.Wait(t, "the bootstrap peer", func() bool { return slices.Contains(a.Neighbours(), late.ID()) })
		time.Sleep(saveEvery + time.Second)
		text, err := os.ReadFile(filepath.Join(dir, NeighboursFile))
		if err != nil || !strings.Contains(string(text), string(late.ID())) {
			t.Errorf("%v, %s is not saved:\n%s", err, late.ID(), text)
		}
		if n, err := SavedNeighbours(dir, a.cfg.Network); n != maxSavedNeighbours || err != nil || strings.Contains(string(text), "10.9.9.9") {
			t.Errorf("%d neighbours are saved, %v:\n%s", n, err, text)
		}
		for _, m := range a.Members() {
			if strings.ContainsAny(strings.Join(m.Addrs, ""), "\n") {
				t.Errorf("%q could write on a terminal", m.Addrs)
			}
		}
	})
}

func TestIncarnationOnlyGrows(t *testing.T) {
	dir := t.TempDir()
	now := time.Unix(1_000_000, 0)
	first, err := nextIncarnation(dir, now, nil)
	if err != nil {
		t.Fatal(err)
	}
	second, err := nextIncarnation(dir, now.Add(-time.Hour), nil) // the clock was set back
	if err != nil || second != first+1 {
		t.Errorf("the second incarnation is %d, %v, want %d", second, err, first+1)
	}
	if err := saveIncarnation(dir, 1<<63, nil); err != nil {
		t.Fatal(err)
	}
	if third, err := nextIncarnation(dir, now, nil); err != nil || third != 1<<63+1 {
		t.Errorf("after a raise it is %d, %v", third, err)
	}
	if err := os.WriteFile(filepath.Join(dir, IncarnationFile), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := nextIncarnation(dir, now, nil); err == nil || !strings.Contains(err.Error(), "remove the file") {
		t.Errorf("a corrupt file: %v", err)
	}
	if files, _ := dirglob.Match(dir, ".*"); len(files) > 0 {
		t.Errorf("files are left: %v", files)
	}
}

// An incarnation is stored durably before it is sent to others. Otherwise the start after a power loss could
// use it again.
func TestIncarnationIsDurableBeforeItIsUsed(t *testing.T) {
	lost := errors.New("input/output error")
	for _, fails := range []string{durable.StepWrite, durable.StepSync, durable.StepName, durable.StepSyncDir} {
		failing := func(step string, do func() error) error {
			if step == fails {
				return lost
			}
			return do()
		}
		if _, err := nextIncarnation(t.TempDir(), time.Unix(1_000_000, 0), failing); !errors.Is(err, lost) {
			t.Errorf("step %q failed: error is %v, want the step's", fails, err)
		}
	}
}
