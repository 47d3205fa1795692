package ledger

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

// An orderer may begin a new life once a minute. What a block costs does not depend on how often that has happened.
func TestLargeRenewalsDoNotSlowLaterBlocks(t *testing.T) {
	var ids []string
	for i := range byte(4) {
		ids = append(ids, genesis.PeerID(sig.NewKey([32]byte{1, i}).Public()))
	}
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "raft", Orderers: genesis.NewPeerList(ids...)}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: ids[:1], Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	key, state := sig.NewKey([32]byte{1, 3}), chain.AtGenesis(g)
	for _, days := range []uint64{1, 7} {
		for state.Tip.Height < days*24*60 {
			at := state.Tip.TimeNano + int64(time.Minute)
			c := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.RenewOrderer, Key: key.Public(), Value: uint64(at)}}}}
			c.Sign(key, g.ID())
			checked, err := state.Rules().CheckTrusted(state.DraftBlock(at, key.Public(), []*block.Tx{c.Tx(key, g.ID())}))
			if err == nil {
				state, err = state.Apply(checked, notCommitted)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		fastest := time.Hour // of many runs, so that a busy machine does not matter
		for range 100 {
			begin := time.Now()
			state.LongestLifetime() // Ledger.apply calls these two for each block
			state.UnexpiredFrom()
			state.RulesAt(1)
			fastest = min(fastest, time.Since(begin))
		}
		if fastest > time.Millisecond {
			t.Errorf("after %d days a block takes %v more", days, fastest)
		}
	}
}
