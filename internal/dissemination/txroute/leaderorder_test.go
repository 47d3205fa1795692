package txroute

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// In a full mesh an origin has used up what it can afford for direct copies. Between two transactions of a sender it gets the first block of
// a new leader. All peers are correct and connected, and nothing is lost.
func TestFullMeshKeepsASendersOrderAtANewLeader(t *testing.T) {
	for _, leader := range []wire.PeerID{"B", "C", "D"} {
		t.Run(string(leader), func(t *testing.T) {
			n := newNet(t, "AB", "AC", "AD", "BC", "BD", "CD", "aA", "aB", "aC", "aD")
			for _, p := range n.peers {
				p.SetMembers(n.now, len(n.peers))
			}
			n.run(time.Second)
			n.censors = true
			a := n.peers["a"]
			for i := range 10 {
				a.Submit(n.now, []*block.Tx{testTx(100+i, txs.BatchBytes)})
			}
			n.run(delay)
			first := n.submit("a")
			n.run(5 * ms)
			for _, p := range n.peers {
				p.Committed(n.now, leader, 1, nil)
			}
			n.run(5 * ms)
			second := n.submit("a")
			pool := n.peers[leader].pool
			for !pool[second] {
				n.run(ms)
			}
			if !pool[first] {
				t.Errorf("the leader has the second transaction, and not the first; the origin counts %+v", a.Stats())
			}
		})
	}
}

// An overflow of a queue with Own messages throttles the origin's clients, which a follower that reads slowly must not cause.
func TestOnlyTheLeadersCopyThrottlesInAFullMesh(t *testing.T) {
	n := newNet(t, "aA", "aB", "aC", "aD")
	a := n.peers["a"]
	a.SetMembers(n.now, len(n.peers))
	batch := []*block.Tx{testTx(0, 250)}
	a.Submit(n.now, batch)
	a.route(n.now, batch, 0)
	effects := a.Effects()
	for _, x := range effects {
		if s := x.(Send); s.Own != (s.To[0] == n.leader) {
			t.Errorf("the copy for %s has Own = %v", s.To, s.Own)
		}
	}
	if len(effects) != 4 {
		t.Errorf("%d copies for 4 orderers", len(effects))
	}
}
