package recovery

import (
	"errors"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/errkind"
)

// reportsUnfinished checks that a run does not succeed, and says how to begin the recovery that is needed.
func (n *network) reportsUnfinished(o Options, words string) {
	n.t.Helper()
	_, err := n.run(o)
	if !errors.Is(err, errkind.ErrRefused) || !strings.Contains(err.Error(), words) || !strings.Contains(err.Error(), "another --file") {
		n.t.Errorf("the error is %v, want a refusal with %q", err, words)
	}
}

// The file of an earlier recovery does not make a later one succeed without any effect, whether or not the command names new orderers.
func TestFileOfAnEarlierRecovery(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.recovers(Options{})
		n.members = n.members[1:] // one of the two next orderers is lost
		n.reportsUnfinished(Options{Add: n.public(4)}, "another change")
		n.reportsUnfinished(Options{}, "1 of 2 orderers")
		n.file += ".second"
		if res, err := n.run(Options{Add: n.public(4)}); err != nil || res.Height != 3 {
			t.Errorf("the second recovery has the result %+v, %v", res, err)
		}
	})
}

// If the last signed block changes the rules, the recovery seals it, and replaces nobody. No run reports that as success.
func TestLastSignedBlockChangesTheRules(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		signer, rules := n.member(2), n.start.Rules()
		pending := change.New(rules, []chain.Step{{Action: chain.RemoveOrderer, Key: n.keys[0].Public()}})
		pending.Sign(n.administrators[0].Key, rules.Network)
		signer.signed = n.proposeTx(signer.state, 0, pending.Tx(n.keys[4], rules.Network))
		signer.log = []*block.Block{signer.signed}
		o := Options{Add: n.public(4)}
		for range 2 {
			n.reportsUnfinished(o, "not been replaced")
		}
		n.file += ".second"
		n.recovers(o, signer.signed)
	})
}

// The file of an earlier recovery does not report success to a network that has halted since, although all its orderers run. The claim of
// a single member changes nothing.
func TestFileOfAnEarlierRecoveryAfterAHalt(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.recovers(Options{})
		n.member(2).halted = "two blocks at one height"
		n.recovers(Options{})
		for _, m := range n.members {
			m.halted = "two blocks at one height"
		}
		n.reportsUnfinished(Options{}, "two blocks at one height")
	})
}

// The file of a recovery that has kept Raft does not report success to an administrator who asks for BFT.
func TestFileOfAnEarlierRecoveryWithAnotherProtocol(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.recovers(Options{})
		n.reportsUnfinished(Options{Ordering: &change.Ordering{Protocol: change.BFT}}, "--ordering")
	})
}
