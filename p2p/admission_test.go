package p2p

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/p2p/libp2phost"
)

// amendable returns a network whose rules can change, and admit only the given test keys.
func amendable(t *testing.T, members ...int) Network {
	g := testGenesis(t, "test")
	rules := chain.FromGenesis(g)
	rules.Limits.HeaderVersion, rules.Permissioned = block.HeaderVersion3, true
	for _, i := range members {
		rules.Orderers = append(rules.Orderers, testKey(i).Public())
	}
	state := chain.New(rules)
	n := networkOf(g)
	n.State = func() *chain.State { return state }
	return n
}

// A host that is behind dials a bootstrap peer that its rules do not admit. It neither gossips with the peer nor tells it of
// members, until a block admits the peer.
func TestUnadmittedBootstrapPeer(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		var received [2]published
		b := listen(t, 2, p.at(2, func(c *Config) { c.Network, c.Validate = amendable(t, 1, 2), received[1].validate })).start()
		defer b.stop(t)
		var state atomic.Pointer[chain.State]
		state.Store(amendable(t, 1).State())
		a := listen(t, 1, p.at(1, bootstrap(b), func(c *Config) {
			c.Network, c.Validate = amendable(t, 1), received[0].validate
			c.Network.State = state.Load
		})).start()
		defer a.stop(t)
		publish := func(want int) {
			t.Helper()
			time.Sleep(20 * time.Second) // for GossipSub's mesh
			for i, n := range []*node{a, b} {
				if err := n.Publish([]byte{byte(want), byte(i)}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(5 * time.Second)
			if x, y := received[0].count(), received[1].count(); x != want || y != want {
				t.Errorf("the hosts have received %d and %d messages, want %d", x, y, want)
			}
			if len(a.Neighbours()) != 1 || len(a.Members()) != 1+want || len(b.Members()) != 1+want {
				t.Errorf("%d neighbours, %d and %d members", len(a.Neighbours()), len(a.Members()), len(b.Members()))
			}
		}
		publish(0)
		state.Store(amendable(t, 1, 2).State())
		a.RulesChanged()
		publish(1)
		if n := count(a.history(), "up"); n != 1 {
			t.Errorf("%d connections, want one for all the time", n)
		}
	})
}

// A host reports that the network does not admit it only if a peer says so. Other failures may look alike.
func TestReportOfRefusals(t *testing.T) {
	for code, isRefusal := range map[network.ConnErrorCode]bool{network.ConnNoError: false, network.ConnGated: true} {
		inBubble(t, func(t *testing.T, p *packets) {
			var c Config
			p.host(2, &c)
			h, err := libp2phost.New(libp2phost.Config{Packets: c.ListenPacket, Source: c.SourceIP})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { h.Close() })
			if err := h.Network().Listen(mustAddrs(t, c.Listen...)...); err != nil {
				t.Fatal(err)
			}
			h.Network().Notify(&network.NotifyBundle{ConnectedF: func(_ network.Network, c network.Conn) { go c.CloseWithError(code) }})
			a := listen(t, 1, p.at(1, func(a *Config) { a.Bootstrap = []string{c.Listen[0] + "/p2p/" + h.ID().String()} })).start()
			defer a.stop(t)
			time.Sleep(time.Minute)
			if err := a.NotAdmitted(); (err != nil) != isRefusal || err != nil && !strings.Contains(err.Error(), "do not admit") {
				t.Errorf("after connections that end with code %d, the host reports %v", code, err)
			}
		})
	}
}

// An orderer waits for most of its last neighbours before it signs. One that a block has excluded since can never answer.
func TestExcludedNeighbourIsNotExpected(t *testing.T) {
	n := amendable(t)
	rules := *n.rules()
	rules.Permissioned, rules.Excluded = false, []block.PublicKey{testKey(2).Public()}
	n.State = func() *chain.State { return chain.New(&rules) }
	h := &Host{cfg: Config{Network: n}}
	for _, i := range []int{2, 3} {
		id, err := peer.Decode(string(PeerIDFromKey(testKey(i).Public())))
		if err != nil {
			t.Fatal(err)
		}
		h.lastNeighbours = append(h.lastNeighbours, peer.AddrInfo{ID: id})
	}
	if got, want := h.Expected(), PeerIDFromKey(testKey(3).Public()); len(got) != 1 || got[0] != want {
		t.Errorf("the host expects %v, want only %v", got, want)
	}
}

// A dial that is in progress when a connected member is removed must not give the member the longer time of one that returns.
func TestSecondLinkOfARemovedMemberEndsWithTheFirst(t *testing.T) {
	removal := time.Unix(1000, 0)
	s := admission{removed: []removedPeer{{&link{peer: "connected"}, removal.Add(removalGrace)}}}
	now := removal.Add(50 * time.Millisecond)
	if closeAt, isConnected := s.graceEnd(now, "connected"); !isConnected || closeAt.Sub(removal) != removalGrace {
		t.Errorf("the second link of a connected member ends %v after the removal, want %v", closeAt.Sub(removal), removalGrace)
	}
	if closeAt, isConnected := s.graceEnd(now, "returning"); isConnected || closeAt.Sub(now) != returnGrace {
		t.Errorf("the link of a returning member ends after %v, want %v", closeAt.Sub(now), returnGrace)
	}
}
