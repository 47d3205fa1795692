package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// newOrderersWithoutMembers starts the four orderers of a new network whose six plain members never run.
func newOrderersWithoutMembers(t *testing.T, haveNewKeys bool) *testNetwork {
	definition := genesis.Genesis{ChainID: "test", Ordering: raftOrdering(4), Admission: genesis.Admission{Type: "list"}}
	definition.Ordering.Type = "bft"
	definition.Administrators = genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1}
	for i := range byte(6) {
		member := sig.NewKey([32]byte{2, i})
		definition.Admission.Peers = append(definition.Admission.Peers, genesis.PeerID(member.Public()))
	}
	g, err := genesis.New(definition)
	testkit.NoError(t, err)

	w := newTestNetwork(t, 4, func(_ int, c *node.Config) {
		c.Genesis = g
		initHome(t, c, haveNewKeys)
	})
	w.genesis = g
	return w
}

func TestLargeNewOrderersBeginWithoutPlainMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOrderersWithoutMembers(t, true)
		defer w.stop()
		w.stopNode(3)
		w.commitAt(0, w.tx("by three orderers"))

		w.restart(3, asBefore)
		w.awaitReadyAt(3)
	})
}

// A member may have a chain that imported keys have signed.
func TestLargeOrderersWithImportedKeysNameTheMissingMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOrderersWithoutMembers(t, false)
		defer w.stop()
		time.Sleep(time.Minute)

		reason := fmt.Sprint(w.nodes[0].Ready())
		if !strings.Contains(reason, "4 of the 10 peers") || !strings.HasSuffix(reason, "start them") {
			t.Errorf("the orderer reports: %s", reason)
		}
	})
}

func TestLargeRejoiningOrdererAdvisesAResetOnlyIfItIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBFTNetwork(t, 4, 4)
		defer w.stop()
		w.commit(0, w.tx("the first"), time.Minute)
		w.stopNode(2)
		w.stopAndLose(3, homefile.VoteLog)
		w.restart(3, asBefore)

		w.awaitProblem(3, time.Minute, "marker")
		if reason := fmt.Sprint(w.nodes[3].Ready()); strings.Contains(reason, "--reset-lock") {
			t.Errorf("at first the orderer reports: %s", reason)
		}
		w.awaitProblem(3, time.Minute, "--reset-lock")
		w.restart(2, asBefore)
	})
}
