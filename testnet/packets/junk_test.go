package packets

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

const junkPeers, junkTxs = 20, 8 // each transaction of a junk block has 65 kB

// junkNodes are complete nodes. Orderer 3 follows the protocol, and also signs a block twice a second that no round proposes. It names one
// of the other orderers as the relay of all its data.
type junkNodes struct {
	*nodes
	send atomic.Pointer[func(wire.PeerID, wire.Lane, []byte) bool]
}

type hookedRunner struct {
	runner
	hooks intercept.Hooks
}

func (r hookedRunner) Run(ctx context.Context) error {
	return r.runner.Run(intercept.With(ctx, r.hooks))
}

func (ns *junkNodes) open(i int) (runner, error) {
	r, err := ns.nodes.open(i)
	if err != nil || i != 3 {
		return r, err
	}
	attach := func(send func(wire.PeerID, wire.Lane, []byte) bool, _ func([]byte) error) { ns.send.Store(&send) }
	return hookedRunner{r, intercept.Hooks{Attach: attach}}, nil
}

func (ns *junkNodes) load(ctx context.Context) error {
	attack, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); ns.attack(attack) }()
	err := ns.nodes.load(ctx)
	stop()
	<-done
	return err
}

func (ns *junkNodes) attack(ctx context.Context) {
	key, txs := ns.keys[3], make([]*block.Tx, junkTxs)
	for i := range txs {
		txs[i] = key.SignTx(ns.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 1000, Payload: make([]byte, 65_000)})
	}
	h := ns.node(3).Draft(time.Now(), key.Public(), txs)
	code := block.New(key.SignHeader(h), txs).Code().Body
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(500 * time.Millisecond):
		}
		send := func(m message.Message) { (*ns.send.Load())(wire.PeerID(ns.ids[i%3]), m.Lane(), message.Encode(m)) }
		h.Height, h.TimeNano = ns.node(3).Tip().Height+4-uint64(i%2), time.Now().UnixNano()
		send(&message.Announce{Header: key.SignHeader(h), MerkleCap: code.MerkleCap(), PlannedShards: code.DataLeaves()})
		time.Sleep(20 * time.Millisecond) // so that the announcement arrives first
		for leaf := 0; leaf+8 <= code.DataLeaves(); leaf += 8 {
			m := &message.Shards{ShortBlockID: message.ShortID(h.ID()), Part: message.PartBody, Span: coding.Span{First: leaf, Leaves: 8}, Relay: true}
			m.Data, m.Proof = code.Shards(m.Span)
			send(m)
		}
	}
}

// The same as the test of this name in the event world, with complete nodes and all limits of the driver. A fifth of the peers and of
// the bandwidth give each connection the same share.
func TestSoakFaultyOrdererFillsNoUplink(t *testing.T) {
	testkit.Slow(t)
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Orderers, s.Ordering, s.Link.Latency = junkPeers, 4, scenario.BFT, seconds(0.05)
		s.Link.Up, s.Link.Down = 10e6, 10e6
		s.Load.TxRate, s.Load.TxSize, s.Load.Blocks = 50, 250, 8
	})
	o := playingWith(t, p, grapevine, func(w *world, _ string) (peerSet, error) {
		ns, err := newNodes(w)
		return &junkNodes{nodes: ns}, err
	})
	judge(t, p, o)
	f := o.Row().Txs
	testkit.AtMost(t, "p99 in ms", f.AllP99, 2500) // a faulty leader may cost two round time-outs
	if f.Refused > 0 {
		t.Errorf("transactions are refused: %+v", *f)
	}
}

// Blocks that travel as shards do not wait behind junk in the leader's queues.
func TestSoakFaultyOrdererStopsNoColdBlock(t *testing.T) {
	testkit.Slow(t)
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Orderers, s.Ordering, s.Link.Latency = junkPeers, 4, scenario.BFT, seconds(0.05)
		s.Link.Up, s.Link.Down = 10e6, 10e6
		s.Load.First, s.Load.Blocks, s.Load.BlockSizes, s.Checks.Reach = seconds(3), 3, []scenario.Bytes{128 << 10}, seconds(8)
	})
	judge(t, p, playingWith(t, p, grapevine, func(w *world, _ string) (peerSet, error) {
		ns, err := newNodes(w)
		return &junkNodes{nodes: ns}, err
	}))
}
