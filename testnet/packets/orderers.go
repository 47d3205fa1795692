package packets

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/node"
	"grapevine/testnet/scenario"
	"grapevine/testnet/schedule"
	"grapevine/testnet/traffic"
)

// defineOrderers names the first peers as the network's orderers.
func (ns *nodes) defineOrderers(g *genesis.Genesis) {
	ns.due = make(chan int, ns.w.plan.Load.Blocks)
	g.Ordering = genesis.Ordering{Type: ns.w.plan.OrderingType(), Orderers: genesis.NewPeerList(ns.ids[:ns.w.plan.Orderers]...)}
}

// administrators returns those of a network whose rules need some.
func (ns *nodes) administrators() genesis.Administrators {
	administrator := sig.NewKey(ns.w.seed("administrator", 0))
	return genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1}
}

// configureOrderer sets what a peer's configuration needs if there are several orderers. An orderer must keep its votes and
// signatures over a crash, and a peer the transactions that it has acknowledged. So all peers that may crash have directories.
func (ns *nodes) configureOrderer(i int, cfg *node.Config) {
	plan := ns.w.plan
	if i < plan.Orderers || ns.crashes(i) {
		cfg.Dir, cfg.NewChain = filepath.Join(ns.w.dir, strconv.Itoa(i)), ns.node(i) == nil
	}
	if plan.Load.TxRate > 0 {
		return
	}
	// The leader cuts a block as soon as it has the transactions of a planned block.
	cfg.Cutter.Timeout, cfg.Cutter.Settle, cfg.Cutter.PreferredBytes = time.Millisecond, -1, genesis.DefaultMaxBodyBytes
	for k := range plan.Load.BlockSizes {
		cfg.Cutter.MaxTxs = max(cfg.Cutter.MaxTxs, plan.TxCount(k))
	}
}

// crashes says whether a peer crashes in the plan.
func (ns *nodes) crashes(i int) bool {
	return slices.ContainsFunc(ns.w.plan.Events, func(e scenario.Event) bool { return e.Kind == scenario.Kill && slices.Contains(e.Peers, i) })
}

// leader implements peerSet. A former leader that is separated from the others may still count itself as the leader, so the
// latest claim decides. If no orderer leads, leader returns one that runs.
func (ns *nodes) leader() int {
	leader, latest := 0, []uint64(nil)
	for i := range ns.w.plan.Orderers {
		if !ns.w.up[i].Load() {
			continue
		}
		if claim := ns.claim(i); latest == nil || slices.Compare(claim, latest) > 0 {
			leader, latest = i, claim
		}
	}
	return leader
}

// The metrics that claim reads.
const (
	termMetric   = "grapevine_orderer_term"
	roundMetric  = "grapevine_orderer_round"
	leaderMetric = "grapevine_orderer_leader"
)

// claim returns Raft's term in which an orderer leads, or BFT's height and round. It returns nil if the orderer does not lead.
func (ns *nodes) claim(i int) []uint64 {
	var term, round uint64
	leads := false
	for _, f := range ns.metrics(i) {
		switch f.GetName() {
		case termMetric:
			term = uint64(f.Metric[0].GetGauge().GetValue())
		case roundMetric:
			round = uint64(f.Metric[0].GetGauge().GetValue())
		case leaderMetric:
			for _, m := range f.Metric {
				leads = leads || m.GetGauge().GetValue() == 1 && m.Label[0].GetValue() == ns.ids[i]
			}
		}
	}
	switch {
	case leads && ns.w.plan.OrderingType() == scenario.BFT:
		return []uint64{ns.node(i).Tip().Height, round}
	case leads && term > 0:
		return []uint64{term}
	}
	return nil
}

// leaderPoll is how often loadPlanned checks whether the block has come, or another orderer leads.
const leaderPoll = 50 * time.Millisecond

// loadPlanned gives the transactions of each planned block to the leader when the block is due, and to each later leader until a
// block has come. So every planned block is made once, however often the leader changes.
func (ns *nodes) loadPlanned(ctx context.Context) {
	sender := sig.NewKey(ns.w.seed("sender", 0))
	for _, e := range ns.w.plan.Events {
		if e.Kind != scenario.Propose {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-ns.due:
		}
		made, height := ns.w.recorder.Tip()
		txs := schedule.Transactions(ns.w.plan, e.Block, traffic.Signer{Key: sender, Genesis: ns.genesis.ID(), Expiry: height + lifetime})
		ns.acknowledge(txs...)
		ns.offerUntilMade(ctx, e.Block, txs, made)
	}
}

// offerUntilMade offers the transactions of a planned block to the leaders until more blocks have been made than before.
func (ns *nodes) offerUntilMade(ctx context.Context, number int, txs []*block.Tx, before int) {
	var last *node.Node // the leader that has the transactions
	for made := before; made == before; made, _ = ns.w.recorder.Tip() {
		leader := ns.leader()
		if nd := ns.node(leader); ns.w.up[leader].Load() && nd != last {
			if last == nil {
				ns.fillOtherPools(leader, number, txs)
			}
			ns.offerToLeader(nd, number, txs)
			last = nd
		}
		if apicall.Sleep(ctx, leaderPoll) != nil {
			return
		}
	}
}

// fillOtherPools puts those of a block's transactions into the pools of all peers but the leader that the plan has there.
func (ns *nodes) fillOtherPools(leader, number int, txs []*block.Tx) {
	for i := range ns.w.plan.Peers {
		nd := ns.node(i)
		if nd == nil || i == leader {
			continue
		}
		var pooled []*block.Tx
		for k, t := range txs {
			if ns.w.plan.Warm(number, i, k) {
				pooled = append(pooled, t)
			}
		}
		nd.Offer(longAgo(), pooled)
	}
}

// longAgo returns a time of arrival from which the leader concludes that other pools have a transaction too.
func longAgo() time.Time { return time.Now().Add(-time.Minute) }

// offerToLeader puts all of a block's transactions into the leader's pool.
func (ns *nodes) offerToLeader(nd *node.Node, number int, txs []*block.Tx) {
	var old, fresh []*block.Tx
	for k, t := range txs {
		if cold := ns.w.plan.Load.Warm.Of(number) == 0; cold || ns.w.plan.Young(number, k) {
			fresh = append(fresh, t)
		} else {
			old = append(old, t)
		}
	}
	nd.Offer(time.Now(), fresh) // before the old ones, of which the leader cuts a block at once
	nd.Offer(longAgo(), old)
}

func (ns *nodes) acknowledge(txs ...*block.Tx) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, t := range txs {
		ns.acknowledged = append(ns.acknowledged, t.ID())
	}
	ns.w.txs.Acknowledged(ns.acknowledged[len(ns.acknowledged)-len(txs):])
}

// lostTxs implements peerSet. It reads only the longest chain: another check compares the chains.
func (ns *nodes) lostTxs(peers []int) ([]string, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if len(ns.acknowledged) == 0 || len(peers) == 0 {
		return nil, nil
	}

	// The pools are read before the chain, so that a transaction that is being committed is in one of them.
	pending := map[int]int{}
	for _, i := range peers {
		pending[i], _ = ns.node(i).Pending()
	}

	longest := ns.node(peers[0])
	for _, i := range peers {
		if nd := ns.node(i); nd.Tip().Height > longest.Tip().Height {
			longest = nd
		}
	}
	count := map[block.ID]int{}
	for h := uint64(1); h <= longest.Tip().Height; h++ {
		b, err := longest.Block(h)
		if err != nil {
			return nil, fmt.Errorf("reading the block at height %d: %w", h, err)
		}
		for _, id := range b.TxIDs() {
			count[id]++
		}
	}

	var lost []string
	for _, id := range ns.acknowledged {
		// A node reports only the size of its pool. That many of its missing transactions count as pending.
		origin, isUsers := ns.origins[id]
		switch n := count[id]; {
		case n == 0 && isUsers && pending[origin] > 0:
			pending[origin]--
			ns.w.backlog++
		case n != 1:
			lost = append(lost, fmt.Sprintf("%s is there %d times", id.Short(), n))
		}
	}
	return lost, nil
}
