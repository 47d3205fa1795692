package recovery

import (
	"testing"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/change"
)

// The administrators seal a writer's unsealed block, and not a faulty orderer's block with a non-writer's transaction on top of it.
func TestOrdererAddsABlockOfANonWriter(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		faulty, honest := n.member(2), n.member(3)
		c := change.New(n.start.Rules(), []chain.Step{{Action: chain.AddWriter, Key: n.keys[4].Public()}, {Action: chain.SetWriteAccess, Value: chain.WriteListed}})
		c.Sign(n.administrators[0].Key, c.Network)
		closing := n.sealed(n.proposeTx(honest.state, 0, c.Tx(n.keys[0], c.Network)))
		for _, m := range n.members {
			if err := m.append(closing); err != nil {
				t.Fatal(err)
			}
			m.editRules = func(r *apipb.Rules) { r.WriteAccess, r.Writers = "list", []string{n.id(4)} }
		}
		honest.signed = n.propose(honest.state, 0)
		honest.log = []*block.Block{honest.signed}
		on, err := honest.after(chain.Sealed{Block: honest.signed})
		if err != nil {
			t.Fatal(err)
		}
		faulty.signed = n.proposeTx(on, 2, n.keys[2].SignTx(c.Network, block.TxFields{Expiry: 100}))
		faulty.log = []*block.Block{honest.signed, faulty.signed}
		n.refuses(Options{}, "its log is invalid", "not a writer", "--ignore "+n.id(2))
		if res, err := n.run(n.ignoring()); err != nil || res.Height != 4 || honest.chain[2].ID() != honest.signed.ID() {
			t.Errorf("the result is %+v, %v", res, err)
		}
	})
}
