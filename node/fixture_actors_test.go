package node_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/ordering/bft"
	"grapevine/mempool"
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
		if c.Logger = log; i == f.index {
			c.NewConsensus = func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) { f.cfg = cfg; return f, nil }
		}
	})
	w.awaitReady()
	return w, f, order
}

// steadyLoad submits transactions to one node, and measures how long they take until that node has committed them.
type steadyLoad struct {
	w       *testNetwork
	at      int
	height  uint64
	waiting map[block.ID]time.Time
	all     []*block.Tx
}

// loadResult describes one period of a steadyLoad.
type loadResult struct {
	blocks, bytes, refused, waiting int
	median, longest                 time.Duration // longest includes the transactions that still wait
}

func (w *testNetwork) loadAt(i int) *steadyLoad {
	return &steadyLoad{w: w, at: i, height: w.nodes[i].Tip().Height, waiting: map[block.ID]time.Time{}}
}

// run submits a payload of a size at each interval.
func (l *steadyLoad) run(d, interval time.Duration, size int) (r loadResult) {
	n, delays := l.w.nodes[l.at], []time.Duration{0}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(interval) {
		txs := l.w.floodTx(int(l.w.nonce%16), size)
		if v, err := n.Submit(l.w.t.Context(), txs); err == nil && v[0].Status == mempool.Accepted {
			l.waiting[txs[0].ID()], l.all = time.Now(), append(l.all, txs[0])
		} else {
			r.refused++
		}
		for ; l.height < n.Tip().Height; l.height++ {
			b, err := n.Block(l.height + 1)
			if err != nil {
				l.w.t.Fatal(err)
			}
			r.blocks, r.bytes = r.blocks+1, r.bytes+int(b.BodySize)
			for _, id := range b.TxIDs() {
				if since, ok := l.waiting[id]; ok {
					delays = append(delays, time.Since(since))
					delete(l.waiting, id)
				}
			}
		}
	}
	slices.Sort(delays)
	r.median, r.longest, r.waiting = delays[len(delays)/2], delays[len(delays)-1], len(l.waiting)
	for _, since := range l.waiting {
		r.longest = max(r.longest, time.Since(since))
	}
	return r
}

// slowWrites delays each write to the vote logs and to the ledgers, until the result is called.
func slowWrites(votes, ledger time.Duration) (end func()) {
	slow := func(path string) {
		switch {
		case strings.HasSuffix(path, "orderer.wal"):
			time.Sleep(votes / 2) // a write has two watched steps
		case strings.Contains(path, "/ledger"):
			time.Sleep(ledger) // twice for each block
		}
	}
	diskwatch.Hook.Store(&slow)
	return func() { diskwatch.Hook.Store(nil) }
}

// leaderChanges returns how often an orderer has entered another round.
func (w *testNetwork) leaderChanges(i int) (sum uint64) {
	for _, count := range w.nodes[i].ReplicaStatus().BFT.Changes {
		sum += count
	}
	return sum
}
