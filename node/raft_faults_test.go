package node_test

import ()

// No faulty member or orderer stops a peer. All nodes are whole nodes on simulated links.

import (
	"context"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p/wire"
)

// faulty is an orderer that is silent unless a test sends something for it. It remembers the signatures that it hears.
type faulty struct {
	tell       func(wire.PeerID, []byte) bool
	mu         sync.Mutex
	signatures map[block.ID]map[wire.PeerID]block.Signature
}

func (f *faulty) Join(tell func(wire.PeerID, []byte) bool) { f.tell = tell }

func (f *faulty) Run(ctx context.Context, _ func(context.Context, *block.Block) error) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func (f *faulty) Hear(from wire.PeerID, msg []byte) error {
	if msg[33] != 0 || msg[len(msg)-1] == 2 { // no signature, or a reminder
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	id := block.ID(msg[42:74])
	if f.signatures[id] == nil {
		f.signatures[id] = map[wire.PeerID]block.Signature{}
	}
	f.signatures[id][from] = block.Signature(msg[74:138])
	return nil
}

const (
	msgApp       = 1
	msgHeartbeat = 7
)

// raftMessage encodes a message of the first Raft group: see ordering/raft/message.go.
func (w *testNetwork) raftMessage(kind byte, term, logTerm, index, commit uint64, headers ...block.SignedHeader) []byte {
	group := w.genesis.ID()
	b := append(append([]byte{1}, group[:]...), kind)
	for _, v := range []uint64{term, logTerm, index, commit, 0} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = binary.BigEndian.AppendUint16(append(b, 0), uint16(len(headers)))
	for _, h := range headers {
		b = append(binary.BigEndian.AppendUint64(b, term), h.Bytes()...)
	}
	return b
}

func fourOrderers(t *testing.T, limits genesis.Limits) *genesis.Genesis {
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: raftOrdering(4), Admission: genesis.Admission{Type: "open"}, Limits: limits,
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// withFaultyFollower returns four orderers and a member, with three blocks. Orderer 3 is faulty, and has never led. The Raft log has
// the entry that begins the term, and the three blocks.
func withFaultyFollower(t *testing.T) (w *testNetwork, f *faulty, term uint64) {
	g := fourOrderers(t, genesis.Limits{})
	f = &faulty{signatures: map[block.ID]map[wire.PeerID]block.Signature{}}
	w = newTestNetwork(t, 5, func(i int, c *node.Config) {
		c.Genesis, c.Dir, c.NewChain = g, t.TempDir(), i != 3
		if i == 3 {
			c.Orderer = f
		}
	})
	w.genesis = g
	for i := range w.configs {
		w.configs[i].NewChain = false
	}
	for i := range 3 {
		w.commit(4, w.tx(fmt.Sprint("before ", i)), time.Minute)
	}
	time.Sleep(10 * time.Second)
	return w, f, w.nodes[0].ReplicaStatus().Term
}

// awaitGrowth submits a transaction to node i, and waits for the node's next block.
func (w *testNetwork) awaitGrowth(i int, most time.Duration) {
	w.t.Helper()
	height := w.nodes[i].Tip().Height
	w.submit(i, w.tx("afterwards"))
	w.waitFor(most, "the chain grows", func() bool { return w.nodes[i].Tip().Height > height })
}

// grows submits a transaction to node i, and reports whether the node gets a block while the test watches.
func (w *testNetwork) grows(i int, watch time.Duration) bool {
	height := w.nodes[i].Tip().Height
	w.submit(i, w.tx("afterwards"))
	time.Sleep(watch) // virtual
	return w.nodes[i].Tip().Height > height
}

// endedWith returns the error with which a node has ended by itself, or nil.
func (w *testNetwork) endedWith(i int) error {
	select {
	case err := <-w.processes[i].Ended:
		return err
	default:
		return nil
	}
}

// The control: the three honest orderers go on without the faulty one, also after a restart.
func TestLargeRaftContinuesWithoutItsFaultyFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, _ := withFaultyFollower(t)
		defer w.stop()
		w.leave(3)
		w.awaitGrowth(4, 5*time.Second)
		for i := range 3 {
			w.stopNode(i)
			w.restart(i, func(*node.Config) {})
		}
		w.awaitGrowth(4, time.Minute)
	})
}

// A plain member sends two old, genuine seals with the height 0.
func TestLargeSealsWithHeightZeroHaltNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fourOrderers(t, genesis.Limits{})
		w := newTestNetwork(t, 6, func(_ int, c *node.Config) { c.Genesis, c.Memory = g, ledger.NewMemory() })
		w.genesis = g
		defer w.stop()
		r := &rules{testNetwork: w}
		for r.height < 260 { // more than peers keep headers for
			r.grow(4, 0, 1, 2, 3, 5)
		}
		const member = 5
		for height := uint64(1); height <= 2; height++ {
			b, _ := w.nodes[member].Block(height)
			s, _ := w.nodes[member].SealAt(height)
			for i := range 5 {
				w.nodes[member].SendMessage(w.nodes[i].ID(), &message.Seal{Block: b.ID(), Height: 0, Signatures: len(s.Signatures), Seal: s})
			}
		}
		time.Sleep(time.Minute)
		for i := range 5 {
			if err := w.nodes[i].HaltedBy(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
		w.awaitGrowth(member, time.Minute)
	})
}

// A faulty follower sends each other orderer one append with an unsigned header of height 0. No process exits.
func TestLargeHeaderOfHeightZeroEndsNoOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, term := withFaultyFollower(t)
		defer w.stop()
		for i := range 3 {
			f.tell(w.nodes[i].ID(), w.raftMessage(msgApp, term, term, 1000, 0, block.SignedHeader{Header: block.Header{Version: 3}}))
		}
		time.Sleep(10 * time.Second)
		for i := range 3 {
			if err := w.endedWith(i); err != nil {
				t.Errorf("node %d has ended: %v", i, err)
			}
		}
	})
}

// A faulty follower sends one orderer two heartbeats with distant terms, and leaves. The others agree on a term again.
func TestLargeFollowerCannotSplitTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, term := withFaultyFollower(t)
		defer w.stop()
		f.tell(w.nodes[0].ID(), w.raftMessage(msgHeartbeat, term+1000, 0, 0, 0))
		f.tell(w.nodes[0].ID(), w.raftMessage(msgHeartbeat, term+2000, 0, 0, 0))
		time.Sleep(time.Second)
		w.leave(3)
		w.awaitGrowth(4, 5*time.Minute)
		for i := range 3 {
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.ResetLock = true })
		}
		w.awaitGrowth(4, 5*time.Minute)
		for i := range 3 {
			t.Logf("node %d: term %d: %v", i, w.nodes[i].ReplicaStatus().Term, w.nodes[i].Ready())
		}
	})
}

// A faulty follower sends each other orderer one append, which repeats the last sealed block and commits it, and leaves. The chain
// continues, the locks remain, and the orderers can be frozen.
func TestLargeFollowerCannotEraseLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, term := withFaultyFollower(t)
		defer w.stop()
		signed := func(i int) uint64 {
			height, err := ordering.VerifyLog(filepath.Join(w.configs[i].Dir, "orderer.wal"), w.genesis.ID())
			if err != nil {
				t.Fatal(err)
			}
			return height
		}
		before := []uint64{signed(0), signed(1), signed(2)}
		last, _ := w.nodes[3].Block(3)
		for i := range 3 {
			f.tell(w.nodes[i].ID(), w.raftMessage(msgApp, term+1, term, 4, 5, last.SignedHeader))
		}
		time.Sleep(time.Second)
		w.leave(3)
		w.awaitGrowth(4, 5*time.Minute)
		request := &chain.FreezeRequest{Set: w.genesis.ID()}
		request.Sign(administrator, w.genesis.ID())
		for i := range 3 {
			if now := signed(i); now < before[i] {
				t.Errorf("node %d: the lock on its disk was at height %d, and is at %d", i, before[i], now)
			}
			if _, _, err := w.nodes[i].FreezeOrderer(t.Context(), request); err != nil {
				t.Errorf("node %d refuses the administrators' request: %v", i, err)
			}
		}
	})
}

// A faulty follower has two orderers sign its block X, keeps the seal for itself, and sends X again. The two are restarted with
// --reset-lock. No other block is sealed at that height.
func TestLargeOneFaultyOrdererCannotCauseTwoSeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, term := withFaultyFollower(t)
		defer w.stop()
		key, txs := nodeKey(3), []*block.Tx{w.tx("only in X")}
		x := block.New(key.SignHeader(w.nodes[3].Draft(time.Now(), key.Public(), txs)), txs)
		if err := w.nodes[3].SpreadBlock(x); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for i := range 2 {
			f.tell(w.nodes[i].ID(), w.raftMessage(msgApp, term+1, term, 4, 5, x.SignedHeader))
		}
		time.Sleep(200 * time.Millisecond)
		for i := range 2 {
			f.tell(w.nodes[i].ID(), w.raftMessage(msgApp, term+1, term+1, 5, 6, x.SignedHeader))
		}
		time.Sleep(time.Minute)

		id, rules := x.ID(), chain.FromGenesis(w.genesis)
		sealOfX := &block.Seal{Kind: block.SealByOrderers}
		f.mu.Lock()
		f.signatures[id][w.nodes[3].ID()] = key.Sign(block.DomainSeal, w.genesis.ID(), id[:])
		for bit, orderer := range rules.Orderers {
			i := slices.IndexFunc(w.configs, func(c node.Config) bool { return c.Key.Public() == orderer })
			if s, ok := f.signatures[id][w.nodes[i].ID()]; ok {
				sealOfX.Signers, sealOfX.Signatures = sealOfX.Signers|1<<bit, append(sealOfX.Signatures, s)
			}
		}
		f.mu.Unlock()
		if err := rules.VerifySeal(id, sealOfX); err != nil {
			t.Fatalf("the faulty orderer has got no seal: %v", err)
		}

		for i := range 2 {
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.ResetLock = true })
		}
		w.awaitGrowth(4, 2*time.Minute)
		y, err := w.nodes[4].Block(x.Height)
		if err != nil {
			t.Fatalf("the chain does not continue: %v", err)
		}
		sealOfY, _ := w.nodes[4].SealAt(x.Height)
		if y.ID() != id && rules.VerifySeal(y.ID(), sealOfY) == nil {
			t.Errorf("two valid seals at height %d: block %s by the signers %04b, and block %s by %04b", x.Height, id.Short(), sealOfX.Signers, y.ID().Short(), sealOfY.Signers)
		}
	})
}

// A faulty follower sends each other orderer one append with 90 unsigned headers far above the chain, and leaves. The chain continues.
func TestLargeHeadersWithoutBlocksDoNotStopTheChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, term := withFaultyFollower(t)
		defer w.stop()
		headers, parent := []block.SignedHeader{}, block.Tip{Height: 1 << 40}
		for range 90 {
			h := block.Header{Version: 3, Height: parent.Height + 1, Parent: parent.ID, TimeNano: parent.TimeNano + 1}
			headers, parent = append(headers, block.SignedHeader{Header: h}), h.Tip()
		}
		goroutines, pulls := runtime.NumGoroutine(), w.counters()
		for i := range 3 {
			f.tell(w.nodes[i].ID(), w.raftMessage(msgApp, term, term, 1000, 0, headers...))
		}
		time.Sleep(10 * time.Second)
		t.Logf("%d more goroutines after 10 s", runtime.NumGoroutine()-goroutines)
		w.leave(3)
		w.awaitGrowth(4, 40*time.Second)
		for name, value := range w.counters() {
			if value-pulls[name] > 5000 && strings.Contains(name, "pull") {
				t.Logf("%s: %.0f more", name, value-pulls[name])
			}
		}
		for i := range 3 {
			t.Logf("node %d: %v", i, w.nodes[i].Ready())
		}
	})
}

// Nobody is faulty. One of four orderers is away until the others have deleted its next block. It continues at a snapshot, and
// signs again.
func TestLargeOrdererReturnsAfterPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fourOrderers(t, genesis.Limits{MaxLifetime: 10})
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if c.Genesis, c.Keep = g, (ledger.Keep{Blocks: 20}); i == 3 {
				c.Dir, c.NewChain = t.TempDir(), true
			} else {
				c.Memory = ledger.NewMemory() // which is pruned block by block
			}
		})
		w.genesis = g
		defer w.stop()
		time.Sleep(30 * time.Second)
		r := &rules{testNetwork: w}
		for r.height < 5 {
			r.grow(0, 1, 2, 3)
		}
		w.stopNode(3)
		for r.height < 300 {
			r.grow(0, 1, 2)
		}
		time.Sleep(10 * time.Second)
		for start := 1; start <= 3; start++ {
			w.restart(3, func(c *node.Config) { c.NewChain, c.ResetLock = false, start == 3 })
			time.Sleep(time.Minute)
			err := w.endedWith(3)
			if err == nil {
				w.leave(2) // now its signature is needed
				r.grow(0, 1, 3)
				return
			}
			t.Errorf("start %d (--reset-lock: %v): the node has ended: %v", start, start == 3, err)
		}
	})
}
