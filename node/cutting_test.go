package node_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/api/cause"
	"grapevine/internal/ordering/gas"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
	"grapevine/node"
)

// Without a block_timeout a transaction waits for round trips only, and a dead peer changes nothing. An idle network makes no blocks.
func TestLargeBlocksFollowTransactionsAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		network func(*testing.T) *testNetwork
		trips   int // one way, from the request to all ledgers
	}{
		"solo": {func(t *testing.T) *testNetwork { return newTestNetwork(t, 4, nil) }, 2},
		"raft": {func(t *testing.T) *testNetwork { return newRaftNetwork(t, 4, 3) }, 6},
		"bft":  {func(t *testing.T) *testNetwork { return newBFTNetwork(t, 4, 3) }, 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := c.network(t)
				defer w.stop()
				w.awaitReady()
				w.commit(1, w.tx("first"), 10*time.Second)
				w.disconnect(3)
				const blocks = 30 // more than the orderer gets ahead of most peers
				most := time.Duration(c.trips+2) * time.Duration(w.latency.Load())
				for height := w.nodes[1].Tip().Height; height < blocks; height++ {
					w.submit(1, w.tx("next"))
					w.waitFor(most, "the next block is committed", func() bool { return w.nodes[1].Tip().Height > height })
				}
				time.Sleep(2 * time.Second) // virtual
				if got := w.nodes[0].Tip().Height; got != blocks {
					t.Errorf("the idle network is at height %d, want %d", got, blocks)
				}
			})
		})
	}
}

func spaceBlocks(interval time.Duration) chain.Step {
	return chain.Step{Action: chain.SetMinBlockInterval, Value: uint64(interval.Milliseconds())}
}

// The interval is the longest one, and so exceeds the time-outs after which a leader is replaced or a peer is not ready.
func TestLargeBlocksKeepTheLeastInterval(t *testing.T) {
	const interval = 10 * time.Second
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		w := newNetworkOrderedBy(t, 5, o)
		defer w.stop()
		w.commit(4, w.change(0, spaceBlocks(interval), limitGas), time.Minute)
		first, leader := w.nodes[4].Tip().Height, w.producer()

		full := w.txsWithGas(w.sender, 3, blockGas)
		w.submit(4, full...)
		w.waitFor(3*interval+time.Second, "three full blocks have come", func() bool {
			for i, n := range w.nodes {
				if err := n.Ready(); err != nil || n.DegradedReason() != "" {
					t.Fatalf("node %d reports %v, %q", i, err, n.DegradedReason())
				}
			}
			return w.committedEverywhere(full)
		})
		for _, tx := range full {
			if w.blockAt(w.heightOf(tx)).Producer != nodeKey(leader).Public() {
				t.Error("the leader is replaced for keeping the interval")
			}
		}

		w.stopNode(leader)
		w.restart(leader, func(*node.Config) {})
		w.commit(4, w.tx("after a restart"), 2*interval)
		w.commit(4, w.change(1, spaceBlocks(0)), 2*interval)
		for height := first; height < w.nodes[0].Tip().Height; height++ {
			if gap := w.blockAt(height + 1).Time().Sub(w.blockAt(height).Time()); gap < interval {
				t.Errorf("block %d comes %v after its parent", height+1, gap)
			}
		}
		w.commit(4, w.tx("without the rule"), interval/2)
	})
}

func TestLargeOrderHoldsAcrossLeadersWithALeastInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { replaceLeadersUnderABacklog(t, limitGas, spaceBlocks(1500*time.Millisecond)) })
}

func TestLargeLeaderIsNotReplacedForABacklogOfSeveralIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { keepLeaderUnderABacklog(t, 2, limitGas, spaceBlocks(3*time.Second)) })
}

const blockGas = 1000

var limitGas = chain.Step{Action: chain.SetMaxBlockGas, Value: blockGas}

// txsWithGas returns new transactions of a sender, each with a gas limit.
func (w *testNetwork) txsWithGas(sender sig.Key, count int, limit uint64) (txs []*block.Tx) {
	for range count {
		txs = append(txs, w.nodes[len(w.nodes)-1].NewTx(sender, testapp.WithGas(limit)))
	}
	return txs
}

// wantInOrderWithinGas waits for transactions, which must be all payloads of the chain, and checks their blocks.
func (w *testNetwork) wantInOrderWithinGas(txs []*block.Tx) {
	w.t.Helper()
	w.waitFor(2*time.Minute, "all are committed", func() bool { return w.committedEverywhere(txs) })

	next := 0
	for height := uint64(1); height <= w.nodes[0].Tip().Height; height++ {
		var sum uint64
		for _, tx := range w.blockAt(height).Txs {
			if tx.Kind != block.KindPayload {
				continue
			}
			if tx.ID() != txs[next].ID() {
				index := slices.IndexFunc(txs, func(x *block.Tx) bool { return x.ID() == tx.ID() })
				w.t.Fatalf("block %d has transaction %d before %d", height, index, next)
			}
			next++
			sum += gas.Limit(tx)
		}
		if sum > blockGas {
			w.t.Errorf("block %d has %d gas, want at most %d", height, sum, blockGas)
		}
	}
}

func TestLargeBlocksRespectGas(t *testing.T) {
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		w := newNetworkOrderedBy(t, 5, o)
		defer w.stop()
		w.commit(4, w.change(0, limitGas), time.Minute)

		verdicts, err := w.nodes[4].Submit(t.Context(), w.txsWithGas(w.sender, 1, blockGas+1))
		if err != nil {
			t.Fatal(err)
		}
		reason := verdicts[0].Err
		if cause.Code(block.KindPayload, reason) != refusal.TooLarge || !strings.Contains(reason.Error(), "max_block_gas is 1000") {
			t.Errorf("a transaction that fits no block gets %v", verdicts[0])
		}

		var txs []*block.Tx
		for _, limit := range []uint64{300, blockGas, 1, 70} {
			txs = append(txs, w.txsWithGas(w.sender, 10, limit)...)
		}
		w.submit(4, txs...)
		w.wantInOrderWithinGas(txs)
	})
}

func TestLargeGasAndOrderHoldAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { replaceLeadersUnderABacklog(t, limitGas) })
}

// replaceLeadersUnderABacklog restarts three leaders in turn, while one sender submits more than blocks can take.
func replaceLeadersUnderABacklog(t *testing.T, rules ...chain.Step) {
	w := newBFTNetwork(t, 5, 4)
	defer w.stop()
	w.commit(4, w.change(0, rules...), time.Minute)

	var all []*block.Tx
	load := func() {
		for range 30 {
			txs := w.txsWithGas(w.sender, 4, blockGas/40)
			w.submit(4, txs...)
			all = append(all, txs...)
			time.Sleep(100 * time.Millisecond) // virtual
		}
	}
	for range 3 {
		leader := w.producer()
		w.disconnect(leader)
		w.stopNode(leader)
		load()

		w.partition.Store(nil)
		w.restart(leader, func(*node.Config) {})
		load()
	}
	w.wantInOrderWithinGas(all)
}

func TestLargeLeaderIsNotReplacedForRespectingGas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { keepLeaderUnderABacklog(t, 10, limitGas) })
}

// keepLeaderUnderABacklog gives each orderer transactions of its own, which need a number of blocks.
func keepLeaderUnderABacklog(t *testing.T, blocks int, rules ...chain.Step) {
	w := newBFTNetwork(t, 4, 4)
	defer w.stop()
	w.commit(0, w.change(0, rules...), time.Minute)
	before := w.leaderChanges(0)

	for _, perBlock := range []int{1, 10} {
		var all []*block.Tx
		for i := range w.nodes {
			txs := w.txsWithGas(sig.NewKey([32]byte{7, byte(i)}), blocks*perBlock, uint64(blockGas/perBlock))
			w.submit(i, txs...)
			all = append(all, txs...)
		}
		w.waitFor(time.Minute, "all are committed", func() bool { return w.committedEverywhere(all) })
	}
	if changes := w.leaderChanges(0) - before; changes > 0 {
		t.Errorf("the leader has changed %d times", changes)
	}
}

// withEachOrdering runs a test in virtual time, with one orderer, and with four of Raft and of BFT.
func withEachOrdering(t *testing.T, test func(*testing.T, genesis.Ordering)) {
	bft := raftOrdering(4)
	bft.Type = "bft"
	for _, o := range []genesis.Ordering{{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, raftOrdering(4), bft} {
		t.Run(o.Type, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, o) })
		})
	}
}

// withAppGenesis returns a genesis that commits to an application's genesis.
func withAppGenesis(t *testing.T, o genesis.Ordering) *genesis.Genesis {
	g, err := genesis.New(genesis.Genesis{
		ChainID: "Test", Ordering: o, Admission: genesis.Admission{Type: "open"}, AppGenesis: strings.Repeat("0", 64),
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestLargeFirstBlockNeedsNoTransaction(t *testing.T) {
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		g := withAppGenesis(t, o)
		w := newNodesOnLinks(t, 4, usualLink, func(_ int, c *node.Config) { c.Genesis, c.Dir, c.NewChain = g, t.TempDir(), true })
		defer w.stop()
		w.waitFor(10*time.Second, "block 1 has come", func() bool { return w.nodes[3].Tip().Height > 0 })
		time.Sleep(2 * time.Second) // virtual: for the markers of other orderers
		tip := w.nodes[3].Tip()
		if time.Sleep(10 * time.Second); w.nodes[3].Tip() != tip || w.blockAt(1).Txs[0].Kind != block.KindMarker {
			t.Errorf("the height has risen from %d to %d without an idle interval, or block 1 has no marker", tip.Height, w.nodes[3].Tip().Height)
		}
	})
}

// The Cosmos SDK refuses every transaction for good before its first Commit.
func TestApplicationWithAGenesisChecksNothingBeforeBlock1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := withAppGenesis(t, genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(9).Public())})
		w := newNodesOnLinks(t, 2, usualLink, func(_ int, c *node.Config) { c.Genesis, c.App = g, new(testapp.App) })
		defer w.stop()
		time.Sleep(5 * time.Second) // virtual
		verdicts, err := w.nodes[0].Submit(t.Context(), []*block.Tx{w.nodes[0].NewTx(w.sender, []byte("a"))})
		if err != nil || cause.Code(block.KindPayload, verdicts[0].Err) != refusal.AppUnavailable {
			t.Errorf("the verdict is %v, %v: want that the client retries", verdicts, err)
		}
		if err := w.nodes[0].Ready(); err == nil || !strings.Contains(err.Error(), "block 1") {
			t.Errorf("the readiness is %v", err)
		}
	})
}

func TestLargeIdleBlocksComeAtTheInterval(t *testing.T) {
	const interval = 500 * time.Millisecond
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		w := newNetworkOrderedBy(t, 5, o)
		defer w.stop()
		grows := func(least, most uint64) {
			t.Helper()
			from := w.nodes[4].Tip().Height
			time.Sleep(10 * interval) // virtual
			got := w.nodes[4].Tip().Height - from
			testkit.AtLeast(t, "blocks in ten intervals", got, least)
			if got < min(least, 1) || got > most {
				t.Errorf("%d blocks in ten intervals, want %d to %d", got, least, most)
			}
		}
		grows(0, 0)
		w.commit(4, w.change(0, chain.Step{Action: chain.SetIdleInterval, Value: uint64(interval.Milliseconds())}), time.Minute)
		before := w.counters()
		grows(5, 10)
		leader := w.producer()
		for height := uint64(2); height <= w.nodes[0].Tip().Height; height++ {
			if b := w.blockAt(height); len(b.Txs) != 1 || b.Producer != nodeKey(leader).Public() {
				t.Errorf("block %d has %d markers, or another leader", height, len(b.Txs))
			}
		}
		for key, count := range w.counters() {
			if strings.Contains(key, "offences") && count > 0 || strings.Contains(key, "round_changes") && count > before[key] {
				t.Errorf("%s: %v", key, count)
			}
		}
		if o.Type != "solo" { // time goes on without the leader
			w.disconnect(leader)
			time.Sleep(6 * time.Second) // virtual
			grows(5, 10)
			w.partition.Store(nil)
		}
		w.commit(4, w.change(1, chain.Step{Action: chain.SetIdleInterval}), time.Minute)
		time.Sleep(2 * time.Second) // virtual: BFT still orders a marker that was under way
		grows(0, 0)
	})
}

func TestLargeEachPeerNamesTheBottleneckThatItSees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member, blockSize = 4, 64 << 10
		o, _ := bftOrderers()
		w := newNetworkConfigured(t, 5, o, func(_ int, c *node.Config) { c.Cutter.PreferredBytes = blockSize })
		defer w.stop()
		w.awaitReady()
		w.commit(member, w.tx("the first"), time.Minute)
		leader := w.producer()
		follower := (leader + 1) % 4
		want := func(peer int, series string, value float64) {
			t.Helper()
			if got := w.series(peer)[series]; got != value {
				t.Errorf("node %d has %s %v, want %v", peer, series, got, value)
			}
		}
		want(leader, "grapevine_block_limit_bytes", blockSize)
		want(follower, "grapevine_block_limit_bytes", 0)
		want(follower, "grapevine_orderer_round_timeout_seconds", 1)

		// A block holds one transaction, and takes more than 150 ms.
		defer slowWrites(50*time.Millisecond, 0)()
		load := w.loadAt(member)
		load.run(3*time.Second, 20*time.Millisecond, 40_000)
		want(leader, `grapevine_bottleneck{cause="block_size_setting"}`, 1)
		want(follower, `grapevine_bottleneck{cause="leader"}`, 1)
		want(member, `grapevine_bottleneck{cause="intake_throttle"}`, 1)

		// A lack of processor time explains the throttle, but not a setting.
		w.nodes[leader].NoteOverload()
		w.nodes[member].NoteOverload()
		want(leader, `grapevine_bottleneck{cause="block_size_setting"}`, 1)
		want(member, `grapevine_bottleneck{cause="processor"}`, 1)

		w.waitFor(time.Minute, "no peer reports a bottleneck", func() bool {
			time.Sleep(time.Second) // virtual
			const none = `grapevine_bottleneck{cause="none"}`
			return w.series(leader)[none]+w.series(follower)[none]+w.series(member)[none] == 3
		})
	})
}
