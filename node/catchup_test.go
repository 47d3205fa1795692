package node_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A newcomer fetches a chain whose rules have changed often. It does not wait at the changes, although no block above a change can be
// checked before the change is committed.
func TestLargeNewcomerPassesChangesOfTheRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPermissionedNetwork(t, 3)
		defer w.stop()
		r := rules{testNetwork: w}
		for i := range uint32(40) {
			r.commit(w.tx(fmt.Sprint("before change ", i)), 1, 2)
			r.commit(w.change(i, chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(100 + i)}), 1, 2)
		}
		w.stopNode(2)
		newcomer := 2
		w.restart(newcomer, func(c *node.Config) { c.Memory = ledger.NewMemory() })
		w.waitFor(5*time.Second, "the newcomer has the chain", func() bool { return w.nodes[newcomer].Tip().Height == r.height })
	})
}

// Without pulls, push leaves most peers without the last block. Catch-up fetches this block, since member records
// contain the other peers' heights.
func TestLastBlockIsFoundByMemberHeights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, func(_ int, c *node.Config) { c.Protocol.Fresh = fresh.Config{Mode: fresh.PushOnly, Fanout: 1} })
		defer w.stop()
		w.submit(0, w.tx("the only one"))
		w.waitFor(5*time.Second, "the block is committed at the orderer", func() bool { return w.nodes[0].Tip().Height == 1 })
		time.Sleep(time.Second) // virtual: push is over
		if w.committedEverywhere(nil) {
			t.Fatal("push reached all nodes, so that the test proves nothing")
		}
		took := w.waitFor(time.Minute, "all nodes have committed the block", func() bool { return w.committedEverywhere(nil) })
		t.Logf("found after %v", took)
	})
}

// snapshotForger answers requests for snapshots, and nothing else.
type snapshotForger struct {
	host  *p2p.Host
	forge func(height uint64) *chain.Snapshot
}

func (*snapshotForger) PeerUp(wire.PeerID, wire.Hello) {}
func (*snapshotForger) PeerDown(wire.PeerID)           {}

func (f *snapshotForger) Receive(from wire.PeerID, lane wire.Lane, msg []byte) {
	m, _ := message.Decoder{Limits: genesis.MaxLimits()}.Decode(lane, msg)
	if r, ok := m.(*message.GetRange); ok && r.Snapshot {
		raw := f.forge(r.Upto).Encode()
		f.host.Send(from, wire.Catchup, message.Encode(&message.Chunk{RequestID: r.RequestID, Height: r.Upto, Size: len(raw), Length: len(raw), Data: raw}))
		f.host.Send(from, wire.Catchup, message.Encode(&message.Chunk{RequestID: r.RequestID, Last: true, Tip: r.Upto, Base: r.Upto}))
	}
}

// A network has grown from one orderer to four of BFT, and the first one is now the faulty one. It is a newcomer's first neighbour, answers
// one request, and leaves for good. The newcomer then has four honest neighbours.
func TestLargeFirstOrdererDoesNotStrandANewcomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { joinBesideFormerOrderer(t, 30_000, true) })
}

func TestSoakFirstOrdererDoesNotStrandANewcomer(t *testing.T) {
	for name, c := range map[string]struct {
		height   uint64
		isClosed bool // the snapshot ends with the genuine change, in another block
	}{
		"a snapshot above the chain":       {height: 30_000},
		"a moved change as last block":     {height: 8, isClosed: true},
		"a snapshot within the real chain": {height: 8},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { joinBesideFormerOrderer(t, c.height, c.isClosed) })
		})
	}
}

func joinBesideFormerOrderer(t *testing.T, height uint64, isClosed bool) {
	w := newTestNetwork(t, 5, func(_ int, c *node.Config) { c.Memory = ledger.NewMemory() })
	defer w.stop()
	steps := []chain.Step{{Action: chain.SetOrdering, Value: chain.OrderByBFT}}
	for i := 1; i < 4; i++ {
		steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: nodeKey(i).Public()})
	}
	time.Sleep(30 * time.Second)
	change := w.change(0, steps...)
	w.commit(4, w.tx("by one orderer"), time.Minute)
	w.commit(4, change, time.Minute)
	for i := range 15 {
		w.commit(4, w.tx(fmt.Sprint("by four orderers ", i)), time.Minute)
	}
	w.leave(0)

	founder, state, link := nodeKey(0), chain.AtGenesis(w.genesis), w.linkConfig(50)
	f := &snapshotForger{forge: func(height uint64) *chain.Snapshot {
		var history block.History
		for range height - 1 {
			history, _ = history.Append(block.ID{1})
		}
		txs := []*block.Tx{change}
		if !isClosed {
			txs = w.floodTx(1, 10)
		}
		h := state.WithTip(block.Tip{Height: height - 1, ID: block.ID{1}}).Draft(time.Now().Add(-time.Minute).UnixNano(), founder.Public(), txs)
		h.History = history.Root()
		s := &chain.Snapshot{Roots: history.Roots(), Last: chain.SealedHeader{SignedHeader: founder.SignHeader(h)}}
		if isClosed {
			s.Closing = []chain.Sealed{{Block: block.New(s.Last.SignedHeader, txs)}}
		}
		return s
	}}
	var err error
	if f.host, err = p2p.Listen(p2p.Config{
		Key: founder, Network: p2p.Network{ID: w.genesis.ID(), State: func() *chain.State { return state }},
		Listen: link.Listen, SourceIP: link.SourceIP, ListenPacket: link.ListenPacket,
		Status:   func() (uint64, uint64) { return height, height },
		Validate: func(context.Context, wire.PeerID, []byte) p2p.Verdict { return p2p.VerdictIgnore },
	}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- f.host.Run(ctx, f) }()
	late := len(w.nodes)
	isSlow := func(from, to net.Addr) bool { return simlinks.Host(from) == late && simlinks.Host(to) != 50 }
	w.partition.Store(&isSlow) // the faulty bootstrap peer answers first
	w.joinWith(func(c *node.Config) { c.Bootstrap = append(f.host.Addrs(), c.Bootstrap...) }, 1, 2, 3, 4)
	time.Sleep(100 * time.Millisecond)
	w.partition.Store(nil)
	time.Sleep(10 * time.Second)
	cancel()
	<-ended

	newcomer := w.nodes[late]
	w.waitFor(time.Minute, "the newcomer has the real chain", func() bool { return newcomer.Tip() == w.nodes[4].Tip() })
}
