package spectest

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/testkit"
	"grapevine/mempool"
	"grapevine/node"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

var record = flag.Bool("record", false, "record docs/spec/testdata/exchange.json anew, from two nodes on the loopback interface")

// recorder runs two nodes, and keeps what each reads from its lanes. Framing is canonical, so framing the messages again restores the streams.
type recorder struct {
	t       *testing.T
	genesis *genesis.Genesis
	nodes   []*node.Node
	nonce   uint64

	mu       sync.Mutex
	received [2][wire.NumLanes]bytes.Buffer // guarded by mu; by the index of the receiver
}

// start starts the next node, which stops when the test ends.
func (r *recorder) start(name string, bootstrap []string) *node.Node {
	index := len(r.nodes)
	n := testkit.Must(node.New(node.Config{
		Genesis: r.genesis, Key: keyOf(name), Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, Bootstrap: bootstrap, Tags: map[string]string{"name": name},
		Logger: testkit.Logger(r.t, name),
	}))
	ctx := intercept.With(r.t.Context(), intercept.Hooks{Incoming: func(_ wire.PeerID, lane wire.Lane, msg []byte) {
		r.mu.Lock()
		defer r.mu.Unlock()
		_ = wire.NewWriter(&r.received[index][lane]).Write(msg) // a buffer returns no error
	}})
	ended := make(chan error)
	go func() { ended <- n.Run(ctx) }()
	r.t.Cleanup(func() {
		if err := <-ended; err != nil {
			r.t.Error(err)
		}
	})
	r.nodes = append(r.nodes, n)
	return n
}

func (r *recorder) tx(size int) *block.Tx {
	r.nonce++
	return keyOf("alice").SignTx(r.genesis.ID(), block.TxFields{Nonce: r.nonce, Expiry: 900, Payload: filler(fmt.Sprint(r.nonce), size)})
}

// commit submits a transaction to a node, and waits until all nodes have its block. Without push only that node's pool gets it.
func (r *recorder) commit(at *node.Node, tx *block.Tx, push bool) {
	height := at.Tip().Height + 1
	var verdicts []mempool.Verdict
	if push {
		verdicts = testkit.Must(at.Submit(r.t.Context(), []*block.Tx{tx}))
	} else {
		verdicts = at.Offer(time.Now(), []*block.Tx{tx})
	}
	if verdicts[0].Status != mempool.Accepted {
		r.t.Fatalf("the transaction for height %d: %+v", height, verdicts[0])
	}
	for _, n := range r.nodes {
		testkit.Wait(r.t, fmt.Sprint("height ", height), func() bool { return n.Tip().Height == height })
	}
}

// recording returns what the nodes have received so far.
func (r *recorder) recording() *recording {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := &recording{Version: 1, Genesis: string(r.genesis.Bytes()), Tip: r.nodes[0].Tip().ID}
	for to := range r.received {
		for lane := range wire.NumLanes {
			if raw := r.received[to][lane].Bytes(); len(raw) > 0 {
				s := stream{From: r.nodes[1-to].ID(), To: r.nodes[to].ID(), Protocol: p2p.ProtocolID(r.genesis.ID(), lane), Bytes: hex.EncodeToString(raw)}
				s.Messages, _ = s.decode(r.t, r.genesis.ID())
				out.Streams = append(out.Streams, s)
			}
		}
	}
	return out
}

func TestRecord(t *testing.T) {
	if !*record {
		t.Skip("only with -record")
	}
	r := &recorder{t: t, genesis: testkit.Must(genesis.New(genesis.Genesis{
		ChainID: "exchange", Coding: genesis.ReedSolomon, Admission: genesis.Admission{Type: "open"},
		Ordering:       genesis.Ordering{Type: "solo", Orderer: peerIDs("first")[0]},
		Administrators: genesis.Administrators{Keys: peerIDs("administrator 1"), Threshold: 1},
	}))}
	first := r.start("first", nil)
	for range 26 { // enough for catch-up
		r.commit(first, r.tx(0), true)
	}
	second := r.start("second", first.Addrs())
	testkit.Wait(r.t, "catch-up", func() bool { return second.Tip() == first.Tip() && second.Ready() == nil })
	r.commit(second, r.tx(20), true)
	r.commit(first, r.tx(9000), false)
	r.commit(second, r.tx(30), false)
	if err := second.Broadcast("greeting", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	change := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{keyStep(chain.AddOrderer, "second"), {Action: chain.SetOrdering, Value: chain.OrderByBFT}}}}
	change.Sign(keyOf("administrator 1"), r.genesis.ID())
	r.commit(first, change.Tx(keyOf("alice"), r.genesis.ID()), true)
	r.commit(first, r.tx(40), true)
	testkit.Wait(r.t, "all types of messages", func() bool { return len(r.recording().missing()) == 0 })
	if err := os.WriteFile(exchangeFile, toJSON(r.recording()), 0o644); err != nil {
		t.Fatal(err)
	}
}
