package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

// censorship is a transaction that a node keeps out of its pool.
type censorship struct {
	node int
	tx   block.ID
}

// newBFTNetwork is newRaftNetwork with orderers that agree by BFT.
func newBFTNetwork(t *testing.T, nodes, orderers int) *testNetwork {
	t.Helper()
	o := raftOrdering(orderers)
	o.Type = "bft"
	return newNetworkOrderedBy(t, nodes, o)
}

// A leader that censors a transaction and fills blocks with others is replaced within seconds. An orderer that has lost its log and its
// ledger returns by itself, and then carries the quorum.
func TestLargeBFTNeedsNoOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBFTNetwork(t, 5, 4)
		defer w.stop()
		w.commit(4, w.tx("the first"), time.Minute)
		leader, censored := w.producer(), w.tx("censored")
		w.censored.Store(&censorship{leader, censored.ID()})
		w.submit(4, censored)
		for i := 0; !w.committedEverywhere([]*block.Tx{censored}); i++ {
			if i == 26 {
				t.Fatal("the transaction is left out for more than 2.5 s")
			}
			w.submit(leader, w.tx(fmt.Sprint("filler ", i)))
			time.Sleep(100 * time.Millisecond)
		}
		if w.producer() == leader {
			t.Fatal("the censor has included the transaction")
		}

		w.stopNode(leader)
		w.restart(leader, func(c *node.Config) {
			if err := errors.Join(os.Remove(filepath.Join(c.Dir, "orderer.wal")), os.RemoveAll(filepath.Join(c.Dir, "ledger"))); err != nil {
				t.Fatal(err)
			}
		})
		w.waitFor(30*time.Second, "the orderer is back", func() bool { return w.nodes[leader].Ready() == nil })
		if b, err := w.nodes[leader].Block(w.nodes[leader].Tip().Height); err != nil || b.Txs[0].Kind != block.KindMarker {
			t.Errorf("the last block is %+v: %v", b, err)
		}
		w.stopNode(w.producer())
		w.commitAt(4, w.tx("with the orderer that has returned"))
	})
}

// One orderer becomes four of BFT by one change, and four of Raft switch by one, under load and without a late block.
func TestLargeSwitchToBFT(t *testing.T) {
	for _, orderers := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			var w *testNetwork
			steps := []chain.Step{{Action: chain.SetOrdering, Value: chain.OrderByBFT}}
			if orderers == 4 {
				w = newRaftNetwork(t, 5, 4)
			} else {
				w = newTestNetwork(t, 5, func(int, *node.Config) {})
			}
			defer w.stop()
			for i := orderers; i < 4; i++ {
				steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: w.configs[i].Key.Public()})
			}
			w.commit(4, w.tx("the first"), time.Minute)
			for i := range 10 {
				if i == 3 {
					w.submit(4, w.change(0, steps...))
				}
				w.commit(4, w.tx(fmt.Sprint("payload ", i)), time.Second)
			}
			w.stopNode(w.producer())
			w.commitAt(4, w.tx("without the leader"))
		})
	}
}

// The administrators change the rules while the faulty orderer leads. Before it proposes the closing block, it spreads a child of that
// block whose header names the old rules, and votes for it. No correct orderer may vote for the child, and the chain must continue.
//
// The outcome depends on the order of two goroutines in each correct orderer. A change for which the ledger reopens its database decides that
// order, and so does a slow log.
func TestLargeBFTSignsNoBlockOfFormerRules(t *testing.T) {
	newMember := chain.Step{Action: chain.AddMember, Key: sig.NewKey([32]byte{77}).Public()}
	for _, c := range []struct {
		name string
		step chain.Step
		log  *slog.Logger
	}{
		{"max_block_txs is raised", chain.Step{Action: chain.SetMaxBlockTxs, Value: 20_000}, nil},
		{"a log line takes 1 ms", newMember, slog.New(slowLog{})},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if why := stopByFormerRules(t, c.step, c.log); why != "" {
					t.Error("one faulty orderer of four has stopped the chain for good:", why)
				}
			})
		})
	}
}

// slowLog discards all lines. That about new rules takes a millisecond.
type slowLog struct{}

func (slowLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (l slowLog) WithAttrs([]slog.Attr) slog.Handler         { return l }
func (l slowLog) WithGroup(string) slog.Handler              { return l }

func (slowLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "the network's rules have changed" {
		time.Sleep(time.Millisecond)
	}
	return nil
}

// stopByFormerRules describes the standstill if there is one.
func stopByFormerRules(t *testing.T, step chain.Step, log *slog.Logger) (why string) {
	w, f, order := withScriptedOrderer(t, 0, log)
	defer w.stop()
	key, before := f.cfg.Key, f.cfg.State()
	closing := before.DraftBlock(time.Now().UnixNano(), key.Public(), []*block.Tx{w.change(0, step)})
	closing = closing.WithHeader(key.SignHeader(closing.Header))
	checked, err := before.Rules().Check(closing, chain.Verified{})
	if err != nil {
		t.Fatal(err)
	}
	after, err := before.Apply(checked, func(block.ID) (uint64, error) { return 0, nil })
	if err != nil {
		t.Fatal(err)
	}
	child := after.DraftBlock(time.Now().UnixNano(), key.Public(), []*block.Tx{w.tx("of the faulty orderer")})
	header := child.Header
	header.Params = before.Rules().Number
	child = child.WithHeader(key.SignHeader(header))
	if _, err := after.Rules().Check(child, chain.Verified{}); err == nil {
		t.Fatal("the child is valid")
	}

	for _, b := range []*block.Block{child, closing} {
		if err := w.nodes[f.index].SpreadBlock(b); err != nil {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond)
		f.voteFor(b)
	}
	w.waitFor(time.Second, "the closing block is committed", func() bool { return w.nodes[4].Tip().Height == 1 })
	time.Sleep(time.Second)
	w.stopNode(f.index) // it does nothing more
	if w.grows(4, 20*time.Second) {
		return ""
	}
	for _, i := range order[1:] {
		w.stopNode(i)
		signed, err := ordering.VerifyLog(w.configs[i].Dir+"/orderer.wal", w.genesis.ID())
		why += fmt.Sprintf("\norderer %d has signed up to height %d (%v)", i, signed, err)
		w.restart(i, func(*node.Config) {})
	}
	if w.grows(4, time.Minute) {
		return ""
	}
	return why + fmt.Sprintf("\nafter a restart of all correct orderers the height is still %d: %v", w.nodes[4].Tip().Height, w.nodes[order[1]].Ready())
}

// ReplicaConfig.Check is complete by itself, so that an embedder's consensus is safe wherever its blocks come from.
func TestCheckOfAConsensusIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, order := withScriptedOrderer(t, 0, nil)
		defer w.stop()
		own, other := f.cfg.Key, nodeKey(order[1])
		draft := func(producer sig.Key, tx *block.Tx) *block.Block {
			return f.cfg.State().DraftBlock(time.Now().UnixNano(), producer.Public(), []*block.Tx{tx})
		}
		signed := func(b *block.Block, key sig.Key, params uint32) *block.Block {
			h := b.Header
			h.Params += params
			return b.WithHeader(key.SignHeader(h))
		}
		tx, stranger := w.tx("valid"), sig.NewKey([32]byte{78})
		for name, c := range map[string]struct {
			block   *block.Block
			isValid bool
		}{
			"a valid block":                     {signed(draft(other, tx), other, 0), true},
			"its own draft":                     {draft(own, tx), true},
			"an unsigned block of another":      {draft(other, tx), false},
			"a block of other rules":            {signed(draft(other, tx), other, 1), false},
			"a block of a stranger":             {signed(draft(stranger, tx), stranger, 0), false},
			"a transaction without a signature": {signed(draft(other, tx.WithSignature(block.Signature{})), other, 0), false},
		} {
			if err := f.cfg.Check(c.block); (err == nil) != c.isValid {
				t.Errorf("%s: the result is %v", name, err)
			}
		}
	})
}

// Under a load with overlapping heights, the rules change, and within the next 400 ms one orderer or all of them are cut off and stopped.
// All ledgers must agree, have each transaction once, and show no equivocation.
func TestSoakOverlapSurvivesCrashesDuringChanges(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { crashDuringChanges(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func crashDuringChanges(t *testing.T, r *rand.Rand) {
	const client, interval = 5, 40 * time.Millisecond
	w := newOperated(t, "bft", 6, 4, true)
	defer w.stop()
	w.latency.Store(int64(40 * time.Millisecond))
	w.commit(client, w.tx("the first"), time.Minute)
	load, spare := w.loadAt(client), 4
	for step := range 5 {
		load.run(time.Second, interval, 100)
		victims, before := []int{w.producer()}, slices.Clone(w.set)
		var change *block.Tx
		switch r.IntN(3) {
		case 0:
			next, i := slices.Clone(w.set), r.IntN(4)
			next[i], spare = spare, next[i]
			change = w.changeTo(next)
		case 1:
			change = w.change(w.number, chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(11_000 + 2_000*step)})
			w.number++
		default:
			change = w.change(w.number, chain.Step{Action: chain.AddMember, Key: sig.NewKey([32]byte{77, byte(step)}).Public()})
			w.number++
		}
		w.submit(client, change)
		load.all = append(load.all, change)
		load.run(time.Duration(r.IntN(400))*time.Millisecond, interval/2, 100)
		var lost []string
		switch r.IntN(5) {
		case 0:
			victims = before
		case 1:
			victims = []int{before[r.IntN(4)]}
		case 2:
			lost = []string{homefile.VoteLog}
		}
		w.disconnect(victims...)
		for _, i := range victims {
			w.down(i, lost...)
		}
		during := load.run(4*time.Second, 2*interval, 100)
		if len(victims) == 1 {
			testkit.AtLeast(t, "blocks of three orderers in 4 s", during.blocks, 4)
		}
		w.partition.Store(nil)
		for _, i := range victims {
			w.up(i, false)
		}
		w.waitFor(time.Minute, "all is committed", func() bool { time.Sleep(time.Second); return w.committedEverywhere(load.all) })
		w.awaitReady()
		time.Sleep(5 * time.Second)
		for _, i := range w.set {
			if s := w.nodes[i].ReplicaStatus().BFT; s != nil && len(s.Equivocations) > 0 {
				t.Errorf("node %d reports %v", i, s.Equivocations)
			}
		}
	}
}
