package recovery

import (
	"testing"

	"grapevine/api/apipb"
	"grapevine/internal/admin/change"
)

// The removed orderer runs, its address is given, and it proves a sealed block that the others lack.
func TestRemovedOrdererHasTheLastSealedBlock(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		removed := n.member(2)
		committed := n.sealed(n.propose(removed.state, 0))
		if err := removed.append(committed); err != nil {
			t.Fatal(err)
		}
		n.recovers(Options{Removed: n.public(2), Destroyed: n.public(0, 1)}, committed.Block)
	})
}

// Two removed orderers and an ignored one all run, and are a quorum. One frozen orderer does not stop them, and nobody is declared destroyed.
func TestRemovedAndIgnoredOrderersAreAQuorum(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		n.heard = []*apipb.Orderer{{PeerId: n.id(0), Reachable: true, LastHeard: 1}, {PeerId: n.id(1), Reachable: true, LastHeard: 1}}
		n.refuses(Options{Removed: n.public(0, 1), Ignored: n.public(2)}, "removed or ignored", "--destroyed")
		n.heard = n.heard[1:]
		n.recovers(Options{Removed: n.public(1), Ignored: n.public(2), Destroyed: n.public(0)})
	})
}

// The removed orderer is not asked for the rules either.
func TestRemovedOrdererReportsOtherRules(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		n.revive(1)
		n.member(2).editRules = func(r *apipb.Rules) { r.OrdererThreshold = 4 }
		n.recovers(Options{Removed: n.public(2)})
	})
}
