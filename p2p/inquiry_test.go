package p2p

import (
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/marcopolo/simnet"

	"grapevine/block"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/visit"
	"grapevine/internal/test/testkit"
)

// spoke is a socket that reaches only host 0 while a firewall is closed.
type spoke struct {
	cuttable
	isClosed *atomic.Bool
}

func (s spoke) WriteTo(b []byte, to net.Addr) (int, error) {
	if s.isClosed.Load() && !to.(*net.UDPAddr).IP.Equal(simnet.IntToPublicIPv4(0)) {
		return len(b), nil
	}
	return s.cuttable.WriteTo(b, to)
}

// silentAddr is the address of host 3, which a star has disconnected.
var silentAddr = "/ip4/" + simnet.IntToPublicIPv4(3).String() + "/udp/7400/quic-v1"

// inStar runs a test with a hub and two spokes, in a permissioned network.
func inStar(t *testing.T, test func(t *testing.T, hosts []*node, isClosed *atomic.Bool)) {
	testkit.Slow(t)
	inBubble(t, func(t *testing.T, p *packets) {
		id := func(i int) string { return string(PeerIDFromKey(testKey(i).Public())) }
		network := testNetwork(t, "test", id(0), id(1), id(2))
		join := func(c *Config) { c.Network = network }

		var isClosed atomic.Bool
		firewall := func(c *Config) {
			open := c.ListenPacket
			c.ListenPacket = func(a *net.UDPAddr) (net.PacketConn, error) {
				return spoke{testkit.Must(open(a)).(cuttable), &isClosed}, nil
			}
		}
		hosts := []*node{startNode(t, 0, p.at(0, join))}
		for i := 1; i <= 2; i++ {
			hosts = append(hosts, startNode(t, i, p.at(i, join, firewall, bootstrap(hosts[0]))))
		}
		startNode(t, 3, func(c *Config) { p.host(3, c).Store(true) })
		time.Sleep(time.Minute)
		test(t, hosts, &isClosed)
	})
}

// wantPairs checks the states of the pairs 0-1, 0-2 and 1-2.
func wantPairs(t *testing.T, asked *node, when, want string) {
	t.Helper()
	pairs, err := asked.TestConnections(t.Context(), []block.PublicKey{testKey(0).Public(), testKey(1).Public(), testKey(2).Public()})
	var states []string
	for _, p := range pairs {
		states = append(states, p.State)
	}
	if err != nil || strings.Join(states, " ") != want {
		t.Errorf("%s: the pairs are %v, %v: want %s", when, pairs, err, want)
	}
}

func TestConnectionTestSeesThePresentPaths(t *testing.T) {
	inStar(t, func(t *testing.T, hosts []*node, isClosed *atomic.Bool) {
		wantPairs(t, hosts[0], "without a firewall", "connected connected connected")

		isClosed.Store(true)
		wantPairs(t, hosts[0], "while the old connection lasts", "connected connected apart")
		time.Sleep(3 * time.Minute)
		wantPairs(t, hosts[1], "at a spoke", "connected connected apart")

		isClosed.Store(false)
		wantPairs(t, hosts[1], "before the next dial", "connected connected connected")
	})
}

func TestConnectionTestNamesOlderPeers(t *testing.T) {
	inStar(t, func(t *testing.T, hosts []*node, _ *atomic.Bool) {
		inquiry := protocol.ID(visit.InquiryProtocol(hosts[0].cfg.Network.ID))
		hosts[1].libp2p.RemoveStreamHandler(inquiry)
		wantPairs(t, hosts[0], "with one older peer", "connected connected connected")
		hosts[2].libp2p.RemoveStreamHandler(inquiry)
		wantPairs(t, hosts[0], "with two", "connected connected too_old")
	})
}

func TestVisitsLeaveNeighboursConnected(t *testing.T) {
	inStar(t, func(t *testing.T, hosts []*node, _ *atomic.Bool) {
		before := slices.Concat(hosts[0].history(), hosts[1].history())
		for range 100 {
			q := reach.Inquiry{Addrs: hosts[1].published()}
			answer, _ := hosts[1].inquiries.newVisitor().AskAt(t.Context(), testKey(0).Public(), hosts[0].published()[0], q)
			if f, _ := answer.About(testKey(1).Public()); !f.IsConnected || !reach.MostTelling(f.Attempts).IsReached() {
				t.Fatalf("the answer is %+v", answer)
			}
		}

		time.Sleep(time.Minute)
		if after := slices.Concat(hosts[0].history(), hosts[1].history()); !slices.Equal(before, after) {
			t.Errorf("the events %v have become %v", before, after)
		}
	})
}

func TestManyInquiriesDelayOnlyTheirSender(t *testing.T) {
	inStar(t, func(t *testing.T, hosts []*node, _ *atomic.Bool) {
		q := reach.Inquiry{Addrs: slices.Repeat([]string{silentAddr}, 3)}
		hub := hosts[1].table.neighbourLink(hosts[0].ID())
		var asking sync.WaitGroup
		defer asking.Wait()
		for range 20 {
			asking.Go(func() { hosts[1].inquiries.newVisitor().Ask(t.Context(), hub.openRaw, q) })
		}

		time.Sleep(3 * time.Second)
		if visits := len(hosts[0].inquiries.visits); visits != len(q.Addrs) {
			t.Errorf("%d visits at once, want those of one inquiry", visits)
		}
		began := time.Now()
		wantPairs(t, hosts[2], "meanwhile", "connected connected connected")
		testkit.AtMost(t, "time of another peer's inquiry", time.Since(began), time.Second)
	})
}

// randomInquiry names any of the hosts, a stranger, and addresses of all of them.
func randomInquiry(rng *rand.Rand, hosts []*node) (q reach.Inquiry) {
	for _, i := range rng.Perm(5)[:rng.IntN(6)] {
		q.Peers = append(q.Peers, testKey(i).Public())
	}

	addrs := []string{silentAddr}
	for _, h := range hosts {
		addrs = append(addrs, h.published()...)
	}
	for range rng.IntN(9) {
		q.Addrs = append(q.Addrs, addrs[rng.IntN(len(addrs))])
	}
	return q
}

// Inquiries travel outside the lanes, so the generator of malicious messages does not see them.
func TestLargeRandomInquiriesDisturbNoOtherPeer(t *testing.T) {
	inStar(t, func(t *testing.T, hosts []*node, _ *atomic.Bool) {
		member, honest := hosts[1], []*node{hosts[0], hosts[2]}
		before := slices.Concat(honest[0].history(), honest[1].history())

		rng := rand.New(rand.NewPCG(1, 0))
		var asking sync.WaitGroup
		for range 200 {
			q := randomInquiry(rng, hosts)
			to := member.table.neighbourLink(honest[rng.IntN(2)].ID())
			asking.Go(func() { member.inquiries.newVisitor().Ask(t.Context(), to.openRaw, q) })
			time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
		}
		asking.Wait()

		time.Sleep(time.Minute)
		if after := slices.Concat(honest[0].history(), honest[1].history()); !slices.Equal(before, after) {
			t.Errorf("the events %v have become %v", before, after)
		}
		wantPairs(t, hosts[2], "afterwards", "connected connected connected")
	})
}
