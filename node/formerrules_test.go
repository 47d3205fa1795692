package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/node"
	"grapevine/ordering"
)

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
