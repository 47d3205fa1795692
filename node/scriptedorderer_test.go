package node_test

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/ordering/bft"
	"grapevine/node"
	"grapevine/ordering"
)

// scriptedOrderer sends only what a test tells it to.
type scriptedOrderer struct {
	cfg   ordering.ReplicaConfig
	index int // of its node
}

func (*scriptedOrderer) Receive(block.PublicKey, []byte) error { return nil }

func (*scriptedOrderer) Run(ctx context.Context, _ ordering.Blocks) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// send signs a vote, and sends it to all other orderers.
func (f *scriptedOrderer) send(v bft.Vote) {
	m, rules := &bft.Message{Vote: v}, f.cfg.State().Rules()
	domain, content := m.Signed()
	m.Signature = f.cfg.Key.Sign(domain, rules.Network, content)
	for _, key := range rules.Orderers {
		if key != f.cfg.Key.Public() {
			f.cfg.Send(key, m.Bytes())
		}
	}
}

// voteFor proposes a block in round 0, and sends all votes for it.
func (f *scriptedOrderer) voteFor(b *block.Block) {
	for _, kind := range []bft.Kind{bft.Propose, bft.Prepare, bft.Commit, bft.Sign} {
		f.send(bft.Vote{Kind: kind, Height: b.Height, Parent: b.Parent, Block: b.ID()})
	}
}

// bftOrderers returns the ordering of four nodes, and their numbers in the order in which they lead.
func bftOrderers() (o genesis.Ordering, order []int) {
	o, order = raftOrdering(4), []int{0, 1, 2, 3}
	o.Type = "bft"
	slices.SortFunc(order, func(a, b int) int {
		x, y := nodeKey(a).Public(), nodeKey(b).Public()
		return slices.Compare(x[:], y[:])
	})
	return o, order
}

// withScriptedOrderer returns four orderers and another member. The orderer at a place in the order of the leaders is scripted.
func withScriptedOrderer(t *testing.T, place int, log *slog.Logger) (w *testNetwork, f *scriptedOrderer, order []int) {
	o, order := bftOrderers()
	f = &scriptedOrderer{index: order[place]}
	w = newNetworkConfigured(t, 5, o, func(i int, c *node.Config) {
		if c.Logger = cmp.Or(log, c.Logger); i == f.index {
			c.NewConsensus = func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) { f.cfg = cfg; return f, nil }
		}
	})
	w.awaitReady()
	return w, f, order
}
