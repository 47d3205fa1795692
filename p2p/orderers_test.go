package p2p

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/chain"
	"grapevine/genesis"
)

// Orderers vote over direct connections. An orderer accepts another one even if neighbours that cannot be replaced have taken all places.
func TestOrderersHavePlacesForEachOther(t *testing.T) {
	ids := []string{genesis.PeerID(testKey(1).Public()), genesis.PeerID(testKey(3).Public())}
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering:       genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(ids...)},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(testKey(9).Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	network := func(c *Config) { c.Network = networkOf(g) }
	inBubble(t, func(t *testing.T, p *packets) {
		a := startNode(t, 1, p.at(1, network, func(c *Config) { c.MaxNeighbours = 1 }))
		member := startNode(t, 2, p.at(2, network, bootstrap(a)))
		a.awaitSeen(t, seen{"up", member.ID(), ""})
		a.Prefer(member.ID())
		orderer := startNode(t, 3, p.at(3, network, bootstrap(a)))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if !slices.Contains(a.Neighbours(), orderer.ID()) {
			t.Error("the other orderer is refused")
		}
	})
}

// An orderer dials another one on time, even if new members that never answer take all places for dials.
func TestDialsToOrderersWaitForNoOthers(t *testing.T) {
	now, d := time.Unix(1e9, 0), dialsOf(peer.AddrInfo{ID: "orderer"})
	d.isUrgent = func(p peer.ID) bool { return p == "orderer" }
	d.due(now)
	d.ended(now, "orderer")
	for i := range 2 * maxDials {
		d.add(peer.AddrInfo{ID: peer.ID(rune('a' + i))}, false)
	}
	d.due(now)
	at := d.deadline()
	if due := d.due(at); at.IsZero() || len(due) != 1 || due[0].ID != "orderer" {
		t.Errorf("the next dials are at %v, to %v", at, due)
	}
}

// A neighbour that has connected as an ordinary member, and has become an orderer since, makes no room for another peer.
func TestNewOrdererKeepsItsPlace(t *testing.T) {
	stateOf := func(orderers ...int) *chain.State {
		rules := chain.FromGenesis(testGenesis(t, "test"))
		rules.Orderers = nil
		for _, i := range orderers {
			rules.Orderers = append(rules.Orderers, testKey(i).Public())
		}
		return chain.New(rules)
	}
	inBubble(t, func(t *testing.T, p *packets) {
		var state atomic.Pointer[chain.State]
		state.Store(stateOf(1))
		a := startNode(t, 1, p.at(1, func(c *Config) { c.MaxNeighbours, c.Network.State = 1, state.Load }))
		orderer := startNode(t, 2, p.at(2, bootstrap(a)))
		a.awaitSeen(t, seen{"up", orderer.ID(), ""})
		state.Store(stateOf(1, 2))
		a.RulesChanged()
		time.Sleep(idleGrace)
		startNode(t, 3, p.at(3, bootstrap(a)))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if count(a.history(), "down") > 0 {
			t.Errorf("the other orderer is disconnected: %v", a.history())
		}
	})
}
